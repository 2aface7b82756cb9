//! A blocking client of the admin port, for `vivarium backup` and `vivarium restore`.

use super::Body;
use super::response::Content;
use hyper::body::{Body as _, Bytes};
use hyper::client::conn::http1::Builder;
use hyper::header::{AUTHORIZATION, CONNECTION, EXPECT, HOST};
use hyper::{Request, StatusCode};
use hyper_util::rt::TokioIo;
use std::error::Error;
use std::io::{self, ErrorKind, Read};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tls::Connector;
use tokio::runtime::{self, Runtime};
use tokio::sync::{Notify, mpsc};
use vivarium_shell::Connection;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const UPLOAD_PART_BYTES: usize = 256 * 1024;

type Upload = mpsc::Sender<io::Result<Vec<u8>>>;

/// A response. Reading from it yields the body.
pub struct Reply {
    /// The HTTP status.
    pub status: u16,
    /// The length of the body, if the server states it.
    pub length: Option<u64>,
    body: Body,
    unread: Bytes,
    runtime: Runtime,
    timeout: Duration,
    /// Keeps a rejected upload open. Dropping the sender would make the truncated body look
    /// complete.
    _upload: Option<Upload>,
}

/// Sends a `GET` to `host:port`, or a `POST` if there is a body. The body is sent only after
/// `100 Continue`.
///
/// # Errors
/// If the server cannot be reached, closes the connection, or does not reply with HTTP. If it
/// pauses for `timeout`, the kind is `WouldBlock`, as for a socket.
pub fn request(
    server: &str,
    tls: Option<&Connector>,
    timeout: Duration,
    target: &str,
    authorization: &str,
    body: Option<&mut dyn Read>,
) -> io::Result<Reply> {
    let request = Request::builder()
        .uri(target)
        .header(HOST, server)
        .header(AUTHORIZATION, authorization.as_bytes())
        .header(CONNECTION, "close");
    let (upload, parts) = mpsc::channel(1);
    let request = match body {
        Some(_) => request
            .method("POST")
            .header(EXPECT, "100-continue")
            .body(Content::Parts(None, parts)),
        None => request.body(Content::Whole(None)),
    };
    let mut request = request.map_err(|error| io::Error::new(ErrorKind::InvalidInput, error))?;
    let proceed = Arc::new(Notify::new());
    let on_proceed = proceed.clone();
    hyper::ext::on_informational(&mut request, move |response| {
        if response.status() == StatusCode::CONTINUE {
            proceed.notify_one();
        }
    });
    let answer_within = timeout.max(Duration::from_millis(1));
    let connection = Connection::dial(server, CONNECT_TIMEOUT, answer_within, |mut connection| {
        if let Some(tls) = tls {
            connection.encrypt(tls, server)?;
        }
        Ok(connection)
    })?;
    let runtime = runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let (response, upload) = runtime.block_on(async {
        let stream = TokioIo::new(connection.into_async()?);
        let mut builder = Builder::new();
        let handshake = builder.title_case_headers(true).handshake(stream);
        let (mut sender, connection) = handshake.await.map_err(to_io_error)?;
        tokio::spawn(connection);
        let mut response = pin!(sender.send_request(request));
        if let Some(body) = body {
            tokio::select! {
                early = &mut response => return io::Result::Ok((early.map_err(to_io_error)?, Some(upload))),
                sent = upload_body(body, &on_proceed, &upload, timeout) => sent?,
            }
        }
        drop(upload);
        Ok((with_timeout(timeout, response).await?.map_err(to_io_error)?, None))
    })?;
    Ok(Reply {
        status: response.status().as_u16(),
        length: response.body().size_hint().exact(),
        body: Body(response.into_body()),
        unread: Bytes::new(),
        runtime,
        timeout,
        _upload: upload,
    })
}

async fn upload_body(
    body: &mut dyn Read,
    proceed: &Notify,
    upload: &Upload,
    timeout: Duration,
) -> io::Result<()> {
    with_timeout(timeout, proceed.notified()).await?;
    // If the connection fails, the response has the error.
    while let Ok(slot) = with_timeout(timeout, upload.reserve()).await? {
        let mut part = vec![0; UPLOAD_PART_BYTES];
        match body.read(&mut part)? {
            0 => break,
            length => part.truncate(length),
        }
        slot.send(Ok(part));
    }
    Ok(())
}

impl Read for Reply {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.unread.is_empty() {
            let next = self
                .runtime
                .block_on(with_timeout(self.timeout, self.body.next_data()))?;
            self.unread = next.map_err(to_io_error)?.unwrap_or_default();
        }
        let part = self.unread.split_to(buffer.len().min(self.unread.len()));
        buffer[..part.len()].copy_from_slice(&part);
        Ok(part.len())
    }
}

async fn with_timeout<T>(timeout: Duration, work: impl Future<Output = T>) -> io::Result<T> {
    let done = tokio::time::timeout(timeout, work).await;
    done.map_err(|_| ErrorKind::WouldBlock.into())
}

#[expect(clippy::needless_pass_by_value, reason = "it is passed to `map_err`")]
fn to_io_error(error: hyper::Error) -> io::Error {
    let mut causes = std::iter::successors(error.source(), |cause| (*cause).source());
    if let Some(cause) = causes.find_map(|cause| cause.downcast_ref::<io::Error>()) {
        io::Error::new(cause.kind(), cause.to_string())
    } else if error.is_parse() {
        let why = "the reply is not HTTP; check that this is the admin port";
        io::Error::new(ErrorKind::InvalidData, why)
    } else {
        let why = "the connection closed before a reply arrived; check that the server is running and that this is its \
                   admin port";
        io::Error::new(ErrorKind::UnexpectedEof, why)
    }
}
