//! Which port of another server an observer dials: the quorum port, or `observerMasterPort` where a firewall closes the
//! quorum port. The observer changes to the other port whenever one leads nowhere.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use zab_core::LinkId;
use zk_types::{Instant, ServerId};

/// A port counts as blocked if no connection comes about within this time. Most firewalls drop packets silently, and the
/// replica abandons a dial before the system reports a timeout. It abandons dials sooner when another server answers first.
const SILENCE: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(crate) struct ObserverPort {
    /// `observerMasterPort`.
    pub(crate) number: Option<u16>,
    /// Whether a server has ever answered at `number`.
    has_answered: bool,
    /// Servers that are dialled at `number` next.
    preferred_for: BTreeSet<ServerId>,
    /// Links over which no byte has come yet.
    unanswered: BTreeMap<LinkId, Attempt>,
}

#[derive(Clone, Copy, Debug)]
struct Attempt {
    server: ServerId,
    is_at_observer_port: bool,
    /// When the dial began; `None` once it has connected.
    dialling_since: Option<Instant>,
}

impl ObserverPort {
    /// An observer dials a server. Returns the port that replaces the server's quorum port.
    pub(crate) fn dial(&mut self, now: Instant, link: LinkId, server: ServerId) -> Option<u16> {
        let is_at_observer_port = self.preferred_for.contains(&server);
        let attempt = Attempt {
            server,
            is_at_observer_port,
            dialling_since: Some(now),
        };
        self.unanswered.insert(link, attempt);
        self.number.filter(|_| is_at_observer_port)
    }

    pub(crate) fn connected(&mut self, link: LinkId) {
        if let Some(attempt) = self.unanswered.get_mut(&link) {
            attempt.dialling_since = None;
        }
    }

    pub(crate) fn answered(&mut self, link: LinkId) {
        if let Some(attempt) = self.unanswered.remove(&link) {
            self.has_answered |= attempt.is_at_observer_port;
        }
    }

    /// The dial failed, or the other side closed the link. Servers close links at each change of their role, so a closed
    /// link is no reason to change the port. The exception is a `number` at which no server has ever answered: where
    /// servers share a machine, it leads to the wrong server.
    pub(crate) fn lost(&mut self, link: LinkId) {
        let is_doubtful = !self.has_answered;
        self.end(link, |attempt| {
            attempt.dialling_since.is_some() || (attempt.is_at_observer_port && is_doubtful)
        });
    }

    /// The replica needs the link no more.
    pub(crate) fn given_up(&mut self, now: Instant, link: LinkId) {
        let is_long = |since| now.since(since) >= SILENCE;
        self.end(link, |attempt| attempt.dialling_since.is_some_and(is_long));
    }

    fn end(&mut self, link: LinkId, has_failed: impl FnOnce(&Attempt) -> bool) {
        let Some(attempt) = self.unanswered.remove(&link).filter(has_failed) else {
            return;
        };
        if attempt.is_at_observer_port {
            self.preferred_for.remove(&attempt.server);
        } else {
            self.preferred_for.insert(attempt.server);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_that_has_answered_is_kept_when_a_link_to_it_is_closed() {
        let mut port = ObserverPort {
            number: Some(2889),
            ..ObserverPort::default()
        };
        let dial =
            |port: &mut ObserverPort, link| port.dial(Instant::ZERO, LinkId(link), ServerId(1));
        assert_eq!(dial(&mut port, 1), None);
        port.lost(LinkId(1));
        assert_eq!(dial(&mut port, 2), Some(2889));
        port.connected(LinkId(2));
        port.answered(LinkId(2));
        port.lost(LinkId(2));
        assert_eq!(dial(&mut port, 3), Some(2889));
        port.connected(LinkId(3));
        port.lost(LinkId(3));
        assert_eq!(dial(&mut port, 4), Some(2889));
    }
}
