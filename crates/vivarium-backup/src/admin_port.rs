//! Requests to the admin port, as the super user.

use crate::arguments::{AdminArguments, SUPER_USER};
use crate::error::{BackupError, no_answer};
use serde_json::Value;
use std::io::Read;
use std::time::Duration;
use tls::Connector;
use vivarium_admin::client::{self, Reply};
use vivarium_shell::SessionOptions;

/// The credentials for [`request`]. This may ask for a password, so call it before showing progress.
pub(crate) fn authorization(admin: &AdminArguments) -> Result<String, BackupError> {
    let login = login(&admin.session).map_err(BackupError::Password)?;
    Ok(format!("digest {login}"))
}

/// Sends an admin command, which may have a query. Returns the response if its status is 200.
pub(crate) fn request(
    admin: &AdminArguments,
    authorization: &str,
    command: &str,
    body: Option<&mut dyn Read>,
) -> Result<Reply, BackupError> {
    let (server, url) = split_server(&admin.server);
    let target = format!("{url}/{command}");
    let tls = connector(admin).map_err(BackupError::Tls)?;
    let timeout = Duration::from_secs(admin.timeout);
    let answer = client::request(&server, tls.as_ref(), timeout, &target, authorization, body);
    let answer = answer.map_err(|source| no_answer(&server, source))?;
    if matches!(answer.status, 401 | 403) && !authorization.ends_with(':') {
        let why = "wrong super user name or password; compare them with DigestAuthenticationProvider.superDigest";
        return Err(BackupError::Refused {
            server,
            why: why.to_owned(),
        });
    }
    check_status(&server, answer)
}

/// The super user's `NAME:PASSWORD`. The password is empty if the user authenticates with a
/// certificate.
fn login(options: &SessionOptions) -> Result<String, String> {
    let name = options.user.as_deref().unwrap_or(SUPER_USER);
    if let Some(password) = options.password()? {
        return Ok(format!("{name}:{password}"));
    }
    if options.jaas.is_some()
        && let Some((user, password)) = options.user_and_password()?
    {
        return Ok(format!("{user}:{password}"));
    }
    match &options.credentials()?[..] {
        [] if options
            .tls_options()?
            .is_some_and(|tls| tls.key_store.is_some()) =>
        {
            Ok(format!("{name}:"))
        }
        [] => {
            let password = options.ask_password(name)?.unwrap_or_default();
            Ok(format!("{name}:{password}"))
        }
        [auth] if auth.starts_with("digest:") => Ok(auth["digest:".len()..].to_owned()),
        _ => Err("the admin port accepts only one credential, of the scheme digest".to_owned()),
    }
}

/// The certificates for HTTPS; `None` for plain text.
fn connector(admin: &AdminArguments) -> Result<Option<Connector>, String> {
    let options = &admin.session;
    let mut flags = options.tls.clone();
    flags.on |= admin.server.starts_with("https://");
    // `CLIENT_JVMFLAGS` alone describes the client port, which may have TLS although the admin port
    // has none.
    let options = match options.client_configuration {
        Some(_) => options.tls_options()?,
        None => flags.options(|_| None)?,
    };
    let connector = options.map(|options| Connector::new(&options)).transpose();
    connector.map_err(|error| error.to_string())
}

/// Turns any status other than 200 into an error.
fn check_status(server: &str, mut answer: Reply) -> Result<Reply, BackupError> {
    let server = server.to_owned();
    match answer.status {
        200 => Ok(answer),
        401 | 403 => Err(BackupError::NotSuper { server }),
        404 => Err(BackupError::Refused {
            server,
            why: "no admin commands at this path: append the server's admin.commandURL after the port, as \
                  in -s HOST:PORT/PATH"
                .to_owned(),
        }),
        status => {
            let mut text = String::new();
            // An unreadable body counts as an empty reason.
            let _ = answer.read_to_string(&mut text);
            let reason: Value = serde_json::from_str(&text).unwrap_or_default();
            let is_one_line = |text: &&str| text.lines().count() == 1;
            let why = reason["error"].as_str().or(Some(text.trim()).filter(is_one_line));
            let why = why.map(|why| match why {
                "this port requires HTTPS" => {
                    "this port requires HTTPS; pass --ca FILE or --tls".to_owned()
                }
                _ => why.to_owned(),
            });
            let why = why.unwrap_or_else(|| format!("HTTP status {status}"));
            Err(BackupError::Refused { server, why })
        }
    }
}

/// Splits `--server` into `host:port` and the URL prefix of the commands (`admin.commandURL`).
pub(crate) fn split_server(server: &str) -> (String, &str) {
    let server = ["http://", "https://"]
        .iter()
        .find_map(|scheme| server.strip_prefix(scheme))
        .unwrap_or(server);
    let (server, url) = server.split_at(server.find('/').unwrap_or(server.len()));
    let url = match url.trim_end_matches('/') {
        "" => "/commands",
        url => url,
    };
    let after_host = server.rsplit(']').next().unwrap_or(server);
    if after_host.contains(':') {
        (server.to_owned(), url)
    } else {
        (format!("{server}:8080"), url)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_may_have_a_port_and_a_path() {
        for (server, host, url) in [
            ("zoo1", "zoo1:8080", "/commands"),
            ("zoo1:1/", "zoo1:1", "/commands"),
            ("http://zoo1:1/commands", "zoo1:1", "/commands"),
            ("[::1]/ops", "[::1]:8080", "/ops"),
            ("[::1]:1/a/b/", "[::1]:1", "/a/b"),
        ] {
            assert_eq!(split_server(server), (host.to_owned(), url));
        }
    }
}
