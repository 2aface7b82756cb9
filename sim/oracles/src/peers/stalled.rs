//! A leader whose own disk answers nothing gives way to one whose disk works.

use super::{Sending, name};
use crate::collections::SortedMap;
use crate::rule::Rule;
use crate::violation::Violation;
use sim_core::internal::Micros;

/// By leader: since when it leads on with such a disk.
#[derive(Clone, Debug, Default)]
pub(super) struct Stalled(SortedMap<usize, Micros>);

impl Stalled {
    /// A leader pings a learner. After a pause, the leader may send one ping before it checks its disk, and no
    /// second ping. Returns whether the disk is stalled at all.
    pub(super) fn is_noticed(&mut self, sending: &Sending<'_>) -> Result<bool, Violation> {
        let (tick, limit) = sending.patience;
        let stalled = (sending.stalled)();
        if stalled <= limit + limit / 20 + 2 * tick {
            self.0.remove(&sending.from);
            return Ok(stalled > tick);
        }
        let first = *self.0.entry(sending.from).or_insert(sending.time);
        if sending.time < first + tick / 2 + tick / 10 {
            return Ok(stalled > tick);
        }
        let seen = format!(
            "{} leads, and its disk has been busy with one write for {} ms",
            name(sending),
            stalled / 1_000
        );
        Err(Rule::StalledLeader.violated(seen).server(sending.from))
    }
}
