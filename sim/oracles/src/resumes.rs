//! The answers of servers to clients that open or resume a session.

use crate::collections::SortedMap;
use crate::rule::Rule;
use crate::sessions::{Term, is_over};
use crate::timeline::Timeline;
use crate::txn::Change;
use crate::violation::Violation;
use crate::wire::{FrameKind, Tap};
use sim_core::internal::Micros;
use sim_script::names::server_name;

/// How long after a leader was established another one may still be followed somewhere, in ticks: as
/// long as any world lets followers bear silence.
const SETTLED_TICKS: u64 = 12;

/// The session settings of a world.
#[derive(Clone, Copy)]
pub struct Timing {
    /// The shortest and the longest timeout, in milliseconds.
    pub timeout_ms: (i32, i32),
    pub tick: Micros,
}

/// The first words of a client and the answer of its server.
struct Handshake<'t> {
    tap: &'t Tap,
    asked_at: Micros,
    session: i64,
    password: u64,
    wanted_ms: i32,
    answered_at: Micros,
    granted: (i64, i32),
}

fn handshakes(taps: &[Tap]) -> impl Iterator<Item = Handshake<'_>> {
    taps.iter().filter_map(|tap| {
        let [asked, answered, ..] = tap.frames.as_slice() else {
            return None;
        };
        let FrameKind::Connect {
            session,
            password,
            timeout_ms: wanted_ms,
            ..
        } = asked.what
        else {
            return None;
        };
        let FrameKind::Connected {
            session: granted,
            timeout_ms,
            ..
        } = answered.what
        else {
            return None;
        };
        Some(Handshake {
            tap,
            asked_at: asked.time,
            session,
            password,
            wanted_ms,
            answered_at: answered.time,
            granted: (granted, timeout_ms),
        })
    })
}

/// A session has the timeout that was asked for, as near as is allowed, and is given to nobody who does
/// not know its password.
pub fn judge_grants(taps: &[Tap], timing: Timing) -> Result<(), Violation> {
    let passwords = passwords(taps);
    for handshake in handshakes(taps) {
        let (session, timeout_ms) = handshake.granted;
        if session == 0 {
            continue;
        }
        let name = server_name(handshake.tap.server);
        let right_ms = handshake
            .wanted_ms
            .clamp(timing.timeout_ms.0, timing.timeout_ms.1);
        if timeout_ms != right_ms {
            let seen = format!(
                "{name} granted {timeout_ms} ms to who asked for {}",
                handshake.wanted_ms
            );
            return handshake.violation(Rule::SessionTimeout, seen);
        }
        if handshake.session == session && passwords.get(&session) != Some(&handshake.password) {
            let seen = format!("{name} gave session {session:#x} to who has not its password");
            return handshake.violation(Rule::SessionPassword, seen);
        }
    }
    Ok(())
}

/// A client that resumes an open session is given the session. Only answers under the last leader are judged, because
/// proposals of earlier leaders may have been lost.
pub fn judge_refusals(
    timeline: &Timeline,
    taps: &[Tap],
    terms: &SortedMap<u32, Term>,
    timing: Timing,
    proposed_at: impl Fn(u64) -> Option<Micros>,
) -> Result<(), Violation> {
    let Some((_, term)) = terms.last_key_value() else {
        return Ok(());
    };
    let passwords = passwords(taps);
    let settled = term.since + timing.tick * SETTLED_TICKS;
    for handshake in handshakes(taps) {
        let session = handshake.session;
        // Like Apache's, a read-only server refuses a session that it does not know, and says that it is read-only.
        let is_refused = session != 0
            && !handshake.tap.read_only
            && handshake.granted.0 == 0
            && passwords.get(&session) == Some(&handshake.password);
        if !is_refused || handshake.asked_at < settled || !was_opened(timeline, session) {
            continue;
        }
        if !is_over(timeline, session, handshake.answered_at, &proposed_at) {
            let name = server_name(handshake.tap.server);
            let seen = format!("{name} refused session {session:#x}, which is open");
            return handshake.violation(Rule::SessionResumed, seen);
        }
    }
    Ok(())
}

impl Handshake<'_> {
    fn violation(&self, rule: Rule, seen: String) -> Result<(), Violation> {
        Err(rule
            .violated(seen)
            .client(self.tap.client)
            .server(self.tap.server))
    }
}

/// The passwords of sessions, as told to the clients that opened them.
fn passwords(taps: &[Tap]) -> SortedMap<i64, u64> {
    let mut passwords = SortedMap::new();
    for tap in taps {
        for frame in tap.frames.iter().take(2) {
            if let FrameKind::Connected {
                session, password, ..
            } = frame.what
            {
                passwords.entry(session).or_insert(password);
            }
        }
    }
    passwords
}

fn was_opened(timeline: &Timeline, session: i64) -> bool {
    let mut entries = timeline.moments.iter().filter_map(|at| at.entry.as_ref());
    entries.any(|entry| {
        entry.session == session && matches!(entry.change, Change::CreateSession { .. })
    })
}
