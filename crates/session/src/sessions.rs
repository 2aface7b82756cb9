//! The replicated table of sessions.

use alloc::collections::BTreeMap;
use zk_types::SessionId;

/// Open sessions with their timeouts. Equal on all servers at the same zxid, and part of each
/// snapshot.
///
/// A server's table may be behind. A session that is missing from it may have just been opened, so
/// catch up with the leader before telling a client that its session has expired.
///
/// Source: `zab/leases.md` §15.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Sessions {
    timeouts_ms: BTreeMap<SessionId, i32>,
}

impl Sessions {
    /// An empty table.
    pub fn new() -> Self {
        Sessions::default()
    }

    /// Builds a table from the output of [`Sessions::iter`], with timeouts in milliseconds. For a
    /// repeated id, the last timeout wins.
    pub fn from_entries(entries: impl IntoIterator<Item = (SessionId, i32)>) -> Self {
        Sessions {
            timeouts_ms: entries.into_iter().collect(),
        }
    }

    /// Opens a session with a timeout in milliseconds, and returns whether the id was new. A known
    /// session only gets the new timeout, so a log can be replayed over a snapshot.
    pub fn open(&mut self, id: SessionId, timeout_ms: i32) -> bool {
        self.timeouts_ms.insert(id, timeout_ms).is_none()
    }

    /// Closes a session and returns whether it was open.
    pub fn close(&mut self, id: SessionId) -> bool {
        self.timeouts_ms.remove(&id).is_some()
    }

    /// Whether the session is open.
    pub fn contains(&self, id: SessionId) -> bool {
        self.timeouts_ms.contains_key(&id)
    }

    /// The timeout with which the session was opened, in milliseconds.
    pub fn timeout_ms(&self, id: SessionId) -> Option<i32> {
        self.timeouts_ms.get(&id).copied()
    }

    /// Every session with its timeout in milliseconds, ascending by id read as a signed number.
    pub fn iter(&self) -> impl Iterator<Item = (SessionId, i32)> + '_ {
        self.timeouts_ms
            .iter()
            .map(|(&id, &timeout_ms)| (id, timeout_ms))
    }

    /// Number of open sessions.
    pub fn len(&self) -> usize {
        self.timeouts_ms.len()
    }

    /// Whether no session is open.
    pub fn is_empty(&self) -> bool {
        self.timeouts_ms.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::vec::Vec;

    #[test]
    fn a_table_rebuilt_from_its_entries_is_the_same() {
        let mut sessions = Sessions::new();
        for id in [7, -3, i64::MIN, i64::MAX, 0x0100_0000_0000_0000] {
            assert!(sessions.open(SessionId(id), 4_000));
        }
        assert!(sessions.close(SessionId(7)));
        let entries: Vec<_> = sessions.iter().collect();
        assert!(entries.is_sorted());
        assert_eq!(Sessions::from_entries(entries), sessions);
    }

    #[test]
    fn replaying_the_same_transactions_changes_nothing() {
        let mut sessions = Sessions::new();
        assert!(sessions.open(SessionId(1), 4_000));
        assert!(!sessions.open(SessionId(1), 4_000));
        assert!(sessions.iter().eq([(SessionId(1), 4_000)]));
        assert!(sessions.close(SessionId(1)));
        assert!(!sessions.close(SessionId(1)));
        assert!(!sessions.contains(SessionId(1)));
        assert!(sessions.is_empty());
    }
}
