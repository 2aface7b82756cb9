//! Sessions that a learner reports to the leader as alive.

use crate::id_hash::IdSet;
use alloc::vec::Vec;
use zk_types::SessionId;

/// Sessions with requests since the last report to the leader.
///
/// A report may be lost with its link. A caller that cannot send a report must call
/// [`Touches::touch`] again for each session.
///
/// Source: `zab/leases.md` §15.
#[derive(Clone, Debug, Default)]
pub struct Touches {
    touched: IdSet,
    /// The session that was added last. Pipelined requests touch it many times in a row.
    last: Option<SessionId>,
}

impl Touches {
    /// An empty report.
    pub fn new() -> Self {
        Touches::default()
    }

    /// Adds a session, in constant time.
    #[inline]
    pub fn touch(&mut self, id: SessionId) {
        if self.last.replace(id) != Some(id) {
            self.touched.insert(id);
        }
    }

    /// The sessions since the last call, without repetitions, ascending by id.
    pub fn take(&mut self) -> Vec<SessionId> {
        self.last = None;
        let mut taken: Vec<SessionId> = self.touched.drain().collect();
        taken.sort_unstable();
        taken
    }

    /// Drops a session that was closed.
    pub fn forget(&mut self, id: SessionId) {
        self.last = None;
        self.touched.remove(&id);
    }

    /// Clears the report, when the learner follows a new leader.
    pub fn clear(&mut self) {
        self.last = None;
        self.touched.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_session_is_handed_over_once_and_in_the_order_of_ids() {
        let mut touches = Touches::new();
        for id in [5, -1, 9, 5, 2] {
            touches.touch(SessionId(id));
        }
        touches.forget(SessionId(9));
        assert_eq!(touches.take(), [SessionId(-1), SessionId(2), SessionId(5)]);
        assert!(touches.take().is_empty());
    }
}
