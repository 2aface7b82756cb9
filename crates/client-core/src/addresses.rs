//! The addresses of each server, and how they have fared since the last connection.

use alloc::collections::BTreeMap;
use alloc::vec;
use alloc::vec::Vec;
use core::net::SocketAddr;

#[derive(Clone, Debug)]
pub(crate) struct Addresses {
    /// Never empty. The last address is the one that was dialled last, and the first is the next.
    of_server: BTreeMap<usize, Vec<Address>>,
    /// How many addresses the current attempt has dialled.
    dialled: usize,
}

#[derive(Clone, Copy, Debug, Default)]
struct Address {
    /// `None` stands for a server that has not been resolved.
    socket: Option<SocketAddr>,
    /// How the last attempt failed.
    failure: Option<Failure>,
    timeouts: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Failure {
    /// It was refused or closed.
    Rejected,
    /// It timed out, but a later attempt will get more time.
    CutShort,
    TimedOut,
}

impl Addresses {
    pub(crate) fn new(servers: usize) -> Self {
        let (of_server, dialled) = (BTreeMap::new(), 0);
        let mut addresses = Addresses { of_server, dialled };
        addresses.replace(0..servers);
        addresses
    }

    /// Replaces the servers, and keeps what is known of those that stay.
    pub(crate) fn replace(&mut self, servers: impl Iterator<Item = usize>) {
        let unresolved = || vec![Address::default()];
        let keep = |server| {
            let known = self.of_server.remove(&server);
            (server, known.unwrap_or_else(unresolved))
        };
        self.of_server = servers.map(keep).collect();
    }

    /// New addresses come first. The others keep their order, because a resolver may shuffle its
    /// answers, and could then begin with the same silent address each time.
    pub(crate) fn on_resolved(&mut self, server: usize, found: &[SocketAddr]) {
        let Some(known) = self.of_server.get_mut(&server) else {
            return;
        };
        for socket in found.iter().rev().copied().map(Some) {
            if known.iter().all(|it| it.socket != socket) {
                let new = Address::default();
                known.insert(0, Address { socket, ..new });
            }
        }
        known.retain(|it| it.socket.is_some_and(|socket| found.contains(&socket)));
        if known.is_empty() {
            known.push(Address::default());
        }
        self.dialled = 0;
    }

    /// Moves on to the next address that this attempt has not dialled.
    pub(crate) fn next(&mut self, server: usize) -> Option<SocketAddr> {
        if self.dialled > 0 {
            self.on_failure(server, Failure::Rejected);
        }
        let known = self.of_server.get_mut(&server)?;
        if self.dialled >= known.len() {
            return None;
        }
        self.dialled += 1;
        known.rotate_left(1);
        known.last()?.socket
    }

    pub(crate) fn on_failure(&mut self, server: usize, failure: Failure) {
        if let Some(address) = self.of_server.get_mut(&server).and_then(|it| it.last_mut()) {
            let timeouts = usize::from(failure != Failure::Rejected);
            address.timeouts = address.timeouts.saturating_add(timeouts);
            address.failure = Some(failure);
        }
    }

    pub(crate) fn on_success(&mut self) {
        for address in self.of_server.values_mut().flatten() {
            (address.failure, address.timeouts) = (None, 0);
        }
    }

    /// Whether the link may be slow: all addresses have failed, with as many timeouts as there are
    /// addresses. It need not be one each, or an address that refuses would keep the client from
    /// ever reaching a slow one.
    pub(crate) fn have_timed_out(&self) -> bool {
        let timeouts = self.all().map(|it| it.timeouts);
        self.all().all(|it| it.failure.is_some())
            && timeouts.fold(0, usize::saturating_add) >= self.all().count()
    }

    /// See `Client::attempts_left`. `current` is the server of the attempt in progress.
    pub(crate) fn attempts_left(&self, current: Option<usize>) -> usize {
        let is_open = |it: &&Address| matches!(it.failure, None | Some(Failure::CutShort));
        let current = current.and_then(|server| self.of_server.get(&server)?.last());
        match self.all().filter(is_open).count() {
            0 => 0,
            open => open + usize::from(current.is_some_and(|it| !is_open(&it))),
        }
    }

    fn all(&self) -> impl Iterator<Item = &Address> {
        self.of_server.values().flatten()
    }
}
