//! The replicated table of sessions.

use crate::PasswordHash;
use alloc::collections::BTreeMap;
use alloc::collections::btree_map::Entry;
use zk_types::SessionId;

/// Open sessions with their timeouts and the hashes of their passwords. Equal on all servers at the
/// same zxid, and part of each snapshot.
///
/// A server's table may be behind. A session that is missing from it may have just been opened, so
/// catch up with the leader before telling a client that its session has expired.
///
/// Source: `zab/leases.md` §15.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Sessions {
    open: BTreeMap<SessionId, Session>,
    /// How many of them have a hash.
    hashed: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Session {
    timeout_ms: i32,
    password_hash: Option<PasswordHash>,
}

impl Session {
    fn new(timeout_ms: i32) -> Session {
        Session {
            timeout_ms,
            password_hash: None,
        }
    }
}

impl Sessions {
    /// An empty table.
    pub fn new() -> Self {
        Sessions::default()
    }

    /// Builds a table from the output of [`Sessions::iter`], with timeouts in milliseconds. For a
    /// repeated id, the last timeout wins. Add hashes with [`Sessions::open_with_hash`].
    pub fn from_entries(entries: impl IntoIterator<Item = (SessionId, i32)>) -> Self {
        let entries = entries.into_iter();
        Sessions {
            open: entries.map(|(id, ms)| (id, Session::new(ms))).collect(),
            hashed: 0,
        }
    }

    /// Opens a session with a timeout in milliseconds, and returns whether the id was new. A known
    /// session only gets the new timeout, so a log can be replayed over a snapshot.
    pub fn open(&mut self, id: SessionId, timeout_ms: i32) -> bool {
        match self.open.entry(id) {
            Entry::Vacant(entry) => {
                entry.insert(Session::new(timeout_ms));
                true
            }
            Entry::Occupied(entry) => {
                entry.into_mut().timeout_ms = timeout_ms;
                false
            }
        }
    }

    /// As [`Sessions::open`], for a session with a random password.
    pub fn open_with_hash(&mut self, id: SessionId, timeout_ms: i32, hash: PasswordHash) -> bool {
        let session = Session {
            timeout_ms,
            password_hash: Some(hash),
        };
        let before = self.open.insert(id, session);
        self.hashed += usize::from(before.is_none_or(|it| it.password_hash.is_none()));
        before.is_none()
    }

    /// The hash of the session's password, if it is open and has one.
    pub fn password_hash(&self, id: SessionId) -> Option<PasswordHash> {
        self.open.get(&id)?.password_hash
    }

    /// The hash of each session, in the order of [`Sessions::iter`].
    pub fn password_hashes(&self) -> impl Iterator<Item = Option<PasswordHash>> + '_ {
        self.open.values().map(|session| session.password_hash)
    }

    /// Number of open sessions that have a hash.
    pub fn hashed(&self) -> usize {
        self.hashed
    }

    /// Closes a session and returns whether it was open.
    pub fn close(&mut self, id: SessionId) -> bool {
        let closed = self.open.remove(&id);
        self.hashed -= usize::from(closed.is_some_and(|it| it.password_hash.is_some()));
        closed.is_some()
    }

    /// Whether the session is open.
    pub fn contains(&self, id: SessionId) -> bool {
        self.open.contains_key(&id)
    }

    /// The timeout with which the session was opened, in milliseconds.
    pub fn timeout_ms(&self, id: SessionId) -> Option<i32> {
        Some(self.open.get(&id)?.timeout_ms)
    }

    /// Every session with its timeout in milliseconds, ascending by id read as a signed number.
    pub fn iter(&self) -> impl Iterator<Item = (SessionId, i32)> + '_ {
        self.open
            .iter()
            .map(|(&id, session)| (id, session.timeout_ms))
    }

    /// Number of open sessions.
    pub fn len(&self) -> usize {
        self.open.len()
    }

    /// Whether no session is open.
    pub fn is_empty(&self) -> bool {
        self.open.is_empty()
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
    fn a_hash_lasts_as_long_as_its_session() {
        let (id, hash) = (SessionId(1), PasswordHash::of(&[1; 16]));
        let mut sessions = Sessions::from_entries([(SessionId(2), 4_000)]);
        sessions.open(id, 4_000);
        assert_eq!((sessions.password_hash(id), sessions.hashed()), (None, 0));
        for _ in 0..2 {
            assert!(!sessions.open_with_hash(id, 4_000, hash));
            sessions.open(id, 4_000);
            assert!(sessions.password_hashes().eq([Some(hash), None]));
            assert_eq!(sessions.hashed(), 1);
        }
        sessions.close(id);
        assert_eq!((sessions.password_hash(id), sessions.hashed()), (None, 0));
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
