//! The path from a machine to a port of another machine, with its partitions and delays.

use super::terms::Node;
use crate::clock::Micros;
use serde::{Deserialize, Serialize};

/// What becomes of dials.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize,
)]
#[serde(rename_all = "kebab-case")]
pub enum Dials {
    /// They get through.
    #[default]
    Heard,
    /// Dials are refused at once, though a process listens.
    Refused,
    /// Nobody says anything.
    Ignored,
}

/// What a name leads to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum Name {
    /// The machine that is meant.
    #[default]
    Right,
    /// Nothing: it cannot be resolved.
    Unknown,
    /// Another machine.
    Of(Node),
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Path {
    /// How many partitions lie on it.
    pub(super) blocked: u32,
    /// What everything takes longer.
    pub(super) clog: Micros,
    /// Bytes in a second, 0 for no limit.
    pub(super) rate: u64,
    /// When the last bytes that were sent have left.
    free_at: Micros,
    pub(super) dials: Dials,
    /// How often it was dialled.
    pub(super) dialled: u32,
}

impl Path {
    /// The time when bytes sent now have left; with a limited rate, bytes leave one after the other.
    pub(super) fn leave(&mut self, now: Micros, bytes: usize) -> Micros {
        if self.rate == 0 {
            return now;
        }
        let bytes = u64::try_from(bytes).expect("a length");
        self.free_at = self.free_at.max(now) + (bytes * 1_000_000).div_ceil(self.rate);
        self.free_at
    }

    /// Sets the limit; what has been sent leaves no sooner for it.
    pub(super) fn cap(&mut self, rate: u64) {
        self.rate = rate;
        self.free_at = 0;
    }
}
