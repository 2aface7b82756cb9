//! A simple model of deadlines and owners, to compare with the implementation.

use core::time::Duration;
use session::{Expiry, Liveness, Owners, Refusal, Sessions};
use std::collections::BTreeMap;
use zk_types::{ErrorCode, Instant, ServerId, SessionId};

const TICK: Duration = Duration::from_millis(200);

/// An action on one of a few sessions.
#[derive(Clone, Debug)]
pub(crate) enum Step {
    Advance(u64),
    Track(i64, i32),
    Extend(i64, i32),
    Touch(i64),
    CheckAndTouch(i64),
    Close(i64),
    Forget(i64),
    Expire,
    Check(i64, u64),
    Reopen(i64, u64),
    NewLeader,
}

#[derive(Clone, Debug)]
struct Session {
    timeout: Duration,
    timeout_ms: i32,
    touched: Instant,
    closing: bool,
    owner: Option<ServerId>,
}

struct Harness {
    now: Instant,
    expiry: Expiry,
    owners: Owners,
    model: BTreeMap<SessionId, Session>,
}

/// Runs the steps and names the first difference.
pub(crate) fn run(steps: &[Step]) -> Result<(), String> {
    let now = Instant::from_millis(1_234_567);
    let mut harness = Harness {
        now,
        expiry: Expiry::new(TICK, now),
        owners: Owners::new(),
        model: BTreeMap::new(),
    };
    for step in steps {
        harness
            .apply(step)
            .map_err(|what| format!("{step:?}: {what}"))?;
        harness
            .check()
            .map_err(|what| format!("after {step:?}: {what}"))?;
    }
    Ok(())
}

impl Harness {
    fn apply(&mut self, step: &Step) -> Result<(), String> {
        if let Step::Advance(ms) = step {
            self.now += Duration::from_millis(*ms);
        }
        let Harness {
            now,
            expiry,
            owners,
            model,
        } = self;
        let now = *now;
        match *step {
            Step::Advance(_) => Ok(()),
            Step::Track(id, timeout_ms) => {
                let id = SessionId(id);
                expiry.track(id, timeout_ms, now);
                let timeout = Duration::from_millis(u64::try_from(timeout_ms).unwrap_or(0));
                let session = model.entry(id).or_insert(Session {
                    timeout,
                    timeout_ms,
                    touched: now,
                    closing: false,
                    owner: None,
                });
                (session.timeout, session.timeout_ms, session.touched) = (timeout, timeout_ms, now);
                Ok(())
            }
            Step::Extend(id, timeout_ms) => {
                expiry.extend(SessionId(id), timeout_ms, now);
                if let Some(session) = model.get_mut(&SessionId(id)) {
                    session.timeout_ms = session.timeout_ms.max(timeout_ms);
                    let ms = u64::try_from(session.timeout_ms).unwrap_or(0);
                    (session.timeout, session.touched) = (Duration::from_millis(ms), now);
                }
                Ok(())
            }
            Step::Touch(id) | Step::CheckAndTouch(id) => {
                let id = SessionId(id);
                let live = match model.get_mut(&id) {
                    Some(session) if !session.closing => {
                        session.touched = now;
                        true
                    }
                    _ => false,
                };
                if let Step::Touch(_) = step {
                    return check_eq("touch", expiry.touch(id, now), live);
                }
                let error = expiry.check_and_touch(id, now).err();
                check_eq("error", error, (!live).then_some(ErrorCode::SessionExpired))
            }
            Step::Close(id) => {
                let id = SessionId(id);
                let live = model
                    .get_mut(&id)
                    .is_some_and(|session| !std::mem::replace(&mut session.closing, true));
                check_eq("mark_closing", expiry.mark_closing(id), live)
            }
            Step::Forget(id) => {
                let id = SessionId(id);
                expiry.forget(id);
                owners.forget(id);
                model.remove(&id);
                Ok(())
            }
            Step::Expire => self.expire(),
            Step::Check(id, server) => {
                let (id, server) = (SessionId(id), ServerId(server));
                let expected = match model.get_mut(&id) {
                    None => Err(Refusal::Expired),
                    Some(session) if session.closing => Err(Refusal::Closing),
                    Some(session) => {
                        let owner = *session.owner.get_or_insert(server);
                        (owner == server).ok_or(Refusal::Moved { owner })
                    }
                };
                check_eq("check", owners.check(expiry, id, server), expected)
            }
            Step::Reopen(id, server) => {
                let id = SessionId(id);
                if let Some(session) = model.get_mut(&id) {
                    session.owner = Some(ServerId(server));
                    owners.set(id, ServerId(server));
                }
                Ok(())
            }
            Step::NewLeader => {
                let table = model.iter().map(|(&id, session)| (id, session.timeout_ms));
                expiry.restart_all(&Sessions::from_entries(table), now);
                *owners = Owners::new();
                for session in model.values_mut() {
                    (session.touched, session.closing, session.owner) = (now, false, None);
                }
                Ok(())
            }
        }
    }

    fn expire(&mut self) -> Result<(), String> {
        let due: Vec<SessionId> = self
            .expiry
            .buckets()
            .filter(|bucket| bucket.at <= self.now)
            .flat_map(|bucket| bucket.sessions)
            .collect();
        check_eq("expire", self.expiry.expire(self.now), due.clone())?;
        for id in due {
            let session = self
                .model
                .get_mut(&id)
                .ok_or("an unknown session expired")?;
            session.closing = true;
            if self.now <= session.touched + session.timeout {
                return Err(format!("{id} expired early"));
            }
        }
        match self.model.values().find(|session| {
            !session.closing && self.now >= session.touched + session.timeout + TICK
        }) {
            Some(late) => Err(format!("{late:?} should have expired")),
            None => Ok(()),
        }
    }

    fn check(&self) -> Result<(), String> {
        let mut violated = Vec::new();
        self.expiry.check_invariants(&mut violated);
        check_eq("invariants", violated, Vec::new())?;
        let owned = self.model.values().filter(|it| it.owner.is_some()).count();
        check_eq("owners", self.owners.len(), owned)?;
        check_eq("no owners", self.owners.is_empty(), owned == 0)?;
        check_eq("len", self.expiry.len(), self.model.len())?;
        check_eq("is_empty", self.expiry.is_empty(), self.model.is_empty())?;
        let mut waiting = BTreeMap::new();
        let mut last = Instant::ZERO;
        for bucket in self.expiry.buckets() {
            if bucket.at <= last || bucket.sessions.is_empty() || !bucket.sessions.is_sorted() {
                return Err(format!("{bucket:?} is out of order or empty"));
            }
            last = bucket.at;
            for id in bucket.sessions {
                if waiting.insert(id, bucket.at).is_some() {
                    return Err(format!("{id} waits twice"));
                }
            }
        }
        check_eq(
            "next_deadline",
            self.expiry.next_deadline(),
            waiting.values().min().copied(),
        )?;
        for id in (1..7).map(SessionId) {
            let (expected, session) = match self.model.get(&id) {
                None => (Liveness::Unknown, None),
                Some(session) if session.closing => (Liveness::Closing, None),
                Some(session) => (Liveness::Live, Some(session)),
            };
            check_eq("liveness", self.expiry.liveness(id), expected)?;
            check_eq("waits", waiting.contains_key(&id), session.is_some())?;
            if let Some(session) = session {
                let earliest = session.touched + session.timeout;
                if waiting[&id] <= earliest || waiting[&id] > earliest + TICK {
                    return Err(format!(
                        "{id} is due at {:?}, not after {earliest:?}",
                        waiting[&id]
                    ));
                }
            }
        }
        Ok(())
    }
}

#[expect(
    clippy::needless_pass_by_value,
    reason = "callers compare values they just made"
)]
fn check_eq<T: PartialEq + core::fmt::Debug>(
    what: &str,
    found: T,
    expected: T,
) -> Result<(), String> {
    if found == expected {
        Ok(())
    } else {
        Err(format!("{what}: {found:?}, not {expected:?}"))
    }
}
