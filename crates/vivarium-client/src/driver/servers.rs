//! One session's copy of the server list (the [`Roster`]), which it shares with the sessions that
//! replace it.

use crate::Tls;
use client_core::{Roster, Transport};
use tokio::sync::watch;
use zk_types::Membership;

/// The roster as the session's state machine last saw it.
pub(super) struct Servers {
    roster: Roster,
    shared: watch::Sender<Roster>,
    changes: watch::Receiver<Roster>,
}

impl Servers {
    pub(super) fn new(shared: watch::Sender<Roster>) -> Servers {
        let mut changes = shared.subscribe();
        let roster = changes.borrow_and_update().clone();
        Servers {
            roster,
            shared,
            changes,
        }
    }

    pub(super) fn roster(&self) -> &Roster {
        &self.roster
    }

    pub(super) fn has(&self, server: usize) -> bool {
        self.roster.servers().any(|listed| listed == server)
    }

    pub(super) fn name(&self, server: usize) -> &str {
        self.roster.name(server)
    }

    /// Passes the members to every session of this client.
    pub(super) fn follow(&self, members: &Membership, tls: Option<&Tls>) {
        let transport = tls.map_or(Transport::Plain, |_| Transport::Tls);
        let follow = |roster: &mut Roster| roster.follow(members, transport);
        self.shared.send_if_modified(follow);
    }

    /// Waits for a change, and copies it. Cancel safe.
    pub(super) async fn changed(&mut self) {
        self.changes.changed().await.expect(SENDER_KEPT);
        self.copy();
    }

    /// Copies the shared list if it has changed, and returns whether it had.
    pub(super) fn refresh(&mut self) -> bool {
        let has_changed = self.changes.has_changed().expect(SENDER_KEPT);
        if has_changed {
            self.copy();
        }
        has_changed
    }

    fn copy(&mut self) {
        self.roster.clone_from(&self.changes.borrow_and_update());
    }
}

const SENDER_KEPT: &str = "a sender is kept beside the receiver";
