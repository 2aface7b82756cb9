//! Steps the nodes' wall clocks.

use super::oracle::Check;
use super::report::Shown;
use super::{Checkable, Cluster};
use sim_environment::Environment;
use std::time::Duration;
use zab_node::Input;

impl<M: Checkable> Cluster<M> {
    /// Steps the wall clock of every node forward, and the [`zab_node::Context::time`] and
    /// [`zab_node::Context::elapsed`] of later commands. No simulated time passes and no timeout
    /// fires, so a step of any size is free.
    pub fn advance_clock(&mut self, by: Duration) {
        let millis = i64::try_from(by.as_millis()).expect("the step is too long");
        self.record_as(
            Shown::Always,
            format!("** all wall clocks step by {millis:+} ms"),
        );
        self.oracle.advanced += by;
        let last = self.oracle.history.last().map(|it| it.context.elapsed);
        self.elapsed_min = self.elapsed_min.max(last.unwrap_or_default()) + by;
        for node in 0..self.hosts.len() {
            self.hosts[node].skipped += by;
            self.shift_clock(node, millis);
        }
    }

    /// Steps the wall clock of one node by this many milliseconds, or back if they are negative.
    /// Commands get their time from the leader, but never an earlier one than the last command's.
    /// Unlike [`crate::Fault::StepClock`], the step outlasts [`crate::Fault::Heal`].
    pub fn step_clock(&mut self, node: usize, millis: i64) {
        self.check_node(node);
        let event = format!("** the wall clock of node {node} steps by {millis:+} ms");
        self.record_as(Shown::Always, event);
        self.shift_clock(node, millis);
    }

    fn shift_clock(&mut self, node: usize, millis: i64) {
        let host = &mut self.hosts[node];
        host.skew_ms = host.skew_ms.saturating_add(millis);
        host.held.has_clock_stepped = true;
        self.deliver_held();
    }

    /// Changes the environment, and holds the new time for each node whose wall clock that steps.
    pub(super) fn noting_clock_steps<T>(
        &mut self,
        change: impl FnOnce(&mut Environment) -> T,
    ) -> T {
        let nodes = 0..self.hosts.len();
        let before: Vec<_> = nodes.map(|node| self.environment.wall(node)).collect();
        let result = change(&mut self.environment);
        for (node, before) in before.into_iter().enumerate() {
            self.hosts[node].held.has_clock_stepped |= self.environment.wall(node) != before;
        }
        result
    }

    /// A node's wall clock, since the Unix epoch.
    pub(super) fn wall_time(&self, node: usize) -> Duration {
        let wall = self.environment.wall(node).0;
        let millis = wall.saturating_add(self.hosts[node].skew_ms).max(0);
        Duration::from_millis(millis.unsigned_abs())
    }

    pub(super) fn pass_wall_clock(&mut self, node: usize) -> Check {
        let (by, elapsed_min) = (
            std::mem::take(&mut self.hosts[node].skipped),
            self.elapsed_min,
        );
        self.step(node, Input::SkipTime { by, elapsed_min })?;
        self.step(node, Input::WallClock(self.wall_time(node)))
    }
}
