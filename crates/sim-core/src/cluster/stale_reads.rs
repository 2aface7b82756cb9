//! Reads a node's own copy of the state, and checks what it may show.

use super::oracle::Check;
use super::{Checkable, Cluster};
use zab_node::Zxid;
use zk_types::Standing;

impl<M: Checkable> Cluster<M> {
    /// A node's own copy of the state and its zxid, as `zab-tokio`'s `read_stale` gives them. It
    /// needs no leader, and no time passes.
    ///
    /// Returns `None` if the node is down, paused or not upgraded, or while it has no state to
    /// show; see [`zab_node::Node::stale_state`].
    pub fn read_stale(&mut self, node: usize) -> Option<(&M, Zxid)> {
        self.check_node(node);
        let running = self.hosts[node].get();
        let running = running.filter(|_| self.environment.is_active(node));
        let Some((count, zxid)) = running.and_then(|it| it.stale_position()) else {
            self.record(format!("a stale read at node {node} gets no state"));
            return None;
        };
        self.record(format!(
            "a stale read at node {node} sees the state after {count} commands"
        ));
        let check = self.check_stale_position(node);
        self.require(check);
        let state = self.hosts[node].node.as_ref()?.stale_state()?;
        self.require(self.oracle.check_earlier_state(node, state, count));
        Some((state, zxid))
    }

    pub(super) fn on_files_lost(&mut self, node: usize) {
        self.hosts[node].missing = self.oracle.history.len();
    }

    /// A node that restarts as a member, with all that it had lost in its log, has caught up. It may
    /// have stopped before it applied that, and a restart may take any node's state back.
    pub(super) fn note_recovered_log(&mut self, node: usize) {
        let host = &mut self.hosts[node];
        let last_lost = self.oracle.history[..host.missing].last();
        if let (Some(running), Some(lost)) = (host.get(), last_lost)
            && running.summary().standing == Standing::Member
            && running.summary().last >= lost.context.zxid
        {
            host.missing = 0;
        }
    }

    /// Checks what a stale read would show now. This runs after every batch, because a test's own
    /// reads would miss a state that is wrong only for a moment.
    pub(super) fn check_stale_position(&mut self, node: usize) -> Check {
        let host = &mut self.hosts[node];
        let Some(running) = host.get() else {
            return Ok(());
        };
        let (applied, position) = (running.count(), running.stale_position());
        if applied >= host.missing {
            host.missing = 0;
        }
        match position {
            None => Ok(()),
            Some((count, _)) if count < host.missing => Err(format!(
                "stale read: node {node} lost its files after {} commands, and shows the state after {count}",
                host.missing
            )),
            Some((count, zxid)) => self.oracle.check_position(node, count, zxid),
        }
    }
}
