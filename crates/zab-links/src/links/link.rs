//! One connection between servers, and what it is for.

use super::effect::PeerPort;
use super::hints::Exchange;
use alloc::vec::Vec;
use quorum_proto::Decoder;
use zab_core::{HistoryId, LinkId};
use zk_types::{Instant, ServerId, VectoredBytes};

#[derive(Clone)]
pub(super) struct Link {
    pub(super) purpose: Purpose,
    pub(super) state: LinkState,
    pub(super) exchange: Exchange,
    /// The id that the dialling side stated in its handshake.
    pub(super) history_id: Option<HistoryId>,
    /// Whether a message of the protocol has arrived.
    pub(super) has_message: bool,
    /// See [`super::Links::on_configured_dial`].
    pub(super) is_configured: bool,
    /// Whether the other server has shown a quorum password, a Kerberos ticket or a trusted
    /// certificate.
    pub(super) is_authenticated: bool,
    pub(super) decoder: Decoder,
    pub(super) out: VectoredBytes,
}

#[derive(Clone, Copy)]
pub(super) enum Purpose {
    ElectionOut {
        to: ServerId,
    },
    /// A link to an observer's election port, which only offers the members.
    Announcement {
        to: ServerId,
    },
    /// A link to an election port, which only asks which process listens there.
    Callback {
        to: ServerId,
    },
    /// A callback to a quorum port, which asks for the size of the data.
    Inquiry {
        to: ServerId,
    },
    /// A callback that asks whether a voter can be reached at this port.
    AddressCheck {
        to: ServerId,
        port: PeerPort,
    },
    ElectionIn {
        from: Option<ServerId>,
    },
    QuorumOut {
        to: ServerId,
        protocol: LinkId,
    },
    QuorumIn {
        from: Option<ServerId>,
        protocol: LinkId,
    },
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum LinkState {
    Dialling,
    Up { since: Instant },
}

impl Link {
    /// The server that dialled this link, once it is admitted.
    pub(super) fn sender(&self) -> Option<ServerId> {
        let (Purpose::ElectionIn { from } | Purpose::QuorumIn { from, .. }) = self.purpose else {
            return None;
        };
        from
    }

    /// The server that this one dialled.
    pub(super) fn recipient(&self) -> Option<ServerId> {
        match self.purpose {
            Purpose::ElectionOut { to }
            | Purpose::QuorumOut { to, .. }
            | Purpose::Announcement { to }
            | Purpose::Callback { to }
            | Purpose::Inquiry { to }
            | Purpose::AddressCheck { to, .. } => Some(to),
            Purpose::ElectionIn { .. } | Purpose::QuorumIn { .. } => None,
        }
    }

    /// The protocol's id for a quorum link that may carry messages.
    pub(super) fn protocol(&self) -> Option<LinkId> {
        let (Purpose::QuorumOut { protocol, .. } | Purpose::QuorumIn { protocol, .. }) =
            self.purpose
        else {
            return None;
        };
        (!self.awaits_handshake()).then_some(protocol)
    }

    /// Whether an accepted link lacks its handshake.
    pub(super) fn awaits_handshake(&self) -> bool {
        match self.purpose {
            Purpose::ElectionIn { from } | Purpose::QuorumIn { from, .. } => from.is_none(),
            Purpose::ElectionOut { .. }
            | Purpose::QuorumOut { .. }
            | Purpose::Announcement { .. }
            | Purpose::Callback { .. }
            | Purpose::Inquiry { .. }
            | Purpose::AddressCheck { .. } => false,
        }
    }
}

/// A few links, in descending order. It is filled and emptied in every batch, which takes a
/// `BTreeSet` several times as long.
#[derive(Clone, Default)]
pub(super) struct LinkSet(Vec<LinkId>);

impl LinkSet {
    pub(super) fn insert(&mut self, id: LinkId) {
        if let Err(at) = self.0.binary_search_by(|it| id.cmp(it)) {
            self.0.insert(at, id);
        }
    }

    pub(super) fn remove(&mut self, id: LinkId) {
        self.0.retain(|it| *it != id);
    }

    pub(super) fn contains(&self, id: LinkId) -> bool {
        self.0.contains(&id)
    }

    pub(super) fn pop_first(&mut self) -> Option<LinkId> {
        self.0.pop()
    }
}
