//! HTTP/1.1 for the programs of operators. Every connection is a task on a thread that no client of
//! the ensemble waits for.

mod body;
pub mod client;
mod connection;
mod connections;
mod https;
mod port;
mod request;
mod response;

pub(crate) use body::Body;
pub(crate) use port::Port;
pub(crate) use request::{Method, Request};
pub(crate) use response::Response;

use std::future::Future;

/// What a port answers.
pub(crate) trait Handler: Send + Sync + 'static {
    /// The body need not be read.
    fn answer(
        &self,
        request: &Request,
        body: &mut Body<'_>,
    ) -> impl Future<Output = Response> + Send;
}
