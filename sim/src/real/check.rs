//! Checks a run on real servers with the simulator's oracles (its invariant checkers).

use super::{Conversation, Evidence, Sender};
use crate::real::logs::committed;
use sim_environment::Micros;
use sim_model::login::Logins;
use sim_model::wire::{FrameKind, Tap};
use sim_oracles::history::Writes;
use sim_oracles::history::search::cross_check;
use sim_oracles::ledger::Ledger;
use sim_oracles::rule::Rule;
use sim_oracles::sessions::{Lifetimes, Term};
use sim_oracles::violation::Violation;
use sim_oracles::watches::AtEnd;
use sim_oracles::{history, sessions, watches};
use sim_script::names::{client_name, server_name};
use sim_script::policy::{Origin, Policy};
use sim_script::scenario::Verdict;
use sim_script::settings::Locality;
use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

/// The rate of a clock without drift, in parts per million.
const EXACT_CLOCK_RATE: u64 = 1_000_000;

/// The result of checking a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// The outcome.
    pub verdict: Verdict,
    /// The violated rule and the observation, if the run failed.
    pub violation: Option<(String, String)>,
    /// Requests that were answered.
    pub answers: u64,
    /// Watch events that were received.
    pub events: u64,
    /// Transactions that were committed.
    pub txns: u64,
}

/// Compares the answers that clients saw with the servers' logs.
pub fn check(evidence: &Evidence) -> Finding {
    let mut finding = Finding {
        verdict: Verdict::Pass,
        violation: None,
        answers: 0,
        events: 0,
        txns: 0,
    };
    if let Err(violation) = run_oracles(evidence, &mut finding) {
        finding.verdict = violation.verdict;
        finding.violation = Some((violation.rule.to_string(), violation.seen));
    }
    finding
}

fn run_oracles(evidence: &Evidence, finding: &mut Finding) -> Result<(), Violation> {
    let taps: Vec<Tap> = evidence
        .conversations
        .iter()
        .map(tap)
        .collect::<Result<_, _>>()?;
    for frame in taps.iter().flat_map(|tap| &tap.frames) {
        finding.answers += u64::from(matches!(frame.what, FrameKind::Reply { .. }));
        finding.events += u64::from(matches!(frame.what, FrameKind::Event { .. }));
    }
    let ledger = Ledger::of(committed(evidence.target, &evidence.logs)?);
    finding.txns = ledger.entries().len() as u64;
    let writes = Writes::collect(&taps);
    let timeline = history::check(&ledger, &taps, &writes, Locality::Global)?;
    cross_check(&timeline, &taps)?;
    let terms = terms(evidence);
    // The log and `began_ms` have whole milliseconds, so a proposal's time is known only to within
    // one. The time of a commit is unknown, but not earlier.
    let lifetimes = |offset_ms: i64| {
        let proposed_at = |zxid| {
            let index = timeline.find(zxid)?;
            let entry = timeline.moments[index].entry.as_ref()?;
            let since = entry.time + offset_ms - evidence.began_ms;
            Some(Micros::try_from(since).unwrap_or(0) * 1_000)
        };
        Lifetimes::new(
            &timeline,
            &writes,
            &BTreeSet::new(),
            proposed_at,
            proposed_at,
        )
    };
    lifetimes(-1)?.check_replies(&taps)?;
    sessions::check_expiry(&lifetimes(1)?, &taps, &terms, &(0..=i32::MAX))?;
    sessions::check_silence(&timeline, &taps, &terms, evidence.ended, evidence.tick)?;
    for (conversation, tap) in evidence.conversations.iter().zip(&taps) {
        let at_end = if conversation.is_open {
            AtEnd::Open
        } else {
            AtEnd::Gone
        };
        watches::check(&timeline, tap, at_end, None)?;
    }
    Ok(())
}

/// Parses the bytes of a connection into a [`Tap`]: its decoded frames.
fn tap(conversation: &Conversation) -> Result<Tap, Violation> {
    let mut tap = Tap::new(conversation.client, conversation.server);
    let proxy = Origin {
        ip: Ipv4Addr::LOCALHOST.into(),
        subject: None,
    };
    tap.logins = Logins::new(Policy::default(), proxy);
    for piece in &conversation.pieces {
        let when = (piece.order, piece.time);
        let (read, who, rule) = match piece.from {
            Sender::Client => (
                tap.up(when, &piece.bytes.0),
                client_name(conversation.client),
                Rule::ClientFrames,
            ),
            Sender::Server => (
                tap.down(when, &piece.bytes.0),
                server_name(conversation.server),
                Rule::ServerFrames,
            ),
        };
        if read.is_err() {
            let seen = format!("{who} sends a malformed frame");
            return Err(rule
                .violated(seen)
                .client(conversation.client)
                .server(conversation.server));
        }
    }
    Ok(tap)
}

fn terms(evidence: &Evidence) -> BTreeMap<u32, Term> {
    let terms = evidence.leaders.iter().map(|led| {
        let term = Term {
            server: led.server,
            since: led.since,
            clock_rate: EXACT_CLOCK_RATE,
        };
        (led.epoch, term)
    });
    terms.collect()
}
