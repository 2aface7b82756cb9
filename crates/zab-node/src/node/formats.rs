//! Decides when a cluster switches to a later format. See `docs/formats/node.md`.
//!
//! Every release that can connect reads format 4. Release 0.1.12 stops at a record in format 5, so
//! a leader writes none while a member may still run that release.

use super::encoding::{FORMAT, TOKENS_FORMAT};
use super::log_clock::WARNING_INTERVAL;
use super::{Node, Notice, StateMachine};
use alloc::vec::Vec;
use zab_core::Role;
use zk_types::ServerId;

/// The first version of the peer protocol whose nodes read [`FORMAT`].
const PEER_VERSION: u16 = 11;

impl<M: StateMachine> Node<M> {
    /// The latest format in the committed log, unless that has no transaction.
    pub(super) fn logged_format(&self) -> Option<u8> {
        self.backlog.format.max(self.state.format)
    }

    /// The format in which this node submits commands. A leader of 0.1.12 keeps format 1 or 3 until
    /// it has seen every member, and meanwhile answers commands of a later format with `Busy`.
    pub(super) fn format(&self) -> u8 {
        self.logged_format().unwrap_or(FORMAT)
    }

    /// The format of this leader's next record. It never goes back.
    pub(super) fn choose_format(&mut self) -> u8 {
        if self.term.format < FORMAT {
            let is_read_by_all =
                self.logged_format() == Some(FORMAT) || self.servers_that_block().is_empty();
            self.term.format = if is_read_by_all {
                FORMAT
            } else {
                TOKENS_FORMAT
            };
        }
        self.term.format
    }

    /// Whether this leader should log a record without a command, to switch to a later format.
    pub(super) fn is_switch_due(&mut self) -> bool {
        let used = self.logged_format().map(|it| it.max(self.term.format));
        used.is_some_and(|used| used < FORMAT && used < self.choose_format())
    }

    /// The peers that may not read [`FORMAT`]. Only a leader is connected to all that run.
    ///
    /// Before the first transaction, an absent member is assumed to read it. Otherwise a new cluster
    /// would have unsafe leases from a fault before its first command until all members were back.
    fn servers_that_block(&self) -> Vec<ServerId> {
        let has_transactions = self.logged_format().is_some() || self.term.format > 0;
        let leads = matches!(self.role, Role::Leading { .. });
        self.links
            .servers_before(PEER_VERSION, leads && has_transactions)
    }

    /// Followers warn too, because their leader may be the node that runs 0.1.12.
    pub(super) fn report_blocked_switch(&mut self) {
        if self.logged_format() == Some(FORMAT) || self.leader().is_none() {
            return;
        }
        // The members need a moment to connect to a new leader.
        let soon = self.now + self.settings.peer_timeout;
        if self.now < *self.term.next_format_check.get_or_insert(soon) {
            return;
        }
        let servers = self.servers_that_block();
        self.term.next_format_check = Some(soon);
        if !servers.is_empty() {
            self.term.next_format_check = Some(self.now + WARNING_INTERVAL);
            self.notify(Notice::FormatSwitchBlocked { servers });
        }
    }
}
