//! Checks that a voter answers at both of its ports, before an election needs them. A server that
//! joins dials its leader, so nothing else would reveal a wrong address until then.
//!
//! A check is a callback, which every server answers at once and without changing its links.

use super::{Links, PeerPort, Purpose};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::time::Duration;
use quorum_proto::Handshake;
use zab_core::LinkId;
use zk_types::{Instant, ServerId};

/// The checks that have not succeeded.
#[derive(Clone, Default)]
pub(super) struct AddressChecks {
    pending: BTreeMap<LinkId, (ServerId, PeerPort)>,
    until: Option<Instant>,
}

impl AddressChecks {
    pub(super) fn postpone(&mut self, duration: Duration) {
        self.until = self.until.map(|until| until + duration);
    }
}

impl Links {
    /// Checks these servers, and abandons earlier checks.
    #[doc(hidden)]
    pub fn check_addresses(&mut self, now: Instant, servers: impl Iterator<Item = ServerId>) {
        for link in core::mem::take(&mut self.address_checks.pending).into_keys() {
            self.close(link);
        }
        for to in servers {
            for port in [PeerPort::Election, PeerPort::Quorum] {
                let link = self.dial(Purpose::AddressCheck { to, port }, to, port);
                self.address_checks.pending.insert(link, (to, port));
            }
        }
        self.address_checks.until = Some(now + self.handshake_timeout);
    }

    /// When the checks time out.
    #[doc(hidden)]
    pub fn address_check_deadline(&self) -> Option<Instant> {
        self.address_checks.until
    }

    #[doc(hidden)]
    pub fn is_address_check(&self, link: LinkId) -> bool {
        self.address_checks.pending.contains_key(&link)
    }

    pub(super) fn on_address_check_reply(&mut self, id: LinkId, to: ServerId, reply: &Handshake) {
        self.close(id);
        if reply.hello.sender == to && self.check_history(reply).is_ok() {
            self.address_checks.pending.remove(&id);
            self.note_check_answered(id);
        }
    }

    /// Ends the checks whose link is gone or whose time is up. Call this after each batch.
    #[inline]
    #[doc(hidden)]
    pub fn take_failed_address_checks(&mut self, now: Instant) -> Vec<(ServerId, PeerPort)> {
        let Some(until) = self.address_checks.until else {
            return Vec::new();
        };
        let checks = &mut self.address_checks;
        let has_failed = |link: &LinkId, _: &mut _| until <= now || !self.links.contains_key(link);
        let (links, failed): (Vec<_>, _) = checks.pending.extract_if(.., has_failed).unzip();
        checks.until.take_if(|_| checks.pending.is_empty());
        links.into_iter().for_each(|link| self.close(link));
        failed
    }
}
