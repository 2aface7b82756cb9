//! Selects the logs to replay after a snapshot, and detects gaps in them.

use zk_types::Zxid;

/// The logs that may have transactions after `snapshot`. `logs` has the first zxid of each log,
/// sorted.
///
/// Source: `operations.md` §3.4.
pub fn logs_after(snapshot: Zxid, logs: &[Zxid]) -> &[Zxid] {
    let begun_before = logs.partition_point(|first| *first <= snapshot);
    &logs[begun_before.saturating_sub(1)..]
}

/// Checks that the transactions after a snapshot have no gaps.
#[derive(Clone, Copy, Debug)]
pub struct Order {
    last: Zxid,
}

/// Transactions are missing between two others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the transactions between {after} and {found} are missing")]
pub struct Gap {
    /// The last zxid before the gap.
    pub after: Zxid,
    /// The first zxid after the gap.
    pub found: Zxid,
}

impl Order {
    /// Starts after a snapshot.
    pub fn behind(snapshot: Zxid) -> Order {
        Order { last: snapshot }
    }

    /// The last transaction.
    pub fn last(self) -> Zxid {
        self.last
    }

    /// Whether all transactions up to `zxid` were seen. Always true for counter 0, which a new
    /// leader reports before its first transaction.
    pub fn reaches(self, zxid: Zxid) -> bool {
        self.last >= zxid || zxid.counter() == 0
    }

    /// Whether to apply this transaction. False if the snapshot covers it, or if it is a duplicate,
    /// which some releases logged when a follower rejoined.
    ///
    /// # Errors
    /// When the transactions before `zxid` are missing.
    pub fn admit(&mut self, zxid: Zxid) -> Result<bool, Gap> {
        if zxid <= self.last {
            return Ok(false);
        }
        let is_next = if zxid.epoch() == self.last.epoch() {
            zxid.0 == self.last.0 + 1
        } else {
            // The first transaction of an epoch has counter 1.
            zxid.counter() <= 1
        };
        if !is_next {
            return Err(Gap {
                after: self.last,
                found: zxid,
            });
        }
        self.last = zxid;
        Ok(true)
    }
}
