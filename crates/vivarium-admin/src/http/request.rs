//! The head of a request.

use super::Response;
use httparse::{EMPTY_HEADER, Status};
use percent_encoding::percent_decode_str;
use std::net::IpAddr;
use std::sync::Arc;
use tokio_rustls::rustls::pki_types::CertificateDer;

/// A request without its body.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Request {
    pub(crate) method: Method,
    /// The path, without escapes and without what follows a question mark.
    pub(crate) path: String,
    /// What follows the question mark.
    pub(crate) query: Vec<(String, String)>,
    headers: Vec<(String, String)>,
    /// Whether HTTP/1.0 is spoken, where a connection takes one request.
    is_old: bool,
    /// The client, if it presented a certificate.
    pub(crate) client: Option<Arc<CertifiedClient>>,
}

/// A client that has shown in a TLS handshake that it has the key of its certificate.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct CertifiedClient {
    /// The certificates, leaf first.
    pub(crate) chain: Vec<CertificateDer<'static>>,
    pub(crate) address: IpAddr,
}

/// What is asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Method {
    Get,
    /// As `Get`, without the body of the answer.
    Head,
    Post,
    Other,
}

impl Request {
    /// Reads a head, and returns its length, too; `None` while the head is incomplete.
    ///
    /// # Errors
    /// The answer to what is no request. The connection has to end then.
    pub(super) fn read(bytes: &[u8]) -> Result<Option<(Request, usize)>, Response> {
        let mut headers = [EMPTY_HEADER; HEADERS_MAX];
        let mut head = httparse::Request::new(&mut headers);
        let length = match head.parse(bytes) {
            Ok(Status::Complete(length)) => length,
            Ok(Status::Partial) if bytes.len() < HEAD_BYTES_MAX => return Ok(None),
            Ok(Status::Partial) | Err(httparse::Error::TooManyHeaders) => {
                return Err(Response::text(431, "the request headers are too large"));
            }
            Err(error) => {
                let why = format!("invalid HTTP/1.1 request: {error}");
                return Err(Response::text(400, &why));
            }
        };
        let method = match head.method.unwrap_or_default() {
            "GET" => Method::Get,
            "HEAD" => Method::Head,
            "POST" => Method::Post,
            _ => Method::Other,
        };
        let target = head.path.unwrap_or("/");
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let request = Request {
            method,
            path: percent_decode_str(path).decode_utf8_lossy().into_owned(),
            query: form_urlencoded::parse(query.as_bytes())
                .into_owned()
                .collect(),
            headers: head
                .headers
                .iter()
                .map(|header| (header.name.to_ascii_lowercase(), text(header.value)))
                .collect(),
            is_old: head.version == Some(0),
            client: None,
        };
        Ok(Some((request, length)))
    }

    /// The first header with this name, which is in lower case.
    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        let mut headers = self.headers.iter();
        let found = headers.find(|(known, _)| known == name);
        found.map(|(_, value)| value.trim())
    }

    /// Whether the connection stays open for another request.
    pub(super) fn keeps_open(&self) -> bool {
        let connection = self.header("connection").unwrap_or_default();
        let has_body = self.header("transfer-encoding").is_some()
            || self
                .header("content-length")
                .is_some_and(|length| length != "0");
        !self.is_old && !has_body && !connection.to_ascii_lowercase().contains("close")
    }
}

const HEADERS_MAX: usize = 64;
pub(super) const HEAD_BYTES_MAX: usize = 16 * 1024;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escapes_in_paths_and_queries_are_resolved() {
        let head =
            b"GET /a%20b/%2e?x=1&y=%C3%A9+z&x HTTP/1.1\r\nHost: h\r\nAccept:  a \r\n\r\nmore";
        let (request, length) = Request::read(head).unwrap().unwrap();
        assert_eq!(length, head.len() - 4);
        assert_eq!(request.path, "/a b/.");
        let pairs = [("x", "1"), ("y", "\u{e9} z"), ("x", "")];
        assert_eq!(
            request.query,
            pairs.map(|(key, value)| (key.to_owned(), value.to_owned()))
        );
        assert_eq!(request.header("accept"), Some("a"));
        assert!(request.keeps_open());
    }

    #[test]
    fn an_incomplete_head_waits_and_a_long_or_wrong_one_is_refused() {
        assert_eq!(Request::read(b"GET / HTTP/1.1\r\nHo").unwrap(), None);
        let status = |bytes: &[u8]| Request::read(bytes).unwrap_err().status;
        assert_eq!(status(b"\x16\x03\x01\x00\xa5\x01"), 400);
        assert_eq!(status(b"PRI * HTTP/2.0\r\n\r\n"), 400);
        let long = [
            b"GET / HTTP/1.1\r\nA: ".to_vec(),
            vec![b'a'; HEAD_BYTES_MAX],
        ]
        .concat();
        assert_eq!(status(&long), 431);
        let many = format!(
            "GET / HTTP/1.1\r\n{}\r\n",
            "A: b\r\n".repeat(HEADERS_MAX + 1)
        );
        assert_eq!(status(many.as_bytes()), 431);
    }

    #[test]
    fn a_connection_ends_where_its_client_says_so_or_sends_a_body() {
        for (line, keeps_open) in [
            ("GET / HTTP/1.1\r\n\r\n", true),
            ("GET / HTTP/1.0\r\n\r\n", false),
            ("GET / HTTP/1.1\r\nConnection: Close\r\n\r\n", false),
            ("POST / HTTP/1.1\r\nContent-Length: 3\r\n\r\n", false),
        ] {
            let (request, _) = Request::read(line.as_bytes()).unwrap().unwrap();
            assert_eq!(request.keeps_open(), keeps_open, "{line}");
        }
    }
}
