//! Checks the buckets against the sessions.

use super::{Expiry, State, at};
use zk_types::{Violated, invariants};

impl Expiry {
    /// For the simulator. Takes linear time.
    #[doc(hidden)]
    pub fn check_invariants(&self, violated: &mut Violated) {
        let mut listed = 0;
        for (&key, list) in &self.buckets {
            let mut last = None;
            let mut cursor = Some(list.head);
            let mut length = 0;
            while let Some(slot) = cursor
                && let State::Live {
                    bucket,
                    previous,
                    next,
                } = self.slots[at(slot)].state
                && (bucket, previous) == (key, last)
                && self.index.get(&self.slots[at(slot)].id) == Some(&slot)
            {
                (last, cursor, length) = (cursor, next, length + 1);
            }
            listed += length;
            invariants! { violated;
                "a bucket links its own sessions" => cursor.is_none() && length == list.length,
            }
        }
        let is_live = |slot: &&u32| matches!(self.slots[at(**slot)].state, State::Live { .. });
        invariants! { violated;
            "every live session has a bucket" =>
                self.index.values().filter(is_live).count() == listed,
            "a session slot is used or free" =>
                self.index.len() + self.free.len() == self.slots.len(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use core::time::Duration;
    use zk_types::{Instant, SessionId};

    #[test]
    fn a_live_session_without_a_bucket_is_reported() {
        let mut expiry = Expiry::new(Duration::from_secs(1), Instant::ZERO);
        expiry.track(SessionId(1), 1_000, Instant::ZERO);
        expiry.buckets.clear();
        let mut violated = Violated::new();
        expiry.check_invariants(&mut violated);
        assert_eq!(violated, ["every live session has a bucket"]);
    }
}
