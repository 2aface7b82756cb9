//! The client's connection to its current server: DNS lookup, dialling, reading and buffered
//! writing.

use crate::Tls;
use crate::fault::Reason;
use crate::runtime::Handle;
use crate::stream::Stream;
use futures::future::BoxFuture;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::sync::oneshot;

pub(crate) enum Link {
    Idle,
    Resolving(BoxFuture<'static, io::Result<Vec<SocketAddr>>>),
    Dialling(BoxFuture<'static, Result<Stream, Reason>>),
    Open(Box<Open>),
}

pub(crate) struct Open {
    stream: Stream,
    read: Vec<u8>,
    buffer: SendBuffer,
}

enum SendBuffer {
    Bytes {
        data: Vec<u8>,
        sent: usize,
    },
    /// A write has failed. Earlier replies can still be read.
    Failed,
}

/// The last known addresses of each name. If a lookup outlasts a connection attempt, the next
/// attempt uses its result.
#[derive(Clone, Default)]
pub(crate) struct DnsCache(Arc<Mutex<BTreeMap<String, Vec<SocketAddr>>>>);

impl DnsCache {
    async fn look_up(&self, runtime: &Handle, server: String) -> io::Result<Vec<SocketAddr>> {
        let cached = self.lock().get(&server).cloned();
        let (cache, resolving) = (self.clone(), runtime.resolve(server.clone()));
        let (sender, found) = oneshot::channel();
        runtime.spawn(async move {
            let found = resolving.await;
            if let Ok(found) = &found {
                cache.lock().insert(server, found.clone());
            }
            let _ = sender.send(found);
        });
        match cached {
            Some(cached) => match runtime.timeout(CACHED_LOOKUP_TIMEOUT, found).await {
                Some(Ok(Ok(found))) => Ok(found),
                Some(Ok(Err(_)) | Err(_)) | None => Ok(cached),
            },
            None => match runtime.timeout(FIRST_LOOKUP_TIMEOUT, found).await {
                Some(found) => found.unwrap_or_else(|error| Err(io::Error::other(error))),
                None => Err(io::ErrorKind::TimedOut.into()),
            },
        }
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, BTreeMap<String, Vec<SocketAddr>>> {
        crate::lock(&self.0)
    }
}

/// How long to wait for a lookup before using the cached addresses.
const CACHED_LOOKUP_TIMEOUT: Duration = Duration::from_millis(100);
const FIRST_LOOKUP_TIMEOUT: Duration = Duration::from_secs(3);

pub(crate) enum LinkEvent {
    Resolved(Vec<SocketAddr>),
    Connected,
    /// The address did not accept the connection. The attempt may go on at another.
    Undialled(Reason),
    Failed(Reason),
    /// The number of bytes to take from [`Link::bytes`].
    Bytes(usize),
    /// The connection ended. There is a reason if the server rejected the TLS session.
    Closed(Option<Reason>),
}

impl Link {
    pub(crate) fn resolve(runtime: &Handle, cache: &DnsCache, server: String) -> Self {
        let (runtime, cache) = (runtime.clone(), cache.clone());
        Link::Resolving(Box::pin(
            async move { cache.look_up(&runtime, server).await },
        ))
    }

    pub(crate) fn dial(
        runtime: &Handle,
        tls: Option<Tls>,
        server: String,
        address: SocketAddr,
    ) -> Self {
        let runtime = runtime.clone();
        Link::Dialling(Box::pin(async move {
            Stream::connect(&runtime, &server, address, tls.as_ref()).await
        }))
    }

    /// The next event. Pending while there is no connection. Cancel safe.
    pub(crate) async fn next(&mut self) -> LinkEvent {
        let event = match self {
            Link::Idle => std::future::pending().await,
            Link::Resolving(resolving) => match resolving.await {
                Ok(found) if found.is_empty() => LinkEvent::Failed(Reason::Unreachable(
                    "the host name resolves to no address".to_owned(),
                )),
                Ok(found) => LinkEvent::Resolved(found),
                Err(error) => LinkEvent::Failed(Reason::of_name(&error)),
            },
            Link::Dialling(dialling) => match dialling.await {
                Ok(stream) => {
                    *self = Link::Open(Box::new(Open::new(stream)));
                    return LinkEvent::Connected;
                }
                // A refusal at the next address would hide what is wrong with the certificates.
                Err(reason @ Reason::Tls(_)) => LinkEvent::Failed(reason),
                Err(reason) => LinkEvent::Undialled(reason),
            },
            Link::Open(open) => open.next().await,
        };
        if !matches!(event, LinkEvent::Bytes(_)) {
            *self = Link::Idle;
        }
        event
    }

    /// The first `count` bytes of the last read.
    pub(crate) fn bytes(&self, count: usize) -> &[u8] {
        match self {
            Link::Open(open) => open.bytes(count),
            Link::Idle | Link::Resolving(_) | Link::Dialling(_) => &[],
        }
    }

    /// Queues bytes for the socket.
    pub(crate) fn send(&mut self, bytes: &[u8]) {
        if let Link::Open(open) = self {
            open.send(bytes);
        }
    }
}

impl SendBuffer {
    fn new() -> Self {
        let (data, sent) = (Vec::new(), 0);
        SendBuffer::Bytes { data, sent }
    }

    fn push(&mut self, bytes: &[u8]) {
        if let SendBuffer::Bytes { data, .. } = self {
            data.extend_from_slice(bytes);
        }
    }

    fn remaining(&self) -> &[u8] {
        match self {
            SendBuffer::Bytes { data, sent } => &data[*sent..],
            SendBuffer::Failed => &[],
        }
    }

    /// Marks `count` more bytes as sent. Shrinks an empty buffer, and periodically compacts one
    /// that never drains.
    fn advance(&mut self, count: usize) {
        if let SendBuffer::Bytes { data, sent } = self {
            *sent += count;
            if *sent == data.len() {
                data.clear();
                data.shrink_to(RETAINED_BYTES);
                *sent = 0;
            } else if *sent > RETAINED_BYTES.max(data.len() / 2) {
                data.drain(..*sent);
                *sent = 0;
            }
        }
    }
}

impl Open {
    pub(crate) fn new(stream: Stream) -> Self {
        let (read, buffer) = (vec![0; READ_BYTES], SendBuffer::new());
        Open {
            stream,
            read,
            buffer,
        }
    }

    pub(crate) fn bytes(&self, count: usize) -> &[u8] {
        &self.read[..count]
    }

    pub(crate) fn send(&mut self, bytes: &[u8]) {
        self.buffer.push(bytes);
    }

    /// As [`Link::next`].
    pub(crate) async fn next(&mut self) -> LinkEvent {
        poll_fn(|cx| {
            self.write(cx);
            Poll::Ready(match ready!(self.stream.poll_read(cx, &mut self.read)) {
                Ok(0) => LinkEvent::Closed(None),
                Ok(count) => LinkEvent::Bytes(count),
                Err(error) => LinkEvent::Closed(self.reason(&error)),
            })
        })
        .await
    }

    /// Writes as much as the socket accepts.
    fn write(&mut self, cx: &mut Context<'_>) {
        while !self.buffer.remaining().is_empty() || self.stream.is_unsent() {
            let Poll::Ready(written) = self.stream.poll_write(cx, self.buffer.remaining()) else {
                return;
            };
            match written {
                Ok(count) if count > 0 || self.buffer.remaining().is_empty() => {
                    self.buffer.advance(count);
                }
                Ok(_) | Err(_) => {
                    self.buffer = SendBuffer::Failed;
                    return;
                }
            }
        }
    }

    /// A server may refuse a certificate after the handshake.
    fn reason(&self, error: &io::Error) -> Option<Reason> {
        let is_refused = self.stream.is_encrypted() && error.kind() == io::ErrorKind::InvalidData;
        is_refused.then(|| Reason::Tls(error.to_string()))
    }
}

/// The capacity that an empty buffer keeps, and the least that compaction must reclaim.
const RETAINED_BYTES: usize = 64 * 1024;
const READ_BYTES: usize = 64 * 1024;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_buffer_that_never_drains_is_compacted() {
        let mut buffer = SendBuffer::new();
        buffer.push(&[0; 1_000]);
        for round in 1..=u8::MAX {
            buffer.push(&[round; 1_000]);
            buffer.advance(1_000);
            assert_eq!(buffer.remaining(), [round; 1_000]);
        }
        let SendBuffer::Bytes { data, .. } = buffer else {
            panic!("the socket took everything")
        };
        assert!(data.len() <= 2 * RETAINED_BYTES, "{}", data.len());
    }
}
