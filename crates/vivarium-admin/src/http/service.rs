//! The checks that every request passes before a handler sees it.

use super::connection::Service;
use super::connections::Probing;
use super::request::CertifiedClient;
use super::{Body, Handler, Request, Response};
use hyper::Version;
use hyper::body::{Body as _, Incoming};
use hyper::header::HOST;
use hyper::http::request::Parts;
use hyper::http::uri::Authority;
use std::net::IpAddr;
use std::sync::Arc;

/// The service for one client's connection.
pub(super) fn service(
    handler: Arc<impl Handler>,
    peer: IpAddr,
    client: Option<CertifiedClient>,
    probing: Probing,
) -> Service {
    let client = client.map(Arc::new);
    Box::new(move |request| {
        Box::pin(answer(
            handler.clone(),
            peer,
            client.clone(),
            probing.clone(),
            request,
        ))
    })
}

async fn answer<H: Handler>(
    handler: Arc<H>,
    peer: IpAddr,
    client: Option<Arc<CertifiedClient>>,
    probing: Probing,
    request: hyper::Request<Incoming>,
) -> Response {
    let (head, body) = request.into_parts();
    // Close the connection after a request with a body, because the handler may leave part of the
    // body unread.
    let mut closes = !body.is_end_stream() || head.version == Version::HTTP_10;
    let request = Request::new(&head, peer, client);
    let (methods, unsupported) = H::METHODS;
    let response = if !methods.contains(&request.method) {
        Response::text(405, unsupported)
    } else if !has_valid_host(&head) {
        closes = true;
        Response::text(400, "the request must have exactly one valid Host header")
    } else {
        let _probing = match handler.is_probe(&request) {
            true => Some(probing.lock().await),
            false => None,
        };
        handler.answer(&request, &mut Body(body)).await
    };
    if closes {
        response.with("connection", "close")
    } else {
        response
    }
}

/// RFC 9112, section 3.2, which hyper leaves to the application.
fn has_valid_host(head: &Parts) -> bool {
    let mut hosts = head.headers.get_all(HOST).iter();
    match (hosts.next(), hosts.next()) {
        (None, _) => head.version == Version::HTTP_10,
        (Some(host), None) => host.is_empty() || Authority::try_from(host.as_bytes()).is_ok(),
        (Some(_), Some(_)) => false,
    }
}
