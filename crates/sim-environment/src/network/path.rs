//! The path from a machine to a port of another machine, with its partitions and delays.

use super::types::Node;
use crate::clock::Micros;
use serde::{Deserialize, Serialize};

/// What happens to connection attempts.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize,
)]
#[serde(rename_all = "kebab-case")]
pub enum Dials {
    /// They get through.
    #[default]
    #[serde(rename = "heard")]
    Accepted,
    /// They are refused at once, although a process listens.
    Refused,
    /// They are dropped.
    Ignored,
}

/// What a host name resolves to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum Resolution {
    /// The intended machine.
    #[default]
    Correct,
    /// Nothing: it cannot be resolved.
    Unknown,
    /// Another machine.
    To(Node),
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Path {
    /// The number of partitions that block it.
    pub(super) blocked: u32,
    /// Extra latency.
    pub(super) clog: Micros,
    /// Bytes per second, or 0 for no limit.
    pub(super) rate: u64,
    /// When the last bytes that were sent have left.
    free_at: Micros,
    pub(super) dials: Dials,
    /// How often it was dialled.
    pub(super) dialled: u32,
}

impl Path {
    /// The time when bytes sent now have left; with a limited rate, bytes leave one after the
    /// other.
    pub(super) fn leave(&mut self, now: Micros, bytes: usize) -> Micros {
        if self.rate == 0 {
            return now;
        }
        let bytes = u64::try_from(bytes).expect("a length");
        self.free_at = self.free_at.max(now) + (bytes * 1_000_000).div_ceil(self.rate);
        self.free_at
    }

    /// Forgets the bytes that wait to leave.
    pub(super) fn release(&mut self) {
        self.free_at = 0;
    }

    /// The most bytes that arrive at once. Under a limit, a long message trickles in.
    pub(super) fn packet_bytes(&self) -> usize {
        match self.rate {
            0 => usize::MAX,
            rate => usize::try_from(rate / 20).map_or(usize::MAX, |bytes| bytes.max(1_460)),
        }
    }

    /// Sets the bandwidth limit. Bytes in flight are not affected.
    pub(super) fn cap(&mut self, rate: u64) {
        self.rate = rate;
        self.free_at = 0;
    }
}
