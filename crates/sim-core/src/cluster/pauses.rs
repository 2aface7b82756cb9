//! Charges simulated time for saving, hashing and restoring a state. A node's messages and writes
//! leave only after such a pause, as they do in a real shell.

use super::Cluster;
use super::oracle::{Check, Checkable};
use sim_environment::Micros;
use std::cell::Cell;
use zab_node::{Instant, Output};

/// A method of [`zab_node::Snapshot`].
#[derive(Clone, Copy)]
pub(super) enum Call {
    Save,
    Digest,
    Restore,
}

thread_local! {
    /// How often the running node has made each [`Call`]. A node makes and drops copies of its
    /// state within one step, so they cannot keep the counts.
    static CALLS: Cell<[u64; 3]> = const { Cell::new([0; 3]) };
}

impl Call {
    pub(super) fn count(self) {
        let mut calls = CALLS.get();
        calls[self as usize] += 1;
        CALLS.set(calls);
    }
}

#[derive(Default)]
pub(super) struct Pause {
    /// The time of each [`Call`].
    times: [Micros; 3],
    /// When the node is done with its calls.
    until: Micros,
    unsent: Vec<Output<usize>>,
}

impl Pause {
    pub(super) fn new(times: [Micros; 3]) -> Pause {
        Pause {
            times,
            ..Pause::default()
        }
    }

    /// Whether the calls take no time.
    pub(super) fn is_free(&self) -> bool {
        self.times == [0; 3]
    }

    /// Call this before a node starts.
    pub(super) fn reset(&mut self) {
        CALLS.take();
        *self = Pause::new(self.times);
    }

    /// Call this after each step.
    pub(super) fn add_calls(&mut self, now: Micros) {
        let calls = CALLS.take().into_iter().zip(self.times);
        self.until = self.until.max(now) + calls.map(|(count, time)| count * time).sum::<Micros>();
    }

    /// Returns the output, unless it is for the network or the disk, and has to wait.
    pub(super) fn pass(&mut self, now: Micros, output: Output<usize>) -> Option<Output<usize>> {
        let leaves_process = matches!(
            output,
            Output::Dial { .. } | Output::Send { .. } | Output::Close { .. } | Output::Disk(_)
        );
        if now < self.until && leaves_process {
            self.unsent.push(output);
            return None;
        }
        Some(output)
    }
}

impl<M: Checkable> Cluster<M> {
    /// The time of a node's next step. An input during a pause reaches the node at its end.
    pub(super) fn clock_of(&self, node: usize) -> Instant {
        let at = self.environment.now().max(self.hosts[node].pause.until);
        self.environment.instant_at(node, at)
    }

    /// Call this at the end of a batch.
    pub(super) fn sleep_through_pause(&mut self, node: usize) {
        let left = (self.hosts[node].pause.until).saturating_sub(self.environment.now());
        if left > 0 {
            self.environment.keep_busy(node, left);
            self.environment.wake(node);
        }
    }

    pub(super) fn send_after_pause(&mut self, node: usize) -> Check {
        if self.hosts[node].node.is_none() || self.environment.now() < self.hosts[node].pause.until
        {
            return Ok(());
        }
        let unsent = std::mem::take(&mut self.hosts[node].pause.unsent);
        (unsent.into_iter()).try_for_each(|output| self.on_output(node, output))
    }
}
