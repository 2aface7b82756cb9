//! Extends the session lease with syncs, while the application relies on it.
//!
//! Pings do not suffice. A server that has lost its leader answers them for a while, and meanwhile
//! the leader may end the session and another client may get its locks.

use super::{Client, Closing};
use crate::outgoing::encode;
use crate::pending::Purpose;
use alloc::borrow::Cow;
use zk_proto::Request;
use zk_types::Instant;

/// The most renewals per session timeout. A sync confirms only earlier activity, so after an idle
/// period it takes several to restore the lease.
const RENEWALS_MAX: u32 = 24;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Renewal {
    is_wanted: bool,
    /// The state on the current connection.
    pub(super) last: LastSync,
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) enum LastSync {
    #[default]
    None,
    Sent,
    Answered(Instant),
}

impl Client {
    /// Starts or stops extending [`Client::certain_until`]. It is off at first. Keep it on while
    /// you hold a lock, or the lease lapses within two thirds of the session timeout.
    ///
    /// This may change [`Client::next_deadline`]. The renewals are sent even at the limit of
    /// requests.
    pub fn renew_lease(&mut self, is_wanted: bool) {
        self.renewal.is_wanted = is_wanted;
    }

    /// Whether the lease is valid, no renewal is due, and the coming renewals can extend it before
    /// it ends. A new holder waits for this, so that only a new fault can end its lease.
    pub fn has_fresh_lease(&self, now: Instant) -> bool {
        self.certain_until().is_some_and(|until| now < until)
            && now < self.lease_ages_at()
            && self.session.lease.can_be_kept(now, self.session.timeout)
    }

    /// When the next sync is due on an open connection.
    pub(super) fn renew_at(&self) -> Option<Instant> {
        let is_idle = !matches!(self.renewal.last, LastSync::Sent) && self.sasl_exchange.is_none();
        let renews = self.renewal.is_wanted && self.closing == Closing::No;
        (renews && is_idle).then(|| self.lease_ages_at())
    }

    fn lease_ages_at(&self) -> Instant {
        let timeout = self.session.timeout;
        let until = self.certain_until().unwrap_or(Instant::ZERO);
        let half_left = Instant::ZERO + until.since(Instant::ZERO).saturating_sub(timeout / 2);
        match self.renewal.last {
            LastSync::Answered(at) => half_left.max(at + timeout / RENEWALS_MAX),
            LastSync::None | LastSync::Sent => half_left,
        }
    }

    pub(super) fn renew(&mut self, now: Instant) {
        self.renewal.last = LastSync::Sent;
        let path = Some(Cow::Borrowed("/"));
        self.transmit(now, encode(&Request::Sync { path }, Purpose::Renewal));
    }
}
