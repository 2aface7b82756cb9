//! Requests on the client port that need no session: four-letter words, and the view of the
//! ensemble.

use crate::connection::{Connection, is_timeout};
use server_metrics::status::{ENSEMBLE_QUERY, EnsembleReport};
use std::io::{self, Read, Write};
use std::time::Duration;
use vivarium_client::tls::{Connector, wants_tls};

/// The answer of `server` to `word`. The server is `host:port`; the port is 2181 if it is left out.
///
/// # Errors
/// When it cannot be reached or does not answer within `timeout`. Each of its addresses first gets
/// an attempt with a third of that time, so the call can take four thirds of it per silent address.
pub fn ask(server: &str, word: &str, timeout: Duration) -> io::Result<String> {
    ask_by(None, server, word, timeout)
}

/// As [`ask`], over TLS if there is a connector.
///
/// # Errors
/// As [`ask`], and when the TLS handshake fails.
pub fn ask_by(
    tls: Option<&Connector>,
    server: &str,
    word: &str,
    timeout: Duration,
) -> io::Result<String> {
    decode_response(&request(tls, server, word.as_bytes(), timeout)?)
}

/// Requests the server's view of all members. Apache closes the connection instead.
pub(crate) fn ask_ensemble(
    tls: Option<&Connector>,
    server: &str,
    timeout: Duration,
) -> io::Result<EnsembleReport> {
    let answer = request(tls, server, ENSEMBLE_QUERY, timeout)?;
    let view = EnsembleReport::from_frame(&answer);
    view.ok_or_else(|| io::Error::other("the server does not report on its ensemble"))
}

fn request(
    tls: Option<&Connector>,
    server: &str,
    bytes: &[u8],
    timeout: Duration,
) -> io::Result<Vec<u8>> {
    let server = with_port(server);
    Connection::dial(&server, timeout, timeout, |connection| {
        exchange(connection, tls, &server, bytes).map_err(explain_timeout)
    })
}

/// Whether a process answers a plaintext request, if only with a TLS alert.
pub(crate) fn is_responding(server: &str, timeout: Duration) -> bool {
    request(None, server, b"srvr", timeout).is_ok_and(|answer| !answer.is_empty())
}

/// The servers of a connect string, without its chroot.
pub fn servers(list: &str) -> Vec<String> {
    let list = list.split_once('/').map_or(list, |(servers, _)| servers);
    let servers = list
        .split(',')
        .map(str::trim)
        .filter(|server| !server.is_empty());
    servers.map(with_port).collect()
}

fn with_port(server: &str) -> String {
    let after_host = server.rsplit(']').next().unwrap_or(server);
    if after_host.contains(':') {
        server.to_owned()
    } else {
        format!("{server}:2181")
    }
}

fn exchange(
    mut connection: Connection,
    tls: Option<&Connector>,
    server: &str,
    request: &[u8],
) -> io::Result<Vec<u8>> {
    if let Some(tls) = tls {
        connection.encrypt(tls, server)?;
    }
    connection.write_all(request)?;
    match connection.finish() {
        // The server has closed the connection. The answer may have come before.
        Err(error) if error.kind() == io::ErrorKind::NotConnected => {}
        finished => finished?,
    }
    let mut answer = Vec::new();
    connection.take(ANSWER_BYTES_MAX).read_to_end(&mut answer)?;
    Ok(answer)
}

fn explain_timeout(error: io::Error) -> io::Error {
    if is_timeout(&error) {
        io::Error::new(
            io::ErrorKind::TimedOut,
            "the server accepted the connection but did not respond",
        )
    } else {
        error
    }
}

fn decode_response(answer: &[u8]) -> io::Result<String> {
    if answer.is_empty() {
        return Err(io::Error::new(
            io::ErrorKind::UnexpectedEof,
            "the server closed the connection",
        ));
    }
    if wants_tls(answer) {
        return Err(io::Error::other(
            "the port requires TLS; pass --tls or --ca FILE",
        ));
    }
    Ok(String::from_utf8_lossy(answer).into_owned())
}

const ANSWER_BYTES_MAX: u64 = 64 << 20;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_may_leave_out_ports_and_may_have_a_chroot() {
        assert_eq!(
            servers("a,b:1, [::1] ,[::1]:2/app"),
            ["a:2181", "b:1", "[::1]:2181", "[::1]:2"]
        );
    }
}
