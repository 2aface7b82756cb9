//! The TLS client port at the end of a `server.N` line, as Apache's next release writes it.

use super::listen_host::{has_empty_host, listed_host};
use super::members::{my_id, server_lines};
use super::secure_port::secure_address;
use super::settings::{ConfigError, Place, Settings};
use super::values::{ReadFile, config_error};
use std::path::Path;

/// Makes the TLS address in this server's own line its `secureClientPort`.
pub(crate) fn adopt_listed_secure_port(
    settings: &mut Settings,
    read: ReadFile<'_>,
) -> Result<(), ConfigError> {
    let entries = server_lines(settings, read)?;
    let lines: Vec<_> = entries.iter().map(|entry| entry.line.clone()).collect();
    let me = match &lines[..] {
        [only] => Some(only.id),
        // Whoever needs the id reports why it cannot be read.
        _ => (settings.value("dataDir")).and_then(|data| my_id(Path::new(data), &lines, read).ok()),
    };
    let own = entries.iter().find(|entry| Some(entry.line.id) == me);
    let Some(listed) = own.and_then(|own| own.member.secure_client.as_ref()) else {
        return Ok(());
    };
    let key = "secureClientPortAddress";
    if settings.get("secureClientPort").is_none() {
        settings.set("secureClientPort", &listed.port.to_string(), Place::Define);
    }
    match secure_address(settings)? {
        Some((_, port)) if port != listed.port => Err(config_error(format!(
            "the TLS client port is {port} in secureClientPort but {} in this server's server.N \
             line; remove one of them",
            listed.port
        ))),
        Some((Some(_), _)) if !has_empty_host(settings, key) => Ok(()),
        Some(_) | None => {
            let host = listed_host(settings, key, &listed.host).to_owned();
            settings.set(key, &host, Place::Define);
            Ok(())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{EncryptionSettings, ServerConfig, parse_properties};
    use shell_core::Accepts;

    type Ports = (u16, Accepts, Option<(Option<String>, u16)>);

    fn ports(own: &str, more: &str) -> Result<Ports, ConfigError> {
        let file = format!(
            "dataDir=/d\ninitLimit=10\nsyncLimit=5\nssl.keyStore.location=/k.jks\n{more}\n\
             server.1=a:1:2;7;8\nserver.2=b:1:2;{own}\nserver.3=c:1:2;;9\n"
        );
        let properties = parse_properties(file.as_bytes()).unwrap();
        let (mut settings, _) = Settings::resolve(&properties, &[])?;
        let read = |_: &Path| Ok(b"2".to_vec());
        adopt_listed_secure_port(&mut settings, &read)?;
        let (config, _) = ServerConfig::build(&settings, &read)?;
        let clients = EncryptionSettings::build(&settings, &config)?.clients;
        let clients = clients.unwrap();
        Ok((config.client_port, clients.client_port, clients.secure_port))
    }

    #[test]
    fn a_server_opens_the_tls_port_of_its_own_line() {
        let both = (2181, Accepts::Plain, Some((Some("b".into()), 2281)));
        assert_eq!(ports("2181;b:2281", "").unwrap(), both);
        assert_eq!(ports("2181;b:2281", "secureClientPort=2281").unwrap(), both);
        assert_eq!(ports(";b:2281", "clientPort=2181").unwrap(), both);
        assert_eq!(ports(";2281", "").unwrap(), (2281, Accepts::Tls, None));
        let (.., secure) = ports("2181;2281", "secureClientPortAddress=").unwrap();
        assert_eq!(secure, Some((Some("127.0.0.1".into()), 2281)));
        let error = ports("2181;2281", "secureClientPort=2282").unwrap_err();
        assert!(error.to_string().contains("remove one of them"), "{error}");
    }
}
