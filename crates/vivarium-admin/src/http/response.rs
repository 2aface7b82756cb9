//! Answers.

use std::io;
use tokio::sync::OwnedSemaphorePermit;
use tokio::sync::mpsc::Receiver;
use vivarium_log::Date;
use zk_types::WallTime;

/// An answer to a request.
#[derive(Debug)]
pub(crate) struct Response {
    pub(crate) status: u16,
    kind: &'static str,
    headers: Vec<(&'static str, String)>,
    pub(super) body: Content,
    /// Given back when the client has taken the answer, or is gone.
    _turn: Option<OwnedSemaphorePermit>,
}

/// What follows the head of an answer.
#[derive(Debug)]
pub(super) enum Content {
    Whole(Vec<u8>),
    /// The length in bytes, and the parts. An empty part is the last.
    Parts(u64, Receiver<io::Result<Vec<u8>>>),
}

impl Response {
    /// With a body of this media type.
    pub(crate) fn new(status: u16, kind: &'static str, body: impl Into<Vec<u8>>) -> Response {
        Response {
            status,
            kind,
            headers: Vec::new(),
            body: Content::Whole(body.into()),
            _turn: None,
        }
    }

    /// A sentence for whoever reads the answer.
    pub(crate) fn text(status: u16, sentence: &str) -> Response {
        Response::new(status, "text/plain; charset=utf-8", format!("{sentence}\n"))
    }

    /// With a body of `length` bytes that comes in parts. An empty part is the last.
    pub(crate) fn stream(
        kind: &'static str,
        length: u64,
        parts: Receiver<io::Result<Vec<u8>>>,
    ) -> Response {
        Response {
            body: Content::Parts(length, parts),
            ..Response::new(200, kind, "")
        }
    }

    /// The same with one more header.
    #[must_use]
    pub(crate) fn with(mut self, name: &'static str, value: String) -> Response {
        self.headers.push((name, value));
        self
    }

    /// The same, with the turn of its request until it is sent.
    #[must_use]
    pub(crate) fn holding(self, turn: Option<OwnedSemaphorePermit>) -> Response {
        Response {
            _turn: turn,
            ..self
        }
    }

    /// The lines before the body.
    pub(super) fn head(&self, keeps_open: bool, now: WallTime) -> String {
        let length = match &self.body {
            Content::Whole(bytes) => u64::try_from(bytes.len()).unwrap_or(u64::MAX),
            Content::Parts(length, _) => *length,
        };
        let (status, reason) = (self.status, reason(self.status));
        let mut lines = vec![
            format!("HTTP/1.1 {status} {reason}"),
            format!("Date: {}", Date::of(now).http()),
            format!("Content-Type: {}", self.kind),
            format!("Content-Length: {length}"),
            "Cache-Control: no-store".to_owned(),
            "X-Content-Type-Options: nosniff".to_owned(),
        ];
        let headers = self.headers.iter();
        lines.extend(headers.map(|(name, value)| format!("{name}: {value}")));
        if !keeps_open {
            lines.push("Connection: close".to_owned());
        }
        lines.push("\r\n".to_owned());
        lines.join("\r\n")
    }
}

fn reason(status: u16) -> &'static str {
    match status {
        200 => "OK",
        400 => "Bad Request",
        401 => "Unauthorized",
        403 => "Forbidden",
        404 => "Not Found",
        405 => "Method Not Allowed",
        429 => "Too Many Requests",
        431 => "Request Header Fields Too Large",
        500 => "Internal Server Error",
        501 => "Not Implemented",
        503 => "Service Unavailable",
        _ => "Answer",
    }
}
