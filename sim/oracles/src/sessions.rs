//! Sessions: a session does not end before its time, and a session that moved is not heard at its old server.

use crate::collections::{SortedMap, SortedSet};
use crate::history::Writes;
use crate::rule::Rule;
use crate::timeline::Timeline;
use crate::txn::Change;
use crate::violation::Violation;
use crate::wire::{FrameKind, Request, Tap};
use sim_core::internal::Micros;
use sim_script::names::{server_name, zxid_name};
use std::collections::VecDeque;
use std::ops::RangeInclusive;

/// The answer to whoever speaks when the end of the session is under way already.
const SESSION_EXPIRED: i32 = -112;

/// A session that one server handed over to another, for good.
#[derive(Clone, Copy, Debug)]
pub struct Move {
    pub session: i64,
    pub from: usize,
    pub to: usize,
    /// Request number of a write on the new server that was answered.
    pub shown: i32,
}

/// Who led an epoch, since when, and how many microseconds its clock shows in a second.
#[derive(Clone, Copy, Debug)]
pub struct Term {
    pub server: usize,
    pub since: Micros,
    pub clock_rate: u64,
}

/// A session that moved cannot write through its old server.
pub fn judge_moves(timeline: &Timeline, moves: &[Move]) -> Result<(), Violation> {
    for moved in moves {
        let id = |server: usize| u64::try_from(server + 1).expect("few servers");
        let mut arrived = false;
        for entry in timeline
            .moments
            .iter()
            .filter_map(|moment| moment.entry.as_ref())
        {
            if entry.session != moved.session || matches!(entry.change, Change::CloseSession { .. })
            {
                continue;
            }
            arrived |= entry.origin == id(moved.to) && entry.cxid == moved.shown;
            if arrived && entry.origin == id(moved.from) {
                let seen = format!(
                    "session {:#x} moved from {} to {}, and {} came through {}",
                    moved.session,
                    server_name(moved.from),
                    server_name(moved.to),
                    zxid_name(entry.zxid),
                    server_name(moved.from)
                );
                return Err(Rule::MovedSession
                    .violated(seen)
                    .server(moved.from)
                    .at(entry.zxid));
            }
        }
    }
    Ok(())
}

/// No session ends by itself before its timeout has passed since its client was last answered by
/// the leader that ended it. The leader decides on an end when it proposes it, and may answer
/// pings until it is applied. `bounds_ms` are the shortest and the longest timeout.
pub fn judge_expiry(
    timeline: &Timeline,
    taps: &[Tap],
    (writes, evicted): (&Writes<'_>, &SortedSet<i64>),
    (terms, bounds_ms): (&SortedMap<u32, Term>, (i32, i32)),
    proposed_at: impl Fn(u64) -> Option<Micros>,
) -> Result<(), Violation> {
    let mut over = SortedMap::new();
    let mut opened_in = SortedMap::new();
    for entry in timeline
        .moments
        .iter()
        .filter_map(|moment| moment.entry.as_ref())
    {
        let epoch = u32::try_from(entry.zxid >> 32).expect("an epoch has 32 bits");
        if let Change::CreateSession { timeout_ms } = entry.change {
            opened_in.insert(entry.session, (epoch, timeout_ms));
        }
        let ends = matches!(entry.change, Change::CloseSession { .. });
        if !ends || over.insert(entry.session, ()).is_some() {
            continue;
        }
        if !writes.of(entry.session, entry.cxid).is_empty() || evicted.contains(&entry.session) {
            continue;
        }
        let (Some(term), Some(ended)) = (terms.get(&epoch), proposed_at(entry.zxid)) else {
            continue;
        };
        // A new leader has heard nobody, and gives each session its whole time.
        let opened = opened_in.get(&entry.session);
        let taken_over = opened.filter(|(opened, _)| *opened < epoch);
        let taken_over = taken_over.map(|(_, timeout_ms)| (term.since, *timeout_ms));
        let resumed_ms = shortest_resumed(entry.session, taps, (term.since, ended), bounds_ms);
        for tap in taps.iter().filter(|tap| tap.session == Some(entry.session)) {
            let Some((heard, timeout_ms)) = last_heard(tap, term, ended).or(taken_over) else {
                continue;
            };
            let timeout_ms = resumed_ms.map_or(timeout_ms, |resumed_ms| resumed_ms.min(timeout_ms));
            let passed = ended.saturating_sub(heard) * term.clock_rate / 1_000_000;
            let timeout = u64::try_from(timeout_ms).unwrap_or(0) * 1_000;
            if passed < timeout {
                let seen = format!(
                    "{} ended session {:#x} of {timeout_ms} ms at {}, {} ms after it was heard",
                    server_name(term.server),
                    entry.session,
                    zxid_name(entry.zxid),
                    passed / 1_000
                );
                return Err(Rule::NoEarlyExpiry
                    .violated(seen)
                    .client(tap.client)
                    .server(term.server)
                    .at(entry.zxid));
            }
        }
    }
    Ok(())
}

/// The shortest timeout that clients asked for when they resumed a session. The timeout of the last request holds for the
/// whole session, also for its older connections.
fn shortest_resumed(
    session: i64,
    taps: &[Tap],
    (since, until): (Micros, Micros),
    bounds_ms: (i32, i32),
) -> Option<i32> {
    let resumed = taps.iter().filter_map(|tap| {
        let asked = tap.frames.first()?;
        let FrameKind::Connect {
            session: wanted,
            timeout_ms: wanted_ms,
            ..
        } = asked.what
        else {
            return None;
        };
        if wanted != session || asked.time > until {
            return None;
        }
        let Some(answered) = tap.frames.get(1) else {
            // The leader may have been told, and the answer lost.
            return Some(wanted_ms.clamp(bounds_ms.0, bounds_ms.1));
        };
        let FrameKind::Connected {
            session: granted,
            timeout_ms,
            ..
        } = answered.what
        else {
            return None;
        };
        (granted == session && answered.time >= since).then_some(timeout_ms)
    });
    resumed.min()
}

/// The servers of local sessions.
pub struct Homes<'h> {
    /// The times of the servers' starts: a start ends the server's local sessions.
    pub starts: &'h [Vec<Micros>],
    /// Who took a snapshot of another server, and when.
    pub snapshots: &'h [(usize, Micros)],
    /// How many microseconds the clock of each server shows in a second.
    pub clock_rates: Vec<u64>,
}

impl Homes<'_> {
    fn took_snapshot(&self, server: usize, during: RangeInclusive<Micros>) -> bool {
        let mut own = self.snapshots.iter().filter(|(taker, _)| *taker == server);
        own.any(|(_, time)| during.contains(time))
    }
}

/// A local session is resumed only at its own server. The server must resume the session unless the client closed it,
/// it expired, or the server restarted. A server that asked the leader to make a session global and then took a
/// snapshot cannot know whether the session became global and ended before the snapshot, and must refuse it.
pub fn judge_homes(timeline: &Timeline, taps: &[Tap], homes: &Homes<'_>) -> Result<(), Violation> {
    let is_global = |session: i64| {
        let moments = timeline.moments.iter();
        moments
            .filter_map(|moment| moment.entry.as_ref())
            .any(|entry| entry.session == session && known_to_all(&entry.change))
    };
    for tap in taps {
        let mut frames = tap.frames.iter();
        let (Some(asked), Some(answered)) = (frames.next(), frames.next()) else {
            continue;
        };
        let (
            FrameKind::Connect { session, .. },
            FrameKind::Connected {
                session: granted, ..
            },
        ) = (&asked.what, &answered.what)
        else {
            continue;
        };
        let was_thrown_away = taps
            .iter()
            .any(|tap| tap.read_only && tap.session == Some(*session));
        if *session == 0 || is_global(*session) || was_thrown_away {
            continue;
        }
        let name = server_name(tap.server);
        let violation = |rule: Rule, seen| {
            let violation = rule.violated(seen);
            Err(violation.client(tap.client).server(tap.server))
        };
        let is_at_home =
            session.cast_unsigned() >> 56 == u64::try_from(tap.server + 1).unwrap_or(0);
        let announced_at = last_announced(*session, asked.order, taps);
        if *granted != 0 && !is_at_home && announced_at.is_none() {
            let seen = format!("{name} resumed session {session:#x}, which it cannot know");
            return violation(Rule::LocalSession, seen);
        }
        let may_have_ended =
            announced_at.is_some_and(|at| homes.took_snapshot(tap.server, at..=answered.time));
        if *granted == 0
            && is_at_home
            && !may_have_ended
            && let Some(left_ms) = left_of(*session, answered.time, taps, homes)
        {
            let seen = format!("{name} refused session {session:#x} {left_ms} ms too early");
            return violation(Rule::NoEarlyExpiry, seen);
        }
    }
    Ok(())
}

/// When a session last asked for an ephemeral node. Such a session becomes global, and the leader resumes the session
/// from then on, even before the change is committed.
fn last_announced(session: i64, before: u64, taps: &[Tap]) -> Option<Micros> {
    let own = taps.iter().filter(|tap| tap.session == Some(session));
    let asked = own.flat_map(|tap| &tap.frames).filter(|frame| {
        let request = frame.what.request();
        frame.order < before && request.is_some_and(|(_, request)| wants_ephemeral(request))
    });
    asked.map(|frame| frame.time).max()
}

fn wants_ephemeral(request: &Request) -> bool {
    match request {
        Request::Create { flags, .. } => matches!(flags, 1 | 3),
        Request::Multi(parts) => parts.iter().any(wants_ephemeral),
        Request::Delete { .. }
        | Request::SetData { .. }
        | Request::Check { .. }
        | Request::SetAcl { .. }
        | Request::Exists { .. }
        | Request::GetData { .. }
        | Request::GetChildren { .. }
        | Request::Sync
        | Request::Ping
        | Request::SetWatches(_)
        | Request::AddWatch { .. }
        | Request::CloseSession
        | Request::Asked(_)
        | Request::Keeper(_)
        | Request::Login(_)
        | Request::Other(_) => false,
    }
}

fn known_to_all(change: &Change) -> bool {
    matches!(
        change,
        Change::CreateSession { .. } | Change::CloseSession { .. }
    )
}

/// How many milliseconds of its timeout a session has left at `now`, if it should still be there.
fn left_of(session: i64, now: Micros, taps: &[Tap], homes: &Homes<'_>) -> Option<u64> {
    let own: Vec<&Tap> = taps
        .iter()
        .filter(|tap| tap.session == Some(session))
        .collect();
    let closes = |tap: &&Tap| {
        tap.frames.iter().any(|frame| {
            let FrameKind::Request { request, .. } = &frame.what else {
                return false;
            };
            matches!(request, Request::CloseSession)
        })
    };
    if own.iter().any(closes) {
        return None;
    }
    let last = own.iter().rev().find_map(|tap| {
        let always = Term {
            server: tap.server,
            since: 0,
            clock_rate: homes.clock_rates[tap.server],
        };
        last_heard(tap, &always, now).map(|heard| (always, heard))
    });
    let (home, (heard, timeout_ms)) = last?;
    let opened = own.first()?.frames.first()?.time;
    let is_new = |start: &Micros| (opened..=now).contains(start);
    if homes.starts[home.server].iter().any(is_new) {
        return None;
    }
    let passed = now.saturating_sub(heard) * home.clock_rate / 1_000_000;
    let timeout = u64::try_from(timeout_ms).unwrap_or(0) * 1_000;
    (passed < timeout).then(|| (timeout - passed) / 1_000)
}

/// A session whose client has said nothing for long is over, if one leader has led all the while.
/// `now` is the end of the world; `tick` is that of its servers. `resumed` has when
/// each of them last went on after standing still.
pub fn judge_silence(
    timeline: &Timeline,
    taps: &[Tap],
    (terms, resumed): (&SortedMap<u32, Term>, &[Micros]),
    (now, tick): (Micros, Micros),
) -> Result<(), Violation> {
    let Some((_, term)) = terms.last_key_value() else {
        return Ok(());
    };
    for session in timeline.last.sessions.keys() {
        let own = taps.iter().filter(|tap| tap.session == Some(*session));
        // A leader that stood still gives everybody new time.
        let mut last = term.since.max(resumed[term.server]);
        let mut timeout_ms = None;
        for frame in own.flat_map(|tap| &tap.frames) {
            last = last.max(frame.time);
            if let FrameKind::Connected { timeout_ms: ms, .. } = &frame.what {
                // Another leader goes by what the session was opened with.
                timeout_ms = timeout_ms.max(Some(*ms));
            }
        }
        let Some(timeout) = timeout_ms.and_then(|ms| Micros::try_from(ms).ok()) else {
            continue;
        };
        let patience = timeout * 2_000 + tick * 6 + 2_000_000;
        if now.saturating_sub(last) > patience {
            let seen = format!(
                "session {session:#x} of {timeout} ms is open {} ms after it was heard last",
                (now - last) / 1_000
            );
            return Err(Rule::SilentSession.violated(seen).server(term.server));
        }
    }
    Ok(())
}

/// Whether the end of a session was proposed by then, and came.
pub(super) fn is_over(
    timeline: &Timeline,
    session: i64,
    by: Micros,
    proposed_at: &impl Fn(u64) -> Option<Micros>,
) -> bool {
    let mut entries = timeline.moments.iter().filter_map(|at| at.entry.as_ref());
    entries.any(|entry| {
        entry.session == session
            && matches!(entry.change, Change::CloseSession { .. })
            && proposed_at(entry.zxid).is_some_and(|time| time <= by)
    })
}

/// When the last request was sent that the leader itself answered during its term.
fn last_heard(tap: &Tap, term: &Term, end: Micros) -> Option<(Micros, i32)> {
    if tap.server != term.server {
        return None;
    }
    let mut timeout = None;
    let mut waiting = VecDeque::new();
    let mut heard = None;
    for frame in &tap.frames {
        match &frame.what {
            FrameKind::Connected { timeout_ms, .. } => timeout = Some(*timeout_ms),
            // Credentials do not keep a session alive.
            FrameKind::Request { request, .. } => {
                waiting.push_back((!matches!(request, Request::Login(_))).then_some(frame.time));
            }
            FrameKind::Reply { error, .. } => {
                let sent = waiting.pop_front().flatten();
                let counts = *error != SESSION_EXPIRED && frame.time <= end;
                heard = sent.filter(|sent| counts && *sent >= term.since).or(heard);
            }
            FrameKind::Connect { .. } | FrameKind::Event { .. } => {}
        }
    }
    Some((heard?, timeout?))
}
