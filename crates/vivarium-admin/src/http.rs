//! HTTP/1.1 on hyper. Every connection is a task on a thread that ZooKeeper clients never wait for.
//!
//! The ports have these limits:
//!
//! - 64 connections per port: the IP address with the most connections loses its oldest. A health
//!   probe on that connection is answered first.
//! - 16 KiB or 64 headers in a request: status 431.
//! - A missing `Host` header or a malformed `Content-Length`: status 400.
//! - No request for `admin.idleTimeout`, or for 90 s on the metrics port: the connection is closed.
//! - An upload that pauses for 30 s: status 400.
//! - A client that reads less than 64 KiB in 10 s: the connection is closed.

pub mod client;
mod connection;
mod connections;
mod header_case;
mod https;
mod port;
mod request;
mod response;
mod service;
#[cfg(test)]
pub(crate) mod tests;
mod write_timeout;

pub(crate) use port::Port;
pub(crate) use request::{Body, Method, Request};
pub(crate) use response::Response;
pub(crate) use write_timeout::PART_BYTES;

/// The routes of a port.
pub(crate) trait Handler: Send + Sync + 'static {
    /// The methods that the port supports, and the message that rejects the others.
    const METHODS: (&'static [Method], &'static str);

    /// Answers a request. It need not read the body.
    fn answer(&self, request: &Request, body: &mut Body) -> impl Future<Output = Response> + Send;

    /// Whether a request is a health check, which is answered soon, and must not lose its
    /// connection to a crowd meanwhile.
    fn is_probe(&self, _: &Request) -> bool {
        false
    }

    /// A client uses plain text although the port accepts TLS.
    fn on_plaintext(&self) {}
}
