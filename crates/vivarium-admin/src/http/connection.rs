//! One connection: hyper, with this server's limits.

use super::https::Duplex;
use super::response::Response;
use super::write_timeout::WriteTimeout;
use futures::FutureExt;
use futures::future::BoxFuture;
use hyper::body::Incoming;
use hyper::server::conn::http1::Builder;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use std::io;
use std::time::Duration;
use tokio::io::{AsyncWriteExt, copy, sink};
use tokio::time::timeout;

pub(super) const HEADERS_MAX: usize = 64;
pub(super) const HEAD_BYTES_MAX: usize = 16 * 1024;
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);
const LINGER: Duration = Duration::from_secs(1);
/// hyper closes the connection without a response when it reads the preface of HTTP/2.
const NO_HTTP_2: &[u8] =
    b"HTTP/1.1 400 Bad Request\r\nConnection: close\r\nContent-Length: 0\r\n\r\n";

/// Boxed, so that hyper is compiled once for all ports.
pub(super) type Service =
    Box<dyn Fn(hyper::Request<Incoming>) -> BoxFuture<'static, Response> + Send + Sync>;

/// Answers requests until the client closes the connection, takes longer than `idle` to send the
/// head of a request, or stops reading.
pub(super) async fn serve(
    stream: Box<dyn Duplex>,
    idle: Duration,
    service: Service,
) -> io::Result<()> {
    let service =
        service_fn(move |request| service(request).map(|response| Ok::<_, !>(response.0)));
    let mut connection = Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(idle)
        .max_headers(HEADERS_MAX)
        .max_buf_size(HEAD_BYTES_MAX)
        // A client may shut down its side after the request, and a restore must not be cancelled
        // halfway.
        .half_close(true)
        // Without this, hyper may copy a body, which would release the permit of
        // `Response::holding` early.
        .writev(true)
        .title_case_headers(true)
        .preserve_header_case(true)
        .serve_connection(
            TokioIo::new(WriteTimeout::new(stream, WRITE_TIMEOUT)),
            service,
        );
    let result = (&mut connection).await;
    let mut stream = connection.into_parts().io.into_inner();
    match result {
        Err(error) if error.is_parse_version_h2() => {
            stream.write_all(NO_HTTP_2).await?;
            stream.shutdown().await?;
        }
        Err(error) if !error.is_parse() => return Err(io::Error::other(error)),
        Ok(()) | Err(_) => {}
    }
    // Closing a socket with unread bytes resets the connection, and the client could lose the
    // response.
    timeout(LINGER, copy(&mut stream, &mut sink()))
        .await?
        .map(drop)
}
