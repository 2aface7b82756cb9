//! Measures the load per session and path for `vivarium top`. Paths are sampled only while that
//! command is running.

use super::Clients;
use crate::api::ConnId;
use crate::request::{is_update, leading_path};
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use auth::DigestAlgorithm;
use core::mem;
use core::net::SocketAddr;
use server_metrics::status::{ServerLoad, SessionLoad};
use server_metrics::{PathSample, Sampler};
use zk_proto::{OpCode, RequestHeader};
use zk_types::{Identity, Instant, SessionId};

/// Longer paths and user names are cut off.
const TEXT_BYTES_MAX: usize = 256;

/// Bytes before the first operation of a multi.
const MULTI_HEADER_BYTES: usize = 9;

/// A connection's traffic in the current interval.
#[derive(Clone, Copy, Default)]
pub(super) struct Traffic {
    pub(super) requests: u64,
    pub(super) received_bytes: u64,
    pub(super) sent_bytes: u64,
}

/// The sampled requests of the current interval.
#[derive(Clone)]
pub(super) struct Samples {
    since: Instant,
    sampler: Sampler<256>,
    taken: Vec<PathSample>,
}

impl Samples {
    #[inline]
    pub(super) fn on_request(&mut self, session: SessionId, header: RequestHeader, body: &[u8]) {
        if let Some(weight) = self.sampler.count() {
            self.taken.extend(sample(session, header, body, weight));
        }
    }
}

/// `None` for a request without a path. A multi counts for the path of its first operation.
#[cold]
fn sample(
    session: SessionId,
    header: RequestHeader,
    body: &[u8],
    weight: u64,
) -> Option<PathSample> {
    let op = OpCode::from_code(header.opcode)?;
    let is_multi = matches!(op, OpCode::Multi | OpCode::MultiRead);
    let record = body.get(if is_multi { MULTI_HEADER_BYTES } else { 0 }..)?;
    let path = leading_path(record)?;
    let path = str::from_utf8(path).ok().filter(|it| it.starts_with('/'))?;
    Some(PathSample {
        session,
        path: shortened(path).into(),
        is_write: is_update(op),
        weight,
    })
}

fn shortened(text: &str) -> &str {
    &text[..text.floor_char_boundary(TEXT_BYTES_MAX)]
}

/// The users that a client has authenticated as, without password hashes.
fn users(identities: &[Identity], digest: DigestAlgorithm) -> String {
    let names = identities.iter().filter_map(|one| match &*one.scheme {
        "ip" | "super" => None,
        "digest" => Some(digest.user_of(&one.id)),
        _ => Some(&*one.id),
    });
    shortened(&names.collect::<Vec<_>>().join(",")).into()
}

impl Clients {
    #[inline]
    pub(crate) fn is_sampling(&self) -> bool {
        self.samples.is_some()
    }

    pub(crate) fn start_sampling(&mut self, now: Instant) {
        for connection in self.connections.iter_mut() {
            connection.traffic = Traffic::default();
        }
        self.samples = Some(Samples {
            since: now,
            sampler: Sampler::default(),
            taken: Vec::new(),
        });
    }

    pub(crate) fn stop_sampling(&mut self) {
        self.samples = None;
    }

    /// Ends the interval and begins the next, if requests are being sampled. `add_owned` fills in a
    /// session's watches and ephemerals.
    pub(crate) fn take_load(
        &mut self,
        now: Instant,
        add_owned: &dyn Fn(ConnId, &mut SessionLoad),
    ) -> Option<ServerLoad> {
        let samples = self.samples.as_mut()?;
        samples.sampler.restart();
        let elapsed = now.micros_since(mem::replace(&mut samples.since, now));
        let taken = mem::take(&mut samples.taken);
        let server = self.config.me;
        let mut sessions = Vec::new();
        for connection in self.connections.iter_mut() {
            let traffic = mem::take(&mut connection.traffic);
            let Some(id) = connection.session() else {
                continue;
            };
            let mut session = SessionLoad {
                id,
                server,
                address: String::new(),
                user: String::new(),
                timeout_ms: connection.timeout_ms,
                requests_per_second: traffic.requests,
                received_bytes_per_second: traffic.received_bytes,
                sent_bytes_per_second: traffic.sent_bytes,
                watches: 0,
                ephemerals: 0,
                path: None,
            };
            add_owned(connection.conn, &mut session);
            sessions.push(session);
        }
        let digest = self.config.auth.digest.unwrap_or_default();
        let describe = &|session: &mut SessionLoad| {
            let conn = self.connections.of_session(session.id);
            if let Some(connection) = conn.and_then(|conn| self.connections.get(conn)) {
                session.address = SocketAddr::new(connection.ip, connection.port).to_string();
                session.user = users(&connection.identities, digest);
            }
        };
        Some(ServerLoad::new(server, sessions, &taken, elapsed, describe))
    }
}
