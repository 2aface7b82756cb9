//! What the simulator's profile `nodes` needs beyond a user's test. It has no stable API.

use super::oracle::Entry;
use super::pauses::{Call, Pause};
use super::{Checkable, Cluster};
use std::time::Duration;

#[doc(hidden)]
impl<M: Checkable> Cluster<M> {
    /// The commands that any node has applied, in their order.
    pub fn committed(&self) -> &[Entry<M>] {
        &self.oracle.history
    }

    /// A running node's state, even if the node would not show it.
    pub fn peek(&self, node: usize) -> Option<&M> {
        self.hosts[node].node.as_ref()?.state()
    }

    /// Lets the nodes report that their states differ.
    pub fn tolerate_differences(&mut self) {
        self.tolerates_differences = true;
    }

    /// As [`super::ClusterBuilder::apply_time`], for one node.
    pub fn set_apply_time(&mut self, node: usize, time: Duration) {
        self.hosts[node].apply_time = super::settings::micros(time);
    }

    /// As [`super::ClusterBuilder::digest_time`], for one node, whose other calls take no time.
    pub fn set_digest_time(&mut self, node: usize, time: Duration) {
        let mut times = [0; 3];
        times[Call::Digest as usize] = super::settings::micros(time);
        self.hosts[node].pause = Pause::new(times);
    }

    /// Kills all nodes, and lengthens the timeouts with which they will start.
    pub fn raise_timeouts(&mut self, extra: Duration) {
        for node in 0..self.hosts.len() {
            self.strike(crate::Fault::Crash(node));
            let settings = &mut self.hosts[node].settings;
            settings.peer_timeout += extra;
            settings.catch_up_timeout += extra;
        }
    }

    /// Whether an old node has stopped at a new command; see `ClusterBuilder::deploying_over`.
    pub fn needs_upgrade(&self, node: usize) -> bool {
        self.hosts[node].needs_upgrade
    }

    /// Whether a node runs, and is contradicted.
    pub fn is_contradicted(&self, node: usize) -> bool {
        self.hosts[node]
            .get()
            .is_some_and(|it| it.is_contradicted())
    }

    /// As `zab_driver::Builder::change_capacity`, for the drivers that start from now on.
    pub fn set_change_capacity(&mut self, changes: usize) {
        self.feed_limits.changes = changes;
    }

    /// Ends all faults, and runs until all nodes serve and every request has an outcome.
    pub fn recover(&mut self) {
        self.heal();
        self.run_until(self.environment.now() + self.recovery_max, Self::is_healthy);
    }
}
