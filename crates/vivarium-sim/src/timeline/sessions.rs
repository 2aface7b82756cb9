//! The ends of sessions, which no message shows while a client is cut off.

use super::{Row, Timeline};
use replica::Replica;
use sim_core::internal::Micros;
use std::collections::BTreeMap;
use std::mem;
use zk_types::{SessionId, Zxid};

#[derive(Default)]
pub(super) struct Sessions {
    /// The last transaction that any server has applied, and the sessions after it.
    applied: Zxid,
    open: Vec<SessionId>,
    /// The client of each session, until it asks to close it.
    pub(super) owners: BTreeMap<SessionId, usize>,
}

impl Timeline {
    /// Notes the sessions whose end this server is the first to apply.
    pub(crate) fn observe_server(&mut self, now: Micros, replica: &Replica) {
        if replica.applied() <= self.sessions.applied || !replica.is_serving() {
            return;
        }
        self.sessions.applied = replica.applied();
        let open = replica.sessions().iter().map(|(id, _)| id).collect();
        for id in mem::replace(&mut self.sessions.open, open) {
            if !replica.sessions().contains(id)
                && let Some(client) = self.sessions.owners.remove(&id)
            {
                let text = format!("its session {id} expires, with any ephemeral znodes");
                self.push(now, Row::SessionEnd(client, text));
            }
        }
    }

    pub(crate) fn client_gave_up(&mut self, now: Micros, client: usize, id: SessionId) {
        let text = format!("gives up its session {id}, without a connection");
        self.push(now, Row::SessionEnd(client, text));
    }
}
