//! `vivarium import zoo.cfg`, and the check at a start that asks for it.

use crate::cli::ImportArguments;
use crate::outcome::ServeError;
use apache_convert::{MoveError, import};
use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, ToSocketAddrs};
use std::path::Path;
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
    let client_host = config.client_host.clone();
    let client_host = client_host.unwrap_or_else(|| Ipv4Addr::LOCALHOST.to_string());
    let election = config
        .own_line()
        .map(|own| (own.host.clone(), own.election_port));
    Ok(ConfiguredImport {
        addresses: [(client_host, config.client_port)]
            .into_iter()
            .chain(election)
            .collect(),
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
        let is_in_use = |address: &SocketAddr| {
            TcpListener::bind(address).is_err_and(|it| it.kind() == io::ErrorKind::AddrInUse)
        };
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
