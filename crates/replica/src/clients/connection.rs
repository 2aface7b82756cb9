//! The state of one client connection: its handshake, its identities and its undecoded input.

use super::identities::sort_as_apache;
use super::load::Traffic;
use super::passwords::Password;
use crate::api::{ConnId, Reading};
use crate::notice::RefusalReason;
use crate::request::QueueSize;
use alloc::sync::Arc;
use alloc::vec::Vec;
use auth::{Authenticator, Conversation};
use core::net::IpAddr;
use zk_proto::{FrameDecoder, Xid};
use zk_types::{Identity, Instant, SessionId, WallTime};

/// The most identities on one connection. Every forwarded request carries the whole list.
const IDENTITIES_MAX: usize = 64;

/// The limit on their total size.
const IDENTITY_BYTES_MAX: usize = 64 << 10;

pub(super) const TOO_MANY_IDENTITIES: RefusalReason = RefusalReason::Identities {
    count: IDENTITIES_MAX,
    bytes: IDENTITY_BYTES_MAX,
};

/// An identity besides its scheme and id.
const IDENTITY_OVERHEAD_BYTES: usize = 64;

#[derive(Clone)]
pub(super) struct Connection {
    pub(super) conn: ConnId,
    pub(super) ip: IpAddr,
    pub(super) port: u16,
    pub(super) accepted: WallTime,
    pub(super) is_encrypted: bool,
    pub(super) decoder: FrameDecoder,
    /// The longest accepted frame. Requests other than `multiRead` may have a lower limit.
    pub(super) frame_bytes_max: usize,
    /// The bytes in `decoder` and `paused_input`, when they were last counted.
    pub(super) buffered: usize,
    /// Whether the next frame is large, and must wait until `intake.rs` has memory for it.
    pub(super) awaits_intake: bool,
    /// Bytes that arrived while there was no room for more requests.
    pub(super) paused_input: Vec<u8>,
    pub(super) phase: Phase,
    /// The client's identities. Each request keeps the list as it was when the request arrived.
    pub(super) identities: Arc<[Identity]>,
    pub(super) identity_bytes: usize,
    /// The xid of the last token, while a Kerberos exchange is in progress.
    pub(super) kerberos: Option<Xid>,
    pub(super) sasl: Conversation,
    pub(super) throttled: QueueSize,
    pub(super) reading: Reading,
    /// Frames that the client sent.
    pub(super) received: u64,
    pub(super) traffic: Traffic,
    pub(super) timeout_ms: i32,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Phase {
    /// No connect request has arrived. The connection is closed at `until`.
    Handshake {
        until: Instant,
    },
    /// Waiting for the leader to create or revalidate the session.
    Opening(Opening),
    Open {
        session: SessionId,
    },
}

/// A session that is being created or resumed.
#[derive(Clone, Copy, Debug)]
pub(super) struct Opening {
    pub(super) session: SessionId,
    pub(super) timeout_ms: i32,
    pub(super) stage: Stage,
    /// The presented password while it is unchecked, and otherwise the session's random one.
    pub(super) password: Option<Password>,
    /// Whether the answer carries the read-only byte.
    pub(super) read_only: Option<bool>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    /// The session is created.
    New,
    /// It is resumed, and the client has not been shown to own it.
    Unchecked {
        /// Whether the session keeps the timeout with which it was created.
        keeps_timeout: bool,
    },
    /// It is resumed with the right password.
    Checked,
}

impl Connection {
    /// A connection that must send its connect request by `until`.
    pub(super) fn new(
        conn: ConnId,
        ip: IpAddr,
        port: u16,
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
            paused_input: Vec::new(),
            phase: Phase::Handshake { until },
            identities: Arc::from([Authenticator::of_address(ip)]),
            identity_bytes: 0,
            kerberos: None,
            sasl: Conversation::default(),
            throttled: QueueSize::default(),
            reading: Reading::Resumed,
            received: 0,
            traffic: Traffic::default(),
            timeout_ms: 0,
        }
    }

    pub(super) fn session(&self) -> Option<SessionId> {
        match self.phase {
            Phase::Open { session } => Some(session),
            Phase::Handshake { .. } | Phase::Opening(_) => None,
        }
    }

    /// The memory of the identities that the client has added to that of its address.
    pub(super) fn identity_memory(&self) -> usize {
        self.identity_bytes + (self.identities.len() - 1) * IDENTITY_OVERHEAD_BYTES
    }

    /// Adds identities for later requests, and their memory to `total`. Returns `false`, and adds
    /// none, if that would exceed the limits.
    pub(super) fn add_identities(
        &mut self,
        authenticated: Vec<Identity>,
        total: &mut usize,
    ) -> bool {
        let mut identities = self.identities.to_vec();
        for identity in authenticated {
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
            *total -= self.identity_memory();
            self.identities = identities.into();
            self.identity_bytes = bytes;
            *total += self.identity_memory();
        }
        fits
    }
}
