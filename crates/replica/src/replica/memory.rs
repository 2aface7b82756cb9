//! Computes the limit on the data size, which is the smallest among the voters, and warns about memory pressure.

use super::Replica;
use super::pool::Pool;
use crate::budget::{MemoryBudget, data_bytes};
use crate::notice::{MemoryPressure, Notice};
use alloc::vec::Vec;
use core::time::Duration;
use server_metrics::MemoryShown;
use zk_types::{Instant, ServerId, mutant};

/// The percentages of the limit at which the warning begins and ends.
const HIGH_PERCENT: u64 = 80;
const NORMAL_PERCENT: u64 = 70;

/// How often refused writes are reported.
const REPORT_INTERVAL: Duration = Duration::from_secs(60);

/// The known memory limits, and the warnings reported so far.
#[derive(Clone)]
pub(super) struct Memory {
    pub(super) budget: MemoryBudget,
    /// The data limits that other members stated last. They outlast links and elections: a voter that is down must be
    /// able to load the data when it returns.
    peer_limits: Vec<(ServerId, u64)>,
    pub(super) is_high: bool,
    pub(super) pool: Pool,
    /// The last count of refused writes, and when more may be reported.
    refusals: u64,
    next_report: Instant,
}

impl Memory {
    pub(super) fn new(budget: MemoryBudget) -> Memory {
        Memory {
            budget,
            peer_limits: Vec::new(),
            is_high: false,
            pool: Pool::new(budget.pool(0, 0)),
            refusals: 0,
            next_report: Instant::ZERO,
        }
    }

    pub(super) fn on_peer_limit(&mut self, server: ServerId, limit: Option<u64>) {
        self.peer_limits.retain(|(other, _)| *other != server);
        self.peer_limits.extend(limit.map(|limit| (server, limit)));
    }
}

impl Replica {
    /// The smallest data limit of this server and the voters, and whose it is.
    pub(super) fn data_limit(&self) -> Option<(u64, ServerId)> {
        let own = self.memory.budget.data();
        let mut smallest = own.map(|limit| (limit, self.config.me));
        for &(server, limit) in &self.memory.peer_limits {
            if smallest.is_none_or(|smallest| (limit, server) < smallest)
                && mutant!(
                    "leader-ignores-smaller-voter",
                    self.zab.quorum().voters().contains(server),
                    false
                )
            {
                smallest = Some((limit, server));
            }
        }
        smallest
    }

    pub(super) fn data_bytes(&self) -> u64 {
        data_bytes(self.state.tree(), self.state.sessions())
    }

    /// The memory limit and its use. Not a stable API.
    #[doc(hidden)]
    pub fn show_memory(&self) -> MemoryShown {
        MemoryShown {
            limit: self.memory.budget.limit(),
            data: self.data_bytes(),
            data_limit: self.data_limit().map(|(limit, _)| limit),
            watches: self.state.watches().memory_bytes(),
        }
    }

    /// Reports changes in memory pressure since the last batch.
    pub(super) fn report_memory(&mut self) {
        let (limit, server) = self.data_limit().unwrap_or((u64::MAX, self.config.me));
        let used = self.data_bytes();
        let percent = if self.memory.is_high {
            NORMAL_PERCENT
        } else {
            HIGH_PERCENT
        };
        let is_high = used * 100 >= limit.saturating_mul(percent);
        if is_high != self.memory.is_high {
            self.memory.is_high = is_high;
            let high = MemoryPressure::High {
                used,
                limit,
                server,
            };
            self.notify(Notice::Memory(if is_high {
                high
            } else {
                MemoryPressure::Normal
            }));
        }
        let refusals = self.leader.show().counts.memory_refusals;
        if refusals > core::mem::replace(&mut self.memory.refusals, refusals)
            && self.memory.next_report <= self.now
        {
            self.memory.next_report = self.now + REPORT_INTERVAL;
            self.notify(Notice::Memory(MemoryPressure::WritesRefused { server }));
        }
    }
}
