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
        self.hosts[node].lost_commands = Some(self.oracle.history.len());
    }

    /// Call this when a node has started. If it is a member, and its log has all that it once lost,
    /// it has caught up. Its state may still be older, as after any restart, and that is no fault.
    pub(super) fn note_recovered_log(&mut self, node: usize) {
        let host = &mut self.hosts[node];
        let last_lost = (host.lost_commands).and_then(|count| self.oracle.history[..count].last());
        if let (Some(running), Some(lost)) = (host.get(), last_lost)
            && running.summary().standing == Standing::Member
            && running.summary().last >= lost.logged_by
        {
            host.lost_commands = None;
        }
    }

    /// Call this when a node has started. It may not know that its commands are committed, and must not
    /// pass that off as an empty state.
    pub(super) fn check_recovered_state(&self, node: usize) -> Check {
        let (running, first) = (self.hosts[node].get(), self.oracle.history.first());
        let is_wrong = running.zip(first).is_some_and(|(running, first)| {
            running.summary().last >= first.context.zxid
                && matches!(running.stale_position(), Some((0, _)))
        });
        (!is_wrong).ok_or_else(|| {
            format!("stale read: node {node} has commands in its log, and shows an empty state")
        })
    }

    /// Notes that a node has applied again all that it had lost, if it has.
    pub(super) fn note_applied(&mut self, node: usize) {
        let host = &mut self.hosts[node];
        let applied = host.get().map(|running| running.count());
        host.lost_commands.take_if(|lost| applied >= Some(*lost));
    }

    /// Checks what a stale read would show now. This runs after every batch, because a test's own
    /// reads would miss a state that is wrong only for a moment.
    pub(super) fn check_stale_position(&mut self, node: usize) -> Check {
        let host = &self.hosts[node];
        let Some((count, zxid)) = host.get().and_then(|running| running.stale_position()) else {
            return Ok(());
        };
        match host.lost_commands {
            Some(lost) if count < lost => Err(format!(
                "stale read: node {node} lost its files after {lost} commands, and shows the state after {count}"
            )),
            _ => self.oracle.check_position(node, count, zxid),
        }
    }
}
