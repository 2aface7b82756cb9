//! Tells a lost quorum from servers that will never accept this client. Otherwise:
//!
//! 1. The ensemble starts again without its data, or with older data.
//! 2. Every server closes the handshake, because the client has seen a later zxid.
//! 3. That looks like a lost quorum, so the client waits for ever.
//!
//! A probe is a handshake for a session that does not exist. A server answers it only if it has a
//! quorum, and then the client's own session is running out.

use super::Client;
use crate::config::ReadOnlyServers;
use crate::link::Phase;
use zk_proto::{ConnectRequest, PASSWORD_BYTES};
use zk_types::{Instant, SessionId, Zxid};

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Probe {
    /// A session timeout after the last connection or probe. So a second probe can show that the
    /// quorum is gone again, before the client gives up.
    pub(super) due: Option<Instant>,
    /// Whether the last probe since the last connection was answered.
    pub(super) was_answered: bool,
}

pub(super) fn request(timeout_ms: i32) -> ConnectRequest<'static> {
    ConnectRequest {
        last_zxid_seen: Zxid::ZERO,
        timeout_ms,
        session: SessionId(1),
        password: Some(&[0; PASSWORD_BYTES]),
        read_only: Some(false),
    }
}

impl Client {
    /// Whether the handshake that is under way is a probe.
    pub(super) fn is_probing(&self) -> bool {
        let (Phase::Handshaking { since, .. }, Some(due)) = (self.phase, self.probe.due) else {
            return false;
        };
        due <= since
            && self.give_up_at().is_some()
            && self.config.read_only_servers == ReadOnlyServers::Refused
            && self.session.last_zxid_seen != Zxid::ZERO
    }
}
