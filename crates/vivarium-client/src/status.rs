//! Probes servers with `srvr`, to explain why they rejected a connection.

use crate::Tls;
use crate::fault::{Reason, ServerFault};
use crate::link::{LinkEvent, Open};
use crate::runtime::Handle;
use crate::stream::Stream;
use futures::StreamExt;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use std::net::SocketAddr;
use std::time::Duration;

/// A server's state according to `srvr`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Status {
    Serves,
    ReadOnly,
    NoQuorum,
    Silent,
}

impl Status {
    pub(crate) async fn probe(runtime: &Handle, server: &str, tls: Option<&Tls>) -> Status {
        let answer = runtime.timeout(PROBE_TIMEOUT, ask_any(runtime, server, tls));
        match answer.await.flatten() {
            Some(answer) if answer.contains(NOT_SERVING) => Status::NoQuorum,
            Some(answer) if answer.contains("Mode: read-only") => Status::ReadOnly,
            Some(_) => Status::Serves,
            None => Status::Silent,
        }
    }
}

/// Asks servers that closed the connection, or did not answer, for their state.
pub(crate) async fn explain(
    runtime: &Handle,
    faults: Vec<ServerFault>,
    tls: Option<&Tls>,
) -> Vec<ServerFault> {
    let explained = faults.into_iter().map(|fault| async {
        let original = fault.reason.clone();
        if original != Reason::Closed && original != Reason::NoAnswer {
            return fault;
        }
        let reason = match Status::probe(runtime, &fault.server, tls).await {
            Status::NoQuorum => Reason::NoQuorum,
            Status::ReadOnly => Reason::ReadOnly,
            Status::Serves if original == Reason::Closed => Reason::TurnedAway,
            Status::Serves => Reason::NoSession,
            Status::Silent => original,
        };
        ServerFault { reason, ..fault }
    });
    join_all(explained).await
}

/// The first answer from any address of `server`. All are asked at once, because a silent one would
/// use up the probe's time.
async fn ask_any(runtime: &Handle, server: &str, tls: Option<&Tls>) -> Option<String> {
    let addresses = runtime.resolve(server.to_owned()).await.ok()?;
    let ask = |address| ask_srvr(runtime, server, address, tls);
    let answers: FuturesUnordered<_> = addresses.into_iter().map(ask).collect();
    answers.filter_map(std::future::ready).next().await
}

/// The four-letter word `srvr`, which servers answer without a quorum, too.
async fn ask_srvr(
    runtime: &Handle,
    server: &str,
    address: SocketAddr,
    tls: Option<&Tls>,
) -> Option<String> {
    let mut link = Open::new(Stream::connect(runtime, server, address, tls).await.ok()?);
    link.send(b"srvr");
    let mut status = Vec::new();
    while status.len() < STATUS_BYTES_MAX
        && let LinkEvent::Bytes(count) = link.next().await
    {
        status.extend_from_slice(link.bytes(count));
    }
    (!status.is_empty()).then(|| String::from_utf8_lossy(&status).into_owned())
}

const NOT_SERVING: &str = "not currently serving requests";
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
const STATUS_BYTES_MAX: usize = 4_096;
