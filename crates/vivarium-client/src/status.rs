//! Probes servers with `srvr`, to explain why they rejected a connection.

use crate::Tls;
use crate::fault::{Reason, ServerFault};
use crate::link::{LinkEvent, Open};
use crate::runtime::Handle;
use crate::stream::Stream;
use futures::future::join_all;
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
        match runtime
            .timeout(PROBE_TIMEOUT, ask_srvr(runtime, server, tls))
            .await
        {
            Some(Ok(answer)) if answer.contains(NOT_SERVING) => Status::NoQuorum,
            Some(Ok(answer)) if answer.contains("Mode: read-only") => Status::ReadOnly,
            Some(Ok(answer)) if !answer.is_empty() => Status::Serves,
            Some(_) | None => Status::Silent,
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

/// The four-letter word `srvr`, which servers answer without a quorum, too.
async fn ask_srvr(runtime: &Handle, server: &str, tls: Option<&Tls>) -> Result<String, Reason> {
    let addresses = runtime.resolve(server.to_owned()).await;
    let addresses = addresses.map_err(|error| Reason::of_name(&error))?;
    let mut link = Open::new(Stream::connect(runtime, server, &addresses, tls).await?);
    link.send(b"srvr");
    let mut status = Vec::new();
    while status.len() < STATUS_BYTES_MAX
        && let LinkEvent::Bytes(count) = link.next().await
    {
        status.extend_from_slice(link.bytes(count));
    }
    Ok(String::from_utf8_lossy(&status).into_owned())
}

const NOT_SERVING: &str = "not currently serving requests";
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
const STATUS_BYTES_MAX: usize = 4_096;
