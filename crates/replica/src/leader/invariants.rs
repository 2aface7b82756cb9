//! Checks a term's proposals and deadlines against the replicated state.

use super::Leader;
use crate::activity::leader_time;
use session::{Liveness, Sessions};
use zk_types::{Instant, Txn, Violated, Zxid, invariants};

impl Leader {
    pub(crate) fn recount(
        &self,
        now: Instant,
        applied: Zxid,
        sessions: &Sessions,
        violated: &mut Violated,
    ) {
        let Some(term) = &self.term else { return };
        let tick = i64::try_from(self.config.tick.as_micros()).expect("a tick fits");
        let grace = if self.has_peers { tick } else { 0 };
        for bucket in term.expiry.buckets() {
            let at = leader_time(bucket.at);
            for session in &bucket.sessions {
                let activity = term.activity.sessions.get(session);
                let due = activity.map(|it| it.at + i64::from(it.timeout_ms) * 1_000 + grace);
                invariants! { violated;
                    "a deadline follows from the session's last activity" =>
                        due.is_some_and(|due| due < at && at <= due.max(leader_time(now)) + tick),
                    "no activity is in the future" =>
                        activity.is_none_or(|it| it.at <= leader_time(now)),
                }
            }
        }
        let opening = term
            .proposed
            .iter()
            .filter(|it| matches!(it.txn, Txn::CreateSession { .. }));
        invariants! { violated;
            "every open session has a deadline" =>
                sessions.iter().all(|(id, _)| term.expiry.liveness(id) != Liveness::Unknown),
            "only open sessions have deadlines" =>
                term.expiry.len() <= sessions.len() + opening.count(),
            "only sessions with deadlines have activity and owners" =>
                term.activity.sessions.len() == term.expiry.len()
                    && term.owners.len() <= term.expiry.len(),
            "only unapplied proposals are kept" =>
                term.proposed.is_empty() == (term.proposed_bytes == 0)
                    && term.proposed.front().is_none_or(|first| first.header.zxid > applied),
        }
        term.expiry.check_invariants(violated);
        term.pending.check_invariants(applied, violated);
    }
}
