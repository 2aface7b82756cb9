//! Which route to a peer to try. A member can have several addresses, and an observer can use
//! `observerMasterPort` where a firewall closes the quorum port. A server stays with a route until
//! it fails, then takes the next.

use crate::addresses::DialAddress;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::vec::Vec;
use core::net::IpAddr;
use core::time::Duration;
use zab_core::LinkId;
use zab_links::PeerPort;
use zk_types::{Instant, MemberAddress, PeerRole, ServerId, mutant};

/// A route counts as blocked once dials have waited this long without an answer. Most firewalls
/// drop packets silently, and the protocol abandons a dial before the system reports a timeout.
const SILENCE: Duration = Duration::from_secs(1);

/// One way to reach a peer.
pub(super) struct Route {
    address: DialAddress,
    is_observer_port: bool,
}

/// The history of connection attempts, which decides the next route.
#[derive(Clone, Default)]
pub(crate) struct Dials {
    observer_port: Option<u16>,
    has_observer_port_answered: bool,
    /// The index of the route to try next, where it is not the first.
    next: BTreeMap<(ServerId, PeerPort), usize>,
    /// How long abandoned dials have waited in vain on the current route.
    silence: BTreeMap<(ServerId, PeerPort), Duration>,
    /// Dialled links, until their first byte arrives.
    unanswered: BTreeMap<LinkId, Attempt>,
    /// Where accepted links come from.
    origins: BTreeMap<LinkId, IpAddr>,
    /// Where each server's last election link came from, once that server has closed it.
    last_seen: BTreeMap<ServerId, IpAddr>,
}

#[derive(Clone, Copy)]
struct Attempt {
    target: (ServerId, PeerPort),
    route: usize,
    routes: usize,
    is_observer_port: bool,
    /// `None` once the link is connected.
    dialling_since: Option<Instant>,
}

impl Dials {
    pub(super) fn new(observer_port: Option<u16>) -> Dials {
        Dials {
            observer_port,
            ..Dials::default()
        }
    }

    pub(crate) fn set_observer_port(&mut self, port: Option<u16>) {
        self.observer_port = port;
        // A dial that has already begun must be able to fail over to the new routes.
        for attempt in self.unanswered.values_mut() {
            attempt.routes = usize::MAX;
        }
    }

    pub(super) fn routes(
        &self,
        addresses: &[MemberAddress],
        port: PeerPort,
        role: PeerRole,
    ) -> Vec<Route> {
        let route = |address: &MemberAddress, number, is_observer_port| Route {
            address: DialAddress::new(address.host.clone(), number),
            is_observer_port,
        };
        let usual = addresses.iter().map(|address| match port {
            PeerPort::Election => route(address, address.election_port, false),
            PeerPort::Quorum => route(address, address.quorum_port, false),
        });
        let observer_port = self
            .observer_port
            .filter(|_| role == PeerRole::Observer && port == PeerPort::Quorum);
        let for_observers = addresses
            .iter()
            .filter_map(|address| Some(route(address, observer_port?, true)));
        usual.chain(for_observers).collect()
    }

    /// Whether `dialled` is one of the routes to `addresses`, without a fallback.
    pub(super) fn is_route(
        &self,
        dialled: &DialAddress,
        addresses: &[MemberAddress],
        port: PeerPort,
    ) -> bool {
        let routes = self.routes(addresses, port, PeerRole::Observer);
        routes.iter().any(|route| route.address == *dialled)
    }

    pub(super) fn choose(
        &mut self,
        now: Instant,
        link: LinkId,
        target: (ServerId, PeerPort),
        mut routes: Vec<Route>,
    ) -> DialAddress {
        if routes.is_empty() {
            // RFC 6761 reserves this domain, so the dial fails like any other.
            return DialAddress::new(format!("server-{}.invalid", target.0), 1);
        }
        let route = self.next.get(&target).map_or(0, |next| next % routes.len());
        let attempt = Attempt {
            target,
            route,
            routes: routes.len(),
            is_observer_port: routes[route].is_observer_port,
            dialling_since: Some(now),
        };
        self.unanswered.insert(link, attempt);
        routes.swap_remove(route).address
    }

    pub(super) fn origin(&self, link: LinkId) -> Option<IpAddr> {
        self.origins.get(&link).copied()
    }

    pub(super) fn last_seen(&self, server: ServerId) -> Option<IpAddr> {
        self.last_seen.get(&server).copied()
    }

    pub(super) fn remember_origin(&mut self, link: LinkId, server: ServerId) {
        self.last_seen
            .extend(self.origin(link).map(|ip| (server, ip)));
    }

    pub(crate) fn on_accepted(&mut self, link: LinkId, ip: Option<IpAddr>) {
        self.origins.extend(ip.map(|ip| (link, ip)));
    }

    pub(crate) fn on_connected(&mut self, link: LinkId) {
        if let Some(attempt) = self.unanswered.get_mut(&link) {
            attempt.dialling_since = None;
            self.silence.remove(&attempt.target);
        }
    }

    #[inline]
    pub(crate) fn on_bytes(&mut self, link: LinkId) {
        if let Some(attempt) = self.unanswered.remove(&link) {
            self.has_observer_port_answered |= attempt.is_observer_port;
        }
    }

    /// The dial failed, or the peer closed the link. Servers close links whenever their role
    /// changes, so that is no reason to change the route. The exception is an observer port that
    /// has never answered: where servers share a machine, it reaches the wrong one.
    pub(crate) fn on_lost(&mut self, link: LinkId) {
        let is_untried = !self.has_observer_port_answered;
        self.end(link, |attempt| {
            attempt.dialling_since.is_some() || (attempt.is_observer_port && is_untried)
        });
    }

    /// The current route leads to a server that refuses this one. So may the address at which `to`
    /// was seen, on the link `from` or earlier: a proxy there answers sooner than a distant peer.
    pub(crate) fn on_refused(&mut self, to: ServerId, port: PeerPort, from: Option<LinkId>) {
        *self.next.entry((to, port)).or_default() += 1;
        self.last_seen.remove(&to);
        if let Some(link) = from {
            self.origins.remove(&link);
        }
    }

    /// This server closed the link.
    #[cold]
    pub(crate) fn on_abandoned(&mut self, now: Instant, link: LinkId) {
        let attempt = self.unanswered.get(&link);
        let waited =
            attempt.and_then(|attempt| Some((attempt.target, now.since(attempt.dialling_since?))));
        let is_blocked = waited.is_some_and(|(target, waited)| {
            let silence = self.silence.entry(target).or_default();
            *silence += waited;
            *silence >= SILENCE
        });
        self.end(link, |_| is_blocked);
    }

    fn end(&mut self, link: LinkId, has_failed: impl FnOnce(&Attempt) -> bool) {
        self.origins.remove(&link);
        if let Some(attempt) = self.unanswered.remove(&link).filter(has_failed) {
            // A hint can add a first route for just one dial, which an index past the end would
            // skip.
            let next = (attempt.route + 1) % attempt.routes;
            mutant!("failed-route-dialled-again", next = attempt.route);
            self.next.insert(attempt.target, next);
            self.silence.remove(&attempt.target);
        }
    }
}
