//! The admin port.
//!
//! Source: `operations.md` §2.5 and §7.

use super::encryption::PortTls;
use super::listen_host::{LOOPBACK, listen_host};
use super::settings::{ConfigError, Settings, Warning};
use super::values::{config_error, number};
use shell_core::Accepts;
use std::time::Duration;
use tls::{ClientAuth, TlsOptions};

/// The admin port (`admin.*`).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct AdminPort {
    /// The host name or address to listen on; `None` for all addresses.
    pub host: Option<String>,
    /// The number, 0 for any free port.
    pub port: u16,
    /// The URL prefix of the commands.
    pub command_url: String,
    /// How long a connection may be silent.
    pub idle: Duration,
    /// Whether the super user may download snapshots.
    pub sends_snapshots: bool,
    /// Whether the super user may restore a backup.
    pub restores: bool,
    /// Certificates; `None` for plain text.
    pub tls: Option<PortTls>,
    /// The certificate that identifies the super user on an HTTPS port.
    pub super_certificate: Option<SuperCertificate>,
}

/// The super user's certificate (`X509AuthenticationProvider.superUser`).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SuperCertificate {
    /// The distinguished name of the certificate's subject.
    pub subject: String,
    /// The trust store and revocation lists of the client port, which may differ from the admin
    /// port's.
    pub trust: TlsOptions,
}

impl SuperCertificate {
    /// `None` if no certificate can identify the super user on a port with these options.
    fn read(settings: &Settings, port: &TlsOptions) -> Option<SuperCertificate> {
        let subject = settings.get("X509AuthenticationProvider.superUser");
        let (subject, _) = subject.filter(|(subject, _)| !subject.is_empty())?;
        let get = |key: &str| settings.value(&format!("ssl.{key}")).map(str::to_owned);
        let mut trust = TlsOptions::read(get).ok()?;
        if trust.trust_store.is_none() {
            // Without client TLS, the quorum's CA is the only one that the operator has named.
            trust = port.clone();
        }
        trust.key_store.clone_from(&port.key_store);
        trust.client_auth = ClientAuth::Want;
        let subject = subject.to_owned();
        trust
            .trust_store
            .is_some()
            .then_some(SuperCertificate { subject, trust })
    }
}

impl AdminPort {
    /// The port, if the settings ask for one.
    ///
    /// # Errors
    /// Never: as in Apache ZooKeeper, a server whose admin settings are invalid runs without the
    /// port.
    pub fn build(
        settings: &Settings,
        warnings: &mut Vec<Warning>,
    ) -> Result<Option<AdminPort>, ConfigError> {
        // Apache ZooKeeper opens the port by default, so files that rely on it often set only its
        // number.
        let has_number = settings.get("admin.serverPort").is_some();
        if !settings.is_on("admin.enableServer").unwrap_or(has_number) {
            return Ok(None);
        }
        let port = AdminPort::read(settings).inspect_err(|error| {
            warnings.push(Warning::actionable(format!(
                "the admin port stays closed: {error}"
            )));
        });
        Ok(port.ok())
    }

    /// The defaults, on this port of 127.0.0.1.
    pub fn local(port: u16) -> AdminPort {
        let defaults = AdminPort::read(&Settings::default()).expect("the defaults are valid");
        AdminPort { port, ..defaults }
    }

    fn read(settings: &Settings) -> Result<AdminPort, ConfigError> {
        let mut tls = tls(settings)?;
        let super_certificate = tls
            .as_ref()
            .and_then(|tls| SuperCertificate::read(settings, &tls.options));
        if let (Some(PortTls { options, .. }), Some(wanted)) = (&mut tls, &super_certificate)
            && options.client_auth == ClientAuth::None
        {
            // A client presents a certificate only if the server asks for one.
            options.client_auth = ClientAuth::Want;
            options.trust_store.clone_from(&wanted.trust.trust_store);
            options
                .revocation_lists
                .clone_from(&wanted.trust.revocation_lists);
        }
        let port = number(settings, "admin.serverPort", 0..=65_535)?.unwrap_or(8_080);
        let key = "admin.serverAddress";
        let host = settings
            .get(key)
            .map_or(Some(LOOPBACK), |_| listen_host(settings, key));
        let url = settings.get("admin.commandURL");
        let url = url.map_or("/commands", |(url, _)| url.trim_end_matches('/'));
        if !url.starts_with('/') {
            return Err(config_error(
                "admin.commandURL must be a path, such as /commands",
            ));
        }
        let idle = settings.count("admin.idleTimeout").filter(|ms| *ms > 0);
        Ok(AdminPort {
            host: host.map(str::to_owned),
            port: u16::try_from(port).expect("it is at most 65535"),
            command_url: url.to_owned(),
            idle: Duration::from_millis(idle.unwrap_or(30_000).into()),
            sends_snapshots: settings.is_on("admin.snapshot.enabled") != Some(false),
            restores: settings.is_on("admin.restore.enabled") != Some(false),
            tls,
            super_certificate,
        })
    }
}

/// The admin port uses the quorum certificates (`ssl.quorum.*`).
fn tls(settings: &Settings) -> Result<Option<PortTls>, ConfigError> {
    let is_on = |key| settings.is_on(key) == Some(true);
    let accepts = if is_on("admin.forceHttps") {
        Accepts::Tls
    } else if is_on("admin.portUnification") {
        Accepts::Both
    } else {
        return Ok(None);
    };
    let needs = is_on("admin.needClientAuth");
    PortTls::build(settings, "ssl.quorum.", needs, accepts).map(Some)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::parse_properties;

    fn build(file: &str) -> Result<(Option<AdminPort>, Vec<Warning>), ConfigError> {
        let properties = parse_properties(file.as_bytes()).unwrap();
        let (settings, mut warnings) = Settings::resolve(&properties, &[])?;
        let port = AdminPort::build(&settings, &mut warnings)?;
        Ok((port, warnings))
    }

    #[test]
    fn the_port_is_off_by_default_and_binds_to_loopback() {
        for off in ["", "admin.serverPort=9\nadmin.enableServer=false"] {
            assert_eq!(build(off), Ok((None, Vec::new())), "{off}");
        }
        let numbered = build("admin.serverPort=9").unwrap().0.unwrap();
        assert_eq!(
            (numbered.host.as_deref(), numbered.port),
            (Some("127.0.0.1"), 9)
        );
        let (port, warnings) = build("admin.enableServer=true").unwrap();
        let port = port.unwrap();
        assert_eq!(warnings, []);
        assert_eq!(
            (port.host.as_deref(), port.port),
            (Some("127.0.0.1"), 8_080)
        );
        assert_eq!(port.command_url, "/commands");
        let empty = "admin.enableServer=true\nadmin.serverAddress=\n";
        assert_eq!(build(empty).unwrap().0, Some(port));
        let everywhere =
            "admin.enableServer=true\nadmin.serverAddress=0.0.0.0\nadmin.commandURL=/a/\n";
        let port = build(everywhere).unwrap().0.unwrap();
        assert_eq!((port.host, port.command_url.as_str()), (None, "/a"));
    }

    #[test]
    fn a_port_that_should_be_encrypted_has_a_certificate_or_stays_closed() {
        let secure = "admin.enableServer=true\nadmin.forceHttps=true\n";
        let (port, warnings) = build(secure).unwrap();
        assert_eq!(port, None);
        let text = &warnings
            .iter()
            .find(|warning| warning.matters)
            .unwrap()
            .text;
        assert!(text.contains("set ssl.quorum.keyStore.location"), "{text}");
        for (line, accepts) in [
            ("admin.forceHttps=true", Accepts::Tls),
            ("admin.portUnification=true", Accepts::Both),
        ] {
            let file = format!(
                "admin.enableServer=true\n{line}\nssl.quorum.keyStore.location=/a/own.pem\n"
            );
            let tls = build(&file).unwrap().0.unwrap().tls.unwrap();
            assert_eq!(tls.accepts, accepts);
        }
    }

    #[test]
    fn a_non_numeric_port_falls_back_to_the_default() {
        for line in ["admin.serverPort=http", "admin.serverPort="] {
            let (port, warnings) = build(&format!("admin.enableServer=true\n{line}")).unwrap();
            assert_eq!((port.unwrap().port, warnings.len()), (8_080, 1), "{line}");
        }
    }

    #[test]
    fn an_invalid_port_or_path_leaves_the_port_closed() {
        for line in ["admin.serverPort=65536", "admin.commandURL=commands"] {
            let (port, warnings) = build(&format!("admin.enableServer=true\n{line}")).unwrap();
            assert_eq!((port, warnings.len()), (None, 1), "{line}");
        }
    }
}
