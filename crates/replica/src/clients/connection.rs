//! One client's connection: the client's identity, and the beginning of its next frame.

use super::identities::sort_as_apache;
use super::load::Traffic;
use crate::api::{ConnId, Reading};
use alloc::sync::Arc;
use alloc::vec::Vec;
use auth::{Authenticator, Conversation};
use core::net::IpAddr;
use zk_proto::{FrameDecoder, Xid};
use zk_types::{Identity, Instant, SessionId, WallTime};

/// Identities that a client may prove on one connection: every request carries the whole list.
const IDENTITIES_MAX: usize = 64;

/// Bytes of everything a client may prove on one connection.
const IDENTITY_BYTES_MAX: usize = 64 << 10;

/// A client's connection.
#[derive(Clone)]
pub(super) struct Connection {
    pub(super) conn: ConnId,
    pub(super) ip: IpAddr,
    pub(super) port: u16,
    pub(super) accepted: WallTime,
    /// Whether the client speaks TLS.
    pub(super) is_encrypted: bool,
    pub(super) decoder: FrameDecoder,
    /// The longest frame that is accepted; requests that are no reads may be shorter.
    pub(super) frame_bytes_max: usize,
    /// The bytes in `decoder` and `held`, when they were last counted.
    pub(super) buffered: usize,
    /// Whether its next frame is large, and waits for room.
    pub(super) awaits_intake: bool,
    /// Bytes that arrived while there was no room for more requests.
    pub(super) held: Vec<u8>,
    pub(super) phase: Phase,
    /// What the client has proven so far; a request keeps the list of its own moment.
    pub(super) identities: Arc<[Identity]>,
    /// Bytes of the proven identities.
    pub(super) identity_bytes: usize,
    /// The last token of an exchange by Kerberos, which is not over.
    pub(super) kerberos: Option<Xid>,
    /// How far a SASL exchange is.
    pub(super) sasl: Conversation,
    /// Requests that wait because too many are under way, and their bytes.
    pub(super) throttled: (usize, usize),
    pub(super) reading: Reading,
    /// Frames that the client sent.
    pub(super) received: u64,
    pub(super) traffic: Traffic,
    pub(super) timeout_ms: i32,
}

/// Where a connection stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    /// The client has said nothing; the connection is closed when that lasts.
    Handshake { until: Instant },
    /// The client wants a session, and the answer is under way.
    Opening(Opening),
    /// The client has its session.
    Open { session: SessionId },
}

/// A session that a connection is about to have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Opening {
    pub(super) session: SessionId,
    pub(super) timeout_ms: i32,
    /// Whether the session is created, and not resumed.
    pub(super) is_new: bool,
    /// Whether the answer carries the read-only byte.
    pub(super) read_only: Option<bool>,
}

impl Connection {
    /// A connection that has said nothing yet.
    pub(super) fn new(
        conn: ConnId,
        (ip, port): (IpAddr, u16),
        accepted: WallTime,
        frame_bytes_max: usize,
        until: Instant,
    ) -> Self {
        Connection {
            conn,
            ip,
            port,
            accepted,
            is_encrypted: false,
            decoder: FrameDecoder::for_requests(frame_bytes_max),
            frame_bytes_max,
            buffered: 0,
            awaits_intake: false,
            held: Vec::new(),
            phase: Phase::Handshake { until },
            identities: Arc::from([Authenticator::of_address(ip)]),
            identity_bytes: 0,
            kerberos: None,
            sasl: Conversation::default(),
            throttled: (0, 0),
            reading: Reading::Resumed,
            received: 0,
            traffic: Traffic::default(),
            timeout_ms: 0,
        }
    }

    /// The session, once the client has it.
    pub(super) fn session(&self) -> Option<SessionId> {
        match self.phase {
            Phase::Open { session } => Some(session),
            Phase::Handshake { .. } | Phase::Opening(_) => None,
        }
    }

    /// Adds proven identities to the list for later requests, and says whether there was room.
    pub(super) fn learn(&mut self, proven: Vec<Identity>) -> bool {
        let mut identities = self.identities.to_vec();
        for identity in proven {
            if !identities.contains(&identity) {
                identities.push(identity);
            }
        }
        sort_as_apache(&mut identities);
        let bytes: usize = identities
            .iter()
            .map(|identity| identity.scheme.len() + identity.id.len())
            .sum();
        let fits = identities.len() <= IDENTITIES_MAX && bytes <= IDENTITY_BYTES_MAX;
        if fits {
            self.identities = identities.into();
            self.identity_bytes = bytes;
        }
        fits
    }
}
