//! A server holds the links of a new peer process until it has called that peer back, and then
//! closes those of the previous one. Source: ADR 0017.
//!
//! The rules do not follow those steps. They share one excuse, which lasts while the server says
//! that a callback is open, and ends [`CALLBACK_MAX`] after its last handshake whatever it says.

use sim_environment::{ConnNumber, Micros, SECOND};
use sim_model::peer_frames::{PeerMessage, Reader};
use std::collections::BTreeMap;

pub(crate) const EXCUSE: &str = "because this server was calling a peer back";

const CALLBACK_MAX: Micros = 4 * SECOND;

#[derive(Clone, Default)]
pub(super) struct Callbacks {
    conns: BTreeMap<ConnNumber, Conn>,
    /// By server id: the incarnation in the latest handshake, which may be forged.
    latest: BTreeMap<u64, u64>,
    handshake_at: Micros,
    is_open: bool,
    /// Whether one was open at some point of this step.
    is_in_step: bool,
    /// The end of the last earlier step with one.
    open_at: Option<Micros>,
    /// A callback that is overdue after a pause ends only with the next complete step.
    completed_at: Micros,
}

#[derive(Clone)]
enum Conn {
    Opening(Reader),
    Open { sender: u64, incarnation: u64 },
}

impl Callbacks {
    pub(super) fn on_read(&mut self, conn: ConnNumber, bytes: &[u8], now: Micros) {
        let state = self.conns.entry(conn);
        let state = state.or_insert_with(|| Conn::Opening(Reader::default()));
        let Conn::Opening(reader) = state else {
            return;
        };
        // One byte at a time, because a malformed frame may follow the handshake.
        let first = (bytes.chunks(1)).find_map(|byte| reader.push(byte).ok()?.pop());
        let (sender, incarnation) = match first {
            None => return,
            Some(PeerMessage::Handshake {
                sender,
                incarnation,
                ..
            }) => {
                self.latest.insert(sender, incarnation);
                self.handshake_at = now;
                (sender, incarnation)
            }
            // A link that this server has dialled. No server has the id 0.
            Some(_) => (0, 0),
        };
        *state = Conn::Open {
            sender,
            incarnation,
        };
    }

    pub(super) fn on_close(&mut self, conn: ConnNumber) {
        self.conns.remove(&conn);
    }

    /// What the server says after an input.
    pub(super) fn set_open(&mut self, is_open: bool) {
        self.is_open = is_open && self.completed_at <= self.handshake_at + CALLBACK_MAX;
        self.is_in_step |= self.is_open;
    }

    pub(super) fn end_step(&mut self, now: Micros, is_complete: bool) {
        if std::mem::replace(&mut self.is_in_step, self.is_open) {
            self.open_at = Some(now);
        }
        if is_complete {
            self.completed_at = now;
        }
    }

    /// Whether a callback is open in this step.
    pub(super) fn is_in_step(&self) -> bool {
        self.is_in_step
    }

    /// Whether one has been open at any point since `time`.
    pub(super) fn was_open_since(&self, time: Micros) -> bool {
        self.is_in_step || self.open_at >= Some(time)
    }

    /// Whether a callback may just have replaced the process that dialled this connection. If that
    /// process has answered, its handshake is the latest again.
    pub(super) fn has_superseded(&self, conn: ConnNumber) -> bool {
        let Some(Conn::Open {
            sender,
            incarnation,
        }) = self.conns.get(&conn)
        else {
            return false;
        };
        self.is_in_step && self.latest.get(sender).is_some_and(|it| it != incarnation)
    }
}
