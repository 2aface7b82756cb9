//! The size of the clients' memory pool, and each connection's part in a shortage. Source: ADR
//! 0022.
//!
//! Watches and identities are *retained*: unlike buffers, they do not drain while requests wait. So
//! they may take only half of the pool, and another quarter for the watches that clients bring from
//! other servers.

use crate::api::ConnId;
use crate::budget::MemoryBudget;
use alloc::collections::BTreeMap;
use zk_types::mutant;

/// What a client retained before memory became scarce counts for this fraction of its size.
/// Otherwise hundreds of small leaks would displace a cache that has not grown.
const ESTABLISHED_DIVISOR: usize = 8;

#[derive(Clone)]
pub(crate) struct Pool {
    bytes: usize,
    /// What each connection retained when the total reached a quarter of the pool.
    established: Option<BTreeMap<ConnId, usize>>,
}

impl Pool {
    pub(crate) fn new(budget: MemoryBudget) -> Pool {
        Pool {
            bytes: budget.pool(0, 0),
            established: None,
        }
    }

    /// Takes a new size. Scarcity ends a little below where it begins.
    pub(crate) fn resize(&mut self, bytes: usize, retained: usize) {
        self.bytes = bytes;
        if retained < bytes / 5 {
            self.established = None;
        }
    }

    pub(crate) fn capacity(&self) -> usize {
        self.bytes
    }

    /// Below this use, there can be no shortage.
    pub(crate) fn is_scarce(&self, used: usize) -> bool {
        used > self.bytes / 4
    }

    /// Notes what each connection retains, if memory has just become scarce.
    pub(crate) fn establish(
        &mut self,
        retained: usize,
        by_conn: impl Iterator<Item = (ConnId, usize)>,
    ) {
        if self.established.is_none() && self.is_scarce(retained) {
            self.established = Some(by_conn.collect());
        }
    }

    /// `restored` is the size of the watches that clients have brought from other servers.
    pub(crate) fn retains_too_much(&self, retained: usize, restored: usize) -> bool {
        mutant!(
            "pool-keeps-one-request-too-many",
            retained = retained.saturating_sub(self.bytes / 24)
        );
        retained > self.bytes / 2 + restored.min(self.bytes / 4)
    }

    /// A connection's part in a shortage. It was promised `granted` of its `buffered` bytes.
    pub(crate) fn blame(
        &self,
        conn: ConnId,
        retained: usize,
        buffered: usize,
        granted: usize,
    ) -> usize {
        let earlier = self.established.as_ref().and_then(|all| all.get(&conn));
        let excused = earlier.map_or(0, |earlier| retained.min(*earlier)) + granted;
        retained + buffered - excused + excused / ESTABLISHED_DIVISOR
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn growth_is_blamed_before_what_was_established() {
        let (cache, leak) = (ConnId(1), ConnId(2));
        let mut pool = Pool::new(MemoryBudget::new(None, 0));
        pool.resize(4_000, 0);
        pool.establish(1_000, [(cache, 1)].into_iter());
        pool.establish(1_601, [(cache, 1_600), (leak, 1)].into_iter());
        pool.establish(2_001, [(cache, 1_600), (leak, 401)].into_iter());
        assert!(pool.retains_too_much(2_001, 0));
        assert!(!pool.retains_too_much(3_000, 5_000));
        assert!(pool.retains_too_much(3_001, 5_000));
        assert_eq!(pool.blame(cache, 1_600, 0, 0), 200);
        assert_eq!(pool.blame(leak, 401, 100, 79), 431);
        pool.resize(4_000, 799);
        assert_eq!(pool.blame(cache, 700, 0, 0), 700);
    }
}
