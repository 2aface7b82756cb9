//! An HTTP client that returns the server's bytes unchanged.

use super::deadline::wait_until;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

/// Sends bytes, and returns everything until the server closes.
pub(crate) fn send_raw(port: &str, bytes: &[u8]) -> String {
    let mut stream = connect(port);
    stream.write_all(bytes).unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    answer
}

/// A connection with a read timeout.
pub(crate) fn connect(port: &str) -> TcpStream {
    let stream = TcpStream::connect(format!("127.0.0.1:{port}")).unwrap();
    let timeout = Some(Duration::from_secs(60));
    stream.set_read_timeout(timeout).unwrap();
    stream
}

pub(crate) fn get_status(port: &str, path: &str, headers: &str) -> u16 {
    get(port, path, headers).0
}

pub(crate) fn wait_for_readyz(port: &str) {
    wait_until(|| get_status(port, "/readyz", "") == 200);
}

/// Sends a `GET`, and returns the response's status, headers and body.
pub(crate) fn get(port: &str, path: &str, headers: &str) -> (u16, String, String) {
    let request =
        format!("GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n{headers}\r\n");
    let answer = send_raw(port, request.as_bytes());
    let (head, body) = answer.split_once("\r\n\r\n").unwrap();
    let status = head.split(' ').nth(1).unwrap().parse().unwrap();
    (status, head.to_owned(), body.to_owned())
}
