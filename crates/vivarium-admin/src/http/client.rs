//! A client of the admin port, for the commands of this program.

use httparse::{EMPTY_HEADER, Status};
use shell_std::tls::Connector;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::time::Duration;
use vivarium_shell::Connection;

/// An answer whose body is still to be read.
pub struct Answer {
    /// The HTTP status.
    pub status: u16,
    /// The length of the body.
    pub length: u64,
    /// The body.
    pub body: io::Take<BufReader<Connection>>,
}

/// Sends a request to `host:port`, with a body in chunks if there is one: only once the server agrees. With `tls`
/// it speaks HTTPS.
///
/// # Errors
/// When the server cannot be reached, closes the connection, or does not reply with HTTP.
pub fn ask(
    server: &str,
    tls: Option<&Connector>,
    (method, target): (&str, &str),
    authorization: &str,
    body: Option<&mut dyn Read>,
) -> io::Result<Answer> {
    let mut stream = BufReader::new(connect(server, tls)?);
    let expects = if body.is_some() {
        "Transfer-Encoding: chunked\r\nExpect: 100-continue\r\n"
    } else {
        ""
    };
    let head = format!(
        "{method} {target} HTTP/1.1\r\nHost: {server}\r\nAuthorization: {authorization}\r\n\
         Connection: close\r\n{expects}\r\n"
    );
    stream.get_mut().write_all(head.as_bytes())?;
    let (mut status, mut length) = read_head(&mut stream)?;
    if let Some(body) = body
        && status == CONTINUE
    {
        send(stream.get_mut(), body)?;
        (status, length) = read_head(&mut stream)?;
    }
    Ok(Answer {
        status,
        length,
        body: stream.take(length),
    })
}

fn connect(server: &str, tls: Option<&Connector>) -> io::Result<Connection> {
    // A server writes a snapshot before it answers, or restores one.
    let mut connection = Connection::dial(server, CONNECT_WITHIN, ANSWER_WITHIN)?;
    if let Some(tls) = tls {
        connection.encrypt(tls, server)?;
    }
    Ok(connection)
}

fn send(stream: &mut Connection, body: &mut dyn Read) -> io::Result<()> {
    let mut part = vec![0; PART_BYTES];
    loop {
        let length = body.read(&mut part)?;
        write!(stream, "{length:x}\r\n")?;
        stream.write_all(&part[..length])?;
        stream.write_all(b"\r\n")?;
        if length == 0 {
            return Ok(());
        }
    }
}

/// Status and length of the next answer.
fn read_head(answers: &mut impl BufRead) -> io::Result<(u16, u64)> {
    let no_http = || {
        io::Error::new(
            io::ErrorKind::InvalidData,
            "the reply is not HTTP; check that this is the admin port",
        )
    };
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        let read = answers
            .by_ref()
            .take(HEAD_BYTES_MAX)
            .read_until(b'\n', &mut head)?;
        if read == 0 && (head.starts_with(b"HTTP/") || b"HTTP/".starts_with(&head)) {
            let why = "the connection closed before a reply arrived; check that the server is running and that this is its admin port";
            return Err(io::Error::new(io::ErrorKind::UnexpectedEof, why));
        }
        if read == 0 || head.len() > 16 * 1024 {
            return Err(no_http());
        }
    }
    let mut headers = [EMPTY_HEADER; 64];
    let mut response = httparse::Response::new(&mut headers);
    match response.parse(&head) {
        Ok(Status::Complete(_)) => {}
        Ok(Status::Partial) | Err(_) => return Err(no_http()),
    }
    let mut headers = response.headers.iter();
    let length = headers.find(|header| header.name.eq_ignore_ascii_case("content-length"));
    let length = length.and_then(|header| std::str::from_utf8(header.value).ok()?.parse().ok());
    Ok((response.code.unwrap_or(0), length.unwrap_or(0)))
}

const CONTINUE: u16 = 100;
const HEAD_BYTES_MAX: u64 = 16 * 1024;
const PART_BYTES: usize = 256 * 1024;
const CONNECT_WITHIN: Duration = Duration::from_secs(10);
const ANSWER_WITHIN: Duration = Duration::from_secs(600);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_that_died_is_told_from_a_port_with_another_protocol() {
        let kind = |mut reply: &[u8]| read_head(&mut reply).unwrap_err().kind();
        assert_eq!(kind(b""), io::ErrorKind::UnexpectedEof);
        assert_eq!(kind(b"HTTP/1.1 200 OK\r\n"), io::ErrorKind::UnexpectedEof);
        assert_eq!(kind(b"SSH-2.0\r\n"), io::ErrorKind::InvalidData);
    }
}
