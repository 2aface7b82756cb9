//! Copies and compares activity tables.

use super::{Context, Span, Time, ms, ms_or_none};
use crate::rule::Rule;
use crate::violation::Violation;
use session::lease::{Activity, ActivityTable};
use zk_types::{Epoch, SessionId};

pub(super) fn grace(table: &ActivityTable) -> Option<Span> {
    table.terms.map(|terms| Span::of(terms.grace()))
}

/// A longer grace outlives the table that stated it.
pub(super) fn replace(copy: &mut ActivityTable, mut table: ActivityTable) {
    if table.terms.is_some() && grace(copy) > grace(&table) {
        table.terms = copy.terms;
    }
    *copy = table;
}

pub(super) fn update(copy: &mut ActivityTable, changes: ActivityTable) {
    (copy.version, copy.as_of, copy.terms) = (changes.version, changes.as_of, changes.terms);
    copy.reports.extend(changes.reports);
    copy.sessions.extend(changes.sessions);
}

/// Until a session's deadline, a lease may rely on its entry.
pub(super) fn forget(
    copy: &mut ActivityTable,
    session: SessionId,
    cx: &Context<'_>,
) -> Result<(), Violation> {
    let (as_of, grace) = (Time(copy.as_of), grace(copy).unwrap_or(Span::ZERO));
    let is_live = |it: &Activity| as_of <= Time(it.at) + Span::from_ms(it.timeout_ms) + grace;
    let Some(activity) = copy.sessions.remove(&session).filter(is_live) else {
        return Ok(());
    };
    let (id, entry) = (session.0, activity_text(Some(&activity)));
    let what = format!("drops session {id:#x} from a copy as of {as_of}, in which it is {entry}");
    Err(Rule::TableCopied.violated_by(cx.server, &what))
}

/// A copy that has skipped changes would pass for the newest table without their reports.
pub(super) fn check_next(
    copy: &ActivityTable,
    changes: &ActivityTable,
    cx: &Context<'_>,
) -> Result<(), Violation> {
    let before = |(epoch, round): (Epoch, u64)| Some((epoch, round.checked_sub(1)?));
    let versions = (copy.version, changes.version.and_then(before));
    let what = "applies a round's changes to its copy of the activity table, which is of";
    cx.compare(Rule::TableCopied, what, versions, version_text)
}

/// Reports the first difference. `what` follows the server's name, and ends with the table.
pub(super) fn compare(
    rule: Rule,
    what: &str,
    seen: &ActivityTable,
    expected: &ActivityTable,
    cx: &Context<'_>,
) -> Result<(), Violation> {
    rule.checked();
    if seen == expected {
        return Ok(());
    }
    for id in seen.sessions.keys().chain(expected.sessions.keys()) {
        let entries = (seen.sessions.get(id), expected.sessions.get(id));
        let what = format!("{what} in which session {:#x} is", id.0);
        cx.compare(rule, what, entries, activity_text)?;
    }
    for id in seen.reports.keys().chain(expected.reports.keys()) {
        let entries = (seen.reports.get(id), expected.reports.get(id));
        let what = format!("{what} in which s{}'s last report is", id.0);
        cx.compare(rule, what, entries, |report| match report {
            None => "missing".to_owned(),
            Some(None) => "one without clients".to_owned(),
            Some(Some(at)) => format!("at {}", Time(*at)),
        })?;
    }
    let versions = (seen.version, expected.version);
    cx.compare(rule, format!("{what} of"), versions, version_text)?;
    let times = (Time(seen.as_of), Time(expected.as_of));
    cx.compare(rule, format!("{what} that counts silence until"), times, ms)?;
    let graces = (grace(seen), grace(expected));
    cx.compare(rule, format!("{what} whose grace is"), graces, ms_or_none)
}

fn version_text(version: Option<(Epoch, u64)>) -> String {
    match version {
        Some((epoch, round)) => format!("round {round} in epoch {}", epoch.0),
        None => "no round".to_owned(),
    }
}

fn activity_text(activity: Option<&Activity>) -> String {
    let Some(activity) = activity else {
        return "missing".to_owned();
    };
    let source = match activity.server {
        Some(id) => format!("reported by s{}", id.0),
        None => "assumed".to_owned(),
    };
    let (at, timeout) = (Time(activity.at), activity.timeout_ms);
    format!("last active at {at} ({source}) with a timeout of {timeout} ms")
}
