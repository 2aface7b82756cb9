//! Limits the CPU time of reads. A read that visits many znodes blocks the server, and its reply may be too short for the limit on unread bytes to
//! help.
//!
//! So reads share a budget per *turn*. Once it is spent, the connections that used it wait until the shell has polled the others.

use crate::api::ConnId;
use alloc::collections::BTreeSet;
use core::mem;

/// The znodes that reads may visit in one turn: about ten milliseconds of work.
const NODES_MAX: usize = 1 << 18;

/// The hard limit for one connection whose reads cannot be postponed, because a write follows them.
pub(super) const NODES_BEFORE_WRITES_MAX: usize = 1 << 24;

/// The cost of all reads in the current turn.
#[derive(Clone)]
pub(super) struct TurnCost {
    turn: u64,
    nodes: usize,
    postponed: BTreeSet<ConnId>,
}

/// The cost of a connection's reads in the last turn with reads.
#[derive(Clone, Copy, Default)]
pub(super) struct ReadCost {
    turn: u64,
    nodes: usize,
}

impl ReadCost {
    pub(super) fn exceeds_limit(self) -> bool {
        self.nodes > NODES_BEFORE_WRITES_MAX
    }
}

impl TurnCost {
    pub(super) fn new() -> Self {
        TurnCost {
            turn: 1,
            nodes: 0,
            postponed: BTreeSet::new(),
        }
    }

    pub(super) fn charge(&mut self, cost: &mut ReadCost, nodes: usize) {
        if cost.turn != self.turn {
            *cost = ReadCost {
                turn: self.turn,
                nodes: 0,
            };
        }
        cost.nodes += nodes;
        self.nodes += nodes;
    }

    /// Whether a connection has used up its share of this turn.
    pub(super) fn is_spent_by(&self, cost: ReadCost) -> bool {
        self.nodes >= NODES_MAX && cost.turn == self.turn
    }

    pub(super) fn postpone(&mut self, conn: ConnId) {
        self.postponed.insert(conn);
    }

    pub(super) fn is_postponed(&self, conn: ConnId) -> bool {
        self.postponed.contains(&conn)
    }

    pub(super) fn has_postponed(&self) -> bool {
        !self.postponed.is_empty()
    }

    /// Begins the next turn, and returns the connections that waited for it.
    pub(super) fn begin_turn(&mut self) -> BTreeSet<ConnId> {
        self.turn += 1;
        self.nodes = 0;
        mem::take(&mut self.postponed)
    }
}
