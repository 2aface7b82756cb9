//! `LocalTable` and `Touches` against plain collections, and tables that follow transactions.

use crate::at;
use proptest::prelude::*;
use session::{Expiry, IdGenerator, LocalTable, ServerId, SessionId, SessionSecret, Sessions};
use session::{Touches, Txn, TxnHeader, WallTime, Zxid};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

const TICK_MS: u64 = 10;

#[derive(Clone, Debug)]
enum Step {
    Open(u8),
    Touch,
    Announce,
    Remove,
    Meet,
    Expire,
    Postpone(u64),
    RestartAll,
}

#[derive(Default)]
struct Locals {
    origin_ms: u64,
    expire_from_ms: u64,
    /// The timeout, and the last touch unless an upgrade is in progress.
    sessions: BTreeMap<SessionId, (u8, Option<u64>)>,
}

impl Locals {
    fn deadlines(&self) -> BTreeSet<(u64, SessionId)> {
        let deadlines = self.sessions.iter().filter_map(|(id, (timeout, touched))| {
            let end = (*touched)? + u64::from(*timeout) - self.origin_ms;
            Some((self.origin_ms + (end + 1).next_multiple_of(TICK_MS), *id))
        });
        deadlines.collect()
    }

    fn apply(&mut self, table: &mut LocalTable, step: &Step, id: SessionId, now: u64) {
        match (step, self.sessions.get_mut(&id)) {
            (&Step::Open(timeout), Some((kept, None))) => {
                table.open(id, timeout.into(), at(now));
                *kept = timeout;
            }
            (&Step::Open(timeout), _) => {
                table.open(id, timeout.into(), at(now));
                self.sessions.insert(id, (timeout, Some(now)));
            }
            (Step::Touch, Some((_, Some(touched)))) => {
                assert!(table.touch(id, at(now)));
                *touched = now;
            }
            (Step::Touch, _) => assert!(!table.touch(id, at(now))),
            (Step::Announce, Some((timeout, touched @ Some(_)))) => {
                assert_eq!(table.announce(id), i32::from(*timeout));
                *touched = None;
            }
            (Step::Announce, _) => {}
            (Step::Remove, _) => {
                table.remove(id);
                self.sessions.remove(&id);
            }
            (Step::Meet, _) => {
                table.meet(|it| it == id);
                (self.sessions).retain(|it, (_, touched)| *it != id && touched.is_some());
            }
            (Step::Expire, _) => {
                let mut due = self.deadlines();
                due.retain(|(ms, _)| self.expire_from_ms.max(*ms) <= now);
                let due = Vec::from_iter(due.into_iter().map(|(_, id)| id));
                assert_eq!(table.expire(at(now)), due);
                self.sessions.retain(|it, _| !due.contains(it));
            }
            (Step::Postpone(ms), _) => {
                table.postpone_expiry(at(now + ms));
                self.expire_from_ms = self.expire_from_ms.max(now + ms);
            }
            (Step::RestartAll, _) => {
                table.restart_all(at(now));
                self.origin_ms = now;
                self.sessions.values_mut().for_each(|it| it.1 = Some(now));
            }
        }
    }

    fn assert_equals(&self, table: &LocalTable) {
        for id in (0..4).map(SessionId) {
            let session = self.sessions.get(&id);
            assert_eq!(table.timeout_ms(id), session.map(|it| it.0.into()));
            assert_eq!(table.knows(id), session.is_some());
            assert_eq!(table.contains(id), matches!(session, Some((_, Some(_)))));
            assert_eq!(table.is_announced(id), matches!(session, Some((_, None))));
        }
        let (deadlines, mut listed) = (self.deadlines(), Vec::new());
        for it in table.buckets() {
            listed.extend(it.sessions.iter().map(|id| (it.at.as_millis(), *id)));
        }
        assert_eq!(listed, Vec::from_iter(deadlines));
        let next = listed.first().map(|it| at(it.0.max(self.expire_from_ms)));
        assert_eq!(table.next_deadline(), next);
        assert_eq!(table.len(), self.sessions.len());
        assert_eq!(table.is_empty(), self.sessions.is_empty());
        assert!(table.has_all_deadlines());
    }
}

fn steps() -> impl Strategy<Value = Vec<(Step, i64, u64)>> {
    use Step::*;
    let step = prop_oneof![
        3 => (0..40_u8).prop_map(Open),
        1 => (0..30_u64).prop_map(Postpone),
        7 => prop::sample::select(&[Touch, Announce, Remove, Meet, Expire, Expire, RestartAll][..]),
    ];
    prop::collection::vec((step, 0..4_i64, 0..8_u64), 0..40)
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn local_sessions_agree_with_a_plain_map(steps in steps()) {
        let mut table = LocalTable::new(Duration::from_millis(TICK_MS), at(0));
        let (mut model, mut now) = (Locals::default(), 0);
        for (step, id, wait) in steps {
            now += wait;
            model.apply(&mut table, &step, SessionId(id), now);
            model.assert_equals(&table);
        }
    }

    #[test]
    fn touches_agree_with_a_plain_set(steps in prop::collection::vec((0..7, -1..2_i64), 0..40)) {
        let (mut touches, mut model) = (Touches::new(), BTreeSet::new());
        for (step, id) in steps {
            let id = SessionId(id);
            match step {
                0 => {
                    touches.clear();
                    model.clear();
                }
                1 => {
                    touches.forget(id);
                    model.remove(&id);
                }
                2 => prop_assert_eq!(touches.take(), Vec::from_iter(std::mem::take(&mut model))),
                _ => {
                    touches.touch(id);
                    model.insert(id);
                }
            }
        }
        prop_assert_eq!(touches.take(), Vec::from_iter(model));
    }
}

#[test]
fn only_the_opening_and_the_closing_of_a_session_change_the_tables() {
    let mut sessions = Sessions::new();
    let mut expiry = Expiry::new(Duration::from_millis(1), at(0));
    let open = |timeout_ms| Txn::CreateSession { timeout_ms };
    let close = || Txn::CloseSession { paths: Vec::new() };
    for (ms, session, txn, timeouts, deadline) in [
        (10, 1, open(400), [Some(400), None], Some(411)),
        (20, 2, open(900), [Some(400), Some(900)], Some(411)),
        (
            30,
            1,
            Txn::Multi(Vec::new()),
            [Some(400), Some(900)],
            Some(411),
        ),
        (40, 1, open(200), [Some(200), Some(900)], Some(241)),
        (50, 1, close(), [None, Some(900)], Some(921)),
        (60, 1, close(), [None, Some(900)], Some(921)),
        (70, 2, close(), [None, None], None),
    ] {
        let header = TxnHeader {
            session: SessionId(session),
            cxid: 0,
            zxid: Zxid(ms),
            time: WallTime(0),
        };
        sessions.apply(&header, &txn);
        expiry.apply(&header, &txn, at(ms));
        assert_eq!(
            [1, 2].map(|id| sessions.timeout_ms(SessionId(id))),
            timeouts
        );
        assert_eq!(expiry.next_deadline(), deadline.map(at));
        assert_eq!(expiry.len(), sessions.len());
    }
}

#[test]
fn the_last_timeout_of_a_repeated_id_wins() {
    let sessions = Sessions::from_entries([(SessionId(1), 9), (SessionId(1), 4)]);
    assert!(sessions.iter().eq([(SessionId(1), 4)]));
}

/// SplitMix64 with seed 0 hashes this number first, and returns 0xe220_a839_7b1d_cdaf.
#[test]
fn the_first_id_is_the_shifted_clock_plus_the_hash_of_the_restart() {
    let mut ids = IdGenerator::new(ServerId(5), WallTime(2), 0x9e37_79b9_7f4a_7c15);
    assert_eq!(ids.next(&Sessions::new()), SessionId(0x0520_a839_7b1f_cdaf));
}

#[test]
fn only_the_function_of_apache_says_that_it_is() {
    assert!(SessionSecret::APACHE.is_apache());
    assert!(!SessionSecret::new(&[0; 16]).unwrap().is_apache());
}

#[test]
fn a_secret_that_is_listed_twice_is_accepted() {
    let secrets = session::SessionSecrets::new(vec![SessionSecret::APACHE; 2]).unwrap();
    assert!(secrets.accepts(SessionId(1), &secrets.issue(SessionId(1))));
}
