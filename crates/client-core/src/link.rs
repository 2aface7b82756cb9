//! Connection and session state, and their timeouts.

use crate::End;
use crate::lease::SessionLease;
use crate::replay::Replay;
use alloc::vec::Vec;
use core::time::Duration;
use zk_types::{Instant, SessionId, Zxid};

#[derive(Clone, Copy, Debug)]
pub(crate) enum Phase {
    /// Backing off until the next attempt.
    Waiting {
        due: Instant,
    },
    Connecting {
        server: usize,
        since: Instant,
    },
    /// The handshake was sent.
    Handshaking {
        server: usize,
        since: Instant,
    },
    /// The handshake has completed.
    Up {
        server: usize,
        last_received: Instant,
        last_sent: Instant,
    },
    Terminated(End),
}

/// Session state that survives reconnects.
#[derive(Clone, Debug)]
pub(crate) struct Session {
    pub(crate) id: SessionId,
    pub(crate) password: Vec<u8>,
    /// The negotiated timeout, or the requested one before the first handshake.
    pub(crate) timeout: Duration,
    pub(crate) last_zxid_seen: Zxid,
    /// While watches are being re-registered: the zxid after which they may have missed events.
    pub(crate) rearm_from: Option<Zxid>,
    pub(crate) replay: Replay,
    pub(crate) known_to: KnownTo,
    /// When the client last received anything on its previous connection. A closed handshake does
    /// not count: a server in a minority closes them too, while the majority expires the session.
    pub(crate) last_received: Option<Instant>,
    /// Whether the session was resumed from another client, or has asked for an ephemeral znode.
    pub(crate) may_own_nodes: bool,
    pub(crate) lease: SessionLease,
}

/// Which kind of server knows the session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KnownTo {
    /// There is no session yet, or only one read-only server knows it.
    ReadOnly,
    /// The ensemble.
    Quorum,
}

impl Session {
    /// The session ID for a handshake. A session created by a read-only server is not resumed.
    pub(crate) fn to_resume(&self) -> SessionId {
        match self.known_to {
            KnownTo::ReadOnly => SessionId::NONE,
            KnownTo::Quorum => self.id,
        }
    }

    /// How long a server may be silent.
    pub(crate) fn read_timeout(&self) -> Duration {
        zk_types::mutant!("client-times-out-late", return self.timeout * 3 / 4);
        self.timeout * 2 / 3
    }

    /// How long the client may be silent.
    pub(crate) fn ping_interval(&self) -> Duration {
        zk_types::mutant!("client-pings-too-late", return self.timeout * 2);
        (self.timeout / 3).min(PING_INTERVAL_MAX)
    }

    /// Records a reply's zxid, unless it is negative.
    pub(crate) fn on_reply(&mut self, zxid: Zxid) {
        if i64::try_from(zxid.0).is_ok() {
            self.replay.on_reply(zxid);
            zk_types::mutant!("client-forgets-what-it-saw", return);
            self.last_zxid_seen = self.last_zxid_seen.max(zxid);
        }
    }
}

/// Source: Apache `ClientCnxn.java`, `MAX_SEND_PING_INTERVAL`.
const PING_INTERVAL_MAX: Duration = Duration::from_secs(10);
