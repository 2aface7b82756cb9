//! The settings of `secureClientPort`.

use super::listen_host::{has_empty_host, listen_host};
use super::settings::{ConfigError, Settings};
use super::values::config_error;

/// The address of `secureClientPort`: the host, if one is set, and the port.
pub(super) fn secure_address(
    settings: &Settings,
) -> Result<Option<(Option<String>, u16)>, ConfigError> {
    let port = settings.parsed("secureClientPort", "a port", |value| {
        value.parse::<u16>().ok()
    })?;
    let key = "secureClientPortAddress";
    let host = listen_host(settings, key).map(str::to_owned);
    if port.is_none() && host.is_some() && !has_empty_host(settings, key) {
        return Err(config_error(
            "secureClientPortAddress is set but secureClientPort is not; set both or neither",
        ));
    }
    Ok(port.map(|port| (host, port)))
}

/// Whether clients may authenticate by a certificate.
pub(super) fn has_client_tls(settings: &Settings, has_plain_port: bool) -> bool {
    has_secure_port(settings, has_plain_port)
        || settings.is_on("client.portUnification") == Some(true)
}

/// Whether there is a TLS-only port. As in Apache ZooKeeper, 0 disables it if there is a plaintext
/// port.
pub(super) fn has_secure_port(settings: &Settings, has_plain_port: bool) -> bool {
    let port = settings.get("secureClientPort");
    port.is_some_and(|(port, _)| !has_plain_port || port != "0")
}
