//! The client of commands that change an ensemble.

use vivarium_client::{Auth, BlockingClient, ConnectSettings, Tls};

/// Connects to one of `servers` and authenticates with the SASL `login` and the credentials of `--auth`.
pub(crate) fn connect_by(
    tls: Option<Tls>,
    login: Option<Auth>,
    servers: &str,
    identities: &[String],
) -> Result<BlockingClient, String> {
    let mut settings = ConnectSettings::default();
    settings.tls = tls;
    settings.auths.extend(login);
    for identity in identities {
        settings.auths.push(parse_auth(identity)?);
    }
    BlockingClient::open(servers, settings).map_err(|error| error.to_string())
}

/// Parses the value of `--auth`.
pub(crate) fn parse_auth(text: &str) -> Result<Auth, String> {
    let (scheme, auth) = text
        .split_once(':')
        .ok_or("--auth must be SCHEME:AUTH, such as digest:super:PASSWORD")?;
    Ok(Auth {
        scheme: scheme.into(),
        auth: auth.into(),
    })
}
