//! Responses.

use hyper::body::{Body, Bytes, Frame, SizeHint};
use hyper::header::HeaderValue;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use tokio::sync::OwnedSemaphorePermit;
use tokio::sync::mpsc::Receiver;

#[derive(Debug)]
pub(crate) struct Response(pub(super) hyper::Response<Content>);

impl Response {
    pub(crate) fn new(status: u16, media_type: &'static str, body: impl Into<Bytes>) -> Response {
        Response::of(status, media_type, Content::Whole(Some(body.into())))
    }

    /// One line of plain text.
    pub(crate) fn text(status: u16, line: &str) -> Response {
        Response::new(status, "text/plain; charset=utf-8", format!("{line}\n"))
    }

    /// A body that arrives in parts, with its length if that is known.
    pub(crate) fn stream(
        media_type: &'static str,
        length: Option<u64>,
        parts: Receiver<io::Result<Vec<u8>>>,
    ) -> Response {
        Response::of(200, media_type, Content::Parts(length, parts))
    }

    fn of(status: u16, media_type: &'static str, content: Content) -> Response {
        let mut response = hyper::Response::new(content);
        *response.status_mut() = status.try_into().expect("the status is valid");
        Response(response)
            .with("content-type", media_type)
            .with("cache-control", "no-store")
            .with("x-content-type-options", "nosniff")
    }

    pub(crate) fn status(&self) -> u16 {
        self.0.status().as_u16()
    }

    /// Adds a header, whose name is in lower case.
    #[must_use]
    pub(crate) fn with(mut self, name: &'static str, value: &str) -> Response {
        let value = HeaderValue::from_str(value).expect("no header has text from a client");
        self.0.headers_mut().insert(name, value);
        self
    }

    /// Holds a permit for as long as the body is in memory.
    #[must_use]
    pub(crate) fn holding(mut self, permit: Option<OwnedSemaphorePermit>) -> Response {
        if let Content::Whole(body) = self.0.body_mut() {
            *body = body.take().map(|bytes| {
                Bytes::from_owner(Permitted {
                    bytes,
                    _permit: permit,
                })
            });
        }
        self
    }
}

struct Permitted {
    bytes: Bytes,
    _permit: Option<OwnedSemaphorePermit>,
}

impl AsRef<[u8]> for Permitted {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// An outgoing body.
#[derive(Debug)]
pub(super) enum Content {
    Whole(Option<Bytes>),
    /// The length, if it is known, and the parts.
    Parts(Option<u64>, Receiver<io::Result<Vec<u8>>>),
}

impl Body for Content {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        match self.get_mut() {
            Content::Whole(bytes) => Poll::Ready(bytes.take().map(Frame::data).map(Ok)),
            Content::Parts(_, parts) => parts.poll_recv(cx).map_ok(|part| Frame::data(part.into())),
        }
    }

    fn is_end_stream(&self) -> bool {
        matches!(self, Content::Whole(None))
    }

    fn size_hint(&self) -> SizeHint {
        match self {
            Content::Whole(bytes) => {
                SizeHint::with_exact(bytes.as_ref().map_or(0, Bytes::len) as u64)
            }
            Content::Parts(length, _) => length.map_or_default(SizeHint::with_exact),
        }
    }
}
