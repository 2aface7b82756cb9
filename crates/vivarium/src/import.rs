//! `vivarium import zoo.cfg`, and the check at a start that asks for it.

use crate::cli::ImportArguments;
use crate::outcome::ServeError;
use apache_convert::{MoveError, import};
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, TcpStream, ToSocketAddrs};
use std::path::Path;
use std::time::Duration;
use vivarium_log::Log;
use zoo_cfg::ServerConfig;

/// An import beside the data that a config file names.
#[derive(Debug)]
pub struct ConfiguredImport {
    arguments: ImportArguments,
    /// Where Apache would listen with this file.
    addresses: Vec<(String, u16)>,
}

/// Reads the config file that `given.from` names.
///
/// # Errors
/// If it is no valid config file, an option contradicts it, or the server cannot be elected.
pub fn configured(given: &ImportArguments) -> Result<ConfiguredImport, ServeError> {
    if given.from.is_dir() || given.to_log_dir.is_some() || given.myid.is_some() {
        let why = "pass a zoo.cfg, which decides the new directories and the ID, or pass a dataDir with --to";
        return Err(ServeError::Arguments(why.to_owned()));
    }
    let loaded = zoo_cfg::load(&[given.from.display().to_string()], &[])?;
    let config = loaded.server;
    ops_core::refound::check(&loaded.members, config.replica.me)
        .map_err(|error| ServeError::Arguments(error.to_string()))?;
    let has_log_dir = config.data_log_dir != config.data_dir;
    let log_dir = has_log_dir.then(|| config.data_log_dir.clone());
    let secure = loaded.encryption.clients.and_then(|tls| tls.secure_port);
    let clients = [(config.client_host.clone(), config.client_port)]
        .into_iter()
        .chain(secure);
    let clients = clients.map(|(host, port)| {
        (
            host.unwrap_or_else(|| Ipv4Addr::LOCALHOST.to_string()),
            port,
        )
    });
    let election = config
        .own_line()
        .map(|own| (own.host.clone(), own.election_port));
    Ok(ConfiguredImport {
        addresses: clients.chain(election).collect(),
        arguments: ImportArguments {
            from: config.data_dir.clone(),
            to: config.data_dir,
            log_dir: given.log_dir.clone().or_else(|| log_dir.clone()),
            to_log_dir: log_dir,
            myid: Some(config.replica.me.0),
            accept_fuzzy_snapshot: given.accept_fuzzy_snapshot,
        },
    })
}

impl ConfiguredImport {
    /// Converts the data.
    ///
    /// # Errors
    /// If one of the server's ports is in use, or as [`import`].
    pub fn run(&self, log: Log) -> Result<(), MoveError> {
        // Apache takes no lock, and opens its log only for the first write.
        let is_in_use =
            |address: &SocketAddr| is_taken(*address, TcpListener::bind(address).map(drop));
        let resolved = self
            .addresses
            .iter()
            .flat_map(ToSocketAddrs::to_socket_addrs);
        if let Some(address) = resolved.flatten().find(is_in_use) {
            let sign = format!("port {} is in use", address.port());
            return Err(MoveError::StillRunning(sign));
        }
        import(&self.arguments, log)
    }
}

/// Whether a program on this machine listens at `address`, given the outcome of binding it.
fn is_taken(mut address: SocketAddr, bound: io::Result<()>) -> bool {
    // Any other error shows that the address is not local, or cannot be checked.
    if let Err(error) = bound {
        return error.kind() == io::ErrorKind::AddrInUse;
    }
    // On macOS and the BSDs, a bind succeeds beside a listener on the wildcard address.
    if address.ip().is_unspecified() {
        address.set_ip(match address {
            SocketAddr::V4(_) => Ipv4Addr::LOCALHOST.into(),
            SocketAddr::V6(_) => Ipv6Addr::LOCALHOST.into(),
        });
    }
    let connected = TcpStream::connect_timeout(&address, Duration::from_millis(100));
    // A socket that is given the very port that it dials connects to itself.
    connected.is_ok_and(|socket| socket.local_addr().ok() != Some(address))
}

/// Repeats the shell's check for Apache's data after a failed start, to name the commands that fit
/// this config file.
pub(crate) fn check_start(config: &ServerConfig, path: Option<&Path>) -> Result<(), ServeError> {
    let has_peers = config.servers.iter().any(|it| it.id != config.replica.me);
    let directories = [config.data_dir.as_path(), &config.data_log_dir];
    // `import` takes no `-D` flags. If the file needs them, the command names the directories.
    let is_enough = |path: &Path| {
        zoo_cfg::load(&[path.display().to_string()], &[])
            .is_ok_and(|it| [it.server.data_dir.as_path(), &it.server.data_log_dir] == directories)
    };
    let checked =
        apache_convert::check_start(directories, path.filter(|it| is_enough(it)), has_peers);
    Ok(checked.map_err(io::Error::other)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_listener_is_noticed_even_if_its_port_can_be_bound() {
        let apache = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = apache.local_addr().unwrap();
        assert!(is_taken(address, Ok(())));
        assert!(is_taken(
            (Ipv4Addr::UNSPECIFIED, address.port()).into(),
            Ok(())
        ));
        // A listener at an address that is not local runs on another machine.
        assert!(!is_taken(
            address,
            Err(io::ErrorKind::AddrNotAvailable.into())
        ));
        // The port of a connected socket is in nobody else's hands, and has no listener.
        let client = TcpStream::connect(address).unwrap();
        assert!(!is_taken(client.local_addr().unwrap(), Ok(())));
    }
}
