//! The peer processes that a server has met. It holds the links of a new process until it has
//! called that peer back, and then closes those of the previous one. Source: ADR 0017.

use crate::observation::PeerLink;
use crate::quorum_model::{Servers, bit};
use sim_core::internal::{ConnNumber, Micros, SECOND, Side};
use sim_model::peer_frames::{PeerMessage, Reader};
use sim_script::members::id;
use std::collections::{BTreeMap, BTreeSet};

const CALLBACK_MAX: Micros = 4 * SECOND;

#[derive(Clone, Default)]
pub(super) struct Processes {
    conns: BTreeMap<ConnNumber, Conn>,
    /// The links on which this server calls back. A reply on any other is a rejection, and admits
    /// nobody.
    callbacks: BTreeSet<ConnNumber>,
    /// By peer: the process of its latest handshake.
    latest: BTreeMap<usize, Process>,
    /// By server id: the process that an impostor has claimed since. Its callback goes on after it
    /// has hung up.
    forged: BTreeMap<u64, u64>,
}

#[derive(Clone)]
enum Conn {
    Opening(Reader),
    Open { incarnation: Option<u64> },
}

#[derive(Clone, Copy)]
struct Process {
    incarnation: u64,
    held_until: Micros,
    has_answered: bool,
    was_rejected: bool,
}

impl Processes {
    /// The first message of a connection, if these bytes complete it.
    fn first_message(&mut self, conn: ConnNumber, bytes: &[u8]) -> Option<PeerMessage> {
        let state = self.conns.entry(conn).or_default();
        let Conn::Opening(reader) = state else {
            return None;
        };
        let first = reader.push(bytes).ok()?.into_iter().next()?;
        *state = Conn::Open { incarnation: None };
        Some(first)
    }

    pub(super) fn on_impostor_read(&mut self, conn: ConnNumber, bytes: &[u8]) {
        // One byte at a time, because a malformed frame may follow the handshake.
        let first = (bytes.chunks(1)).find_map(|byte| self.first_message(conn, byte));
        if let Some(PeerMessage::Handshake {
            sender,
            incarnation,
            ..
        }) = first
        {
            self.forged.insert(sender, incarnation);
        }
    }

    pub(super) fn on_read(&mut self, link: PeerLink, peer: usize, bytes: &[u8], now: Micros) {
        let Some(PeerMessage::Handshake {
            incarnation,
            is_callback: false,
            has_moved,
            ..
        }) = self.first_message(link.conn, bytes)
        else {
            return;
        };
        let open = Conn::Open {
            incarnation: Some(incarnation),
        };
        self.conns.insert(link.conn, open);
        self.forged.remove(&id(peer).0);
        let has_answered = link.side == Side::Dialler;
        // A server also calls peers to ask about their data. That admits no process, unless one is
        // held.
        if has_answered && !(self.callbacks.contains(&link.conn) && self.may_hold(peer, now)) {
            return;
        }
        let known = self
            .latest
            .get(&peer)
            .filter(|known| known.incarnation == incarnation);
        // A process is called back again after each rejection.
        if has_answered
            || known.is_none_or(|known| known.was_rejected || has_moved && !known.has_answered)
        {
            let held_until = now + CALLBACK_MAX;
            self.latest.insert(
                peer,
                Process {
                    incarnation,
                    held_until,
                    has_answered,
                    was_rejected: false,
                },
            );
        }
    }

    pub(super) fn on_send(&mut self, conn: ConnNumber, message: &PeerMessage) {
        if let PeerMessage::Handshake {
            is_callback: true, ..
        } = message
        {
            self.callbacks.insert(conn);
        }
    }

    pub(super) fn on_rejection(&mut self, peer: usize) {
        if let Some(process) = self.latest.get_mut(&peer) {
            process.was_rejected = true;
        }
    }

    pub(super) fn on_close(&mut self, conn: ConnNumber) {
        self.callbacks.remove(&conn);
        self.conns.remove(&conn);
    }

    pub(super) fn may_hold(&self, peer: usize, now: Micros) -> bool {
        self.latest
            .get(&peer)
            .is_some_and(|process| !process.has_answered && now <= process.held_until)
    }

    pub(super) fn peers(&self) -> Servers {
        self.latest.keys().fold(0, |set, peer| set | bit(*peer))
    }

    /// The peers that may be held even though they have answered. A reply that shows a conflict of
    /// histories admits nobody, and the callback then runs to its end.
    pub(super) fn called_peers(&self, now: Micros, tick: Micros) -> Servers {
        let unused = CALLBACK_MAX - tick.clamp(SECOND, CALLBACK_MAX);
        let is_called =
            |it: &Process| now + if it.has_answered { unused } else { 0 } <= it.held_until;
        let called = self.latest.iter().filter(|(_, it)| is_called(it));
        called.fold(0, |set, (peer, _)| set | bit(*peer))
    }

    /// Whether another process of `peer` has appeared since this connection's handshake.
    pub(super) fn is_superseded(&self, conn: ConnNumber, peer: usize) -> bool {
        let Some(Conn::Open {
            incarnation: Some(own),
        }) = self.conns.get(&conn)
        else {
            return false;
        };
        let latest = self.latest.get(&peer).map(|latest| &latest.incarnation);
        let mut later = latest.into_iter().chain(self.forged.get(&id(peer).0));
        later.any(|incarnation| incarnation != own)
    }
}

impl Default for Conn {
    fn default() -> Conn {
        Conn::Opening(Reader::default())
    }
}
