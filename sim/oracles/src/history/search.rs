//! Cross-checks the zxid-based oracle with a linearizability search (Wing and Gong, with Lowe's memoisation) over the
//! first operations. A write takes effect between its request and its reply, or at any later time if it has no reply.
//! The requests of one connection take effect in order.

use crate::acl::Caller;
use crate::collections;
use crate::collections::SortedSet;
use crate::history::answers::{Stamps, answer_matches, read_matches};
use crate::model::{Answer, Model, QUOTAS, Writer};
use crate::rule::Rule;
use crate::timeline::Timeline;
use crate::txn::Change;
use crate::violation::Violation;
use crate::wire::{FrameKind, Request, Tap};
use sim_script::settings::Locality;
use std::collections::VecDeque;

/// The greatest number of operations in a search; an operation takes one bit.
const OPERATIONS_MAX: usize = 120;
/// States after which the search gives up.
const STATES_MAX: usize = 20_000;
/// Errors of requests that had no effect: expired, moved, throttled, unknown session and read-only.
const REFUSALS: [i32; 5] = [-112, -118, -127, -12, -119];

#[derive(Clone, Copy, Debug)]
struct Operation<'t> {
    tap: usize,
    session: i64,
    request: &'t Request,
    caller: &'t Caller,
    sent: u64,
    /// The reply's position, error, body and zxid. The zxid only decides which order is tried first.
    answer: Option<(u64, i32, &'t [u8], i64)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Found {
    AnOrder,
    None,
    /// There were too many states.
    GaveUp,
}

/// Whether the search can model a history. It knows only the clients' requests: not deletions by the leader, restores, or
/// outcomes that depend on zxids, quotas, memory or local sessions.
fn is_searchable(timeline: &Timeline, taps: &[Tap]) -> bool {
    let needs_more = |tap: &Tap| {
        let caller = tap.logins.caller(tap.frames.len());
        caller.knows_keeper || caller.policy.enforces_quotas
    };
    timeline.locality == Locality::Global
        && timeline.data_limits.is_none()
        && !taps.iter().any(needs_more)
        && !timeline
            .entries()
            .any(|entry| entry.is_restore() || matches!(entry.change, Change::Reap { .. }))
}

/// Confirms by a search that a history which passed the zxid-based check is linearizable.
pub fn cross_check(timeline: &Timeline, taps: &[Tap]) -> Result<(), Violation> {
    let rule = Rule::IndependentSearch;
    match is_searchable(timeline, taps).then(|| search(timeline, taps)) {
        None => rule
            .excused("because the sampled history has operations that the search does not model"),
        Some(Found::GaveUp) => {
            rule.excused("because the sampled history has too many possible orders");
        }
        Some(Found::AnOrder) => rule.checked(),
        Some(Found::None) => {
            return Err(rule.violated("no order of the first operations explains their replies"));
        }
    }
    Ok(())
}

/// Searches for an order of the first operations that explains their answers.
pub fn search(timeline: &Timeline, taps: &[Tap]) -> Found {
    let end = (Request::CloseSession, Caller::default());
    let operations = operations(timeline, taps, &end);
    let mut start = Model::new(timeline.root_age);
    let sessions: SortedSet<i64> = operations.iter().map(|each| each.session).collect();
    for session in sessions {
        let begins = Change::CreateSession { timeout_ms: 1 };
        start.apply(session, 0, 0, &begins).expect("it is new");
    }
    let all = operations.iter().enumerate();
    let wanted = all.fold(0_u128, |wanted, (index, each)| {
        wanted | u128::from(each.answer.is_some()) << index
    });
    let mut stack = vec![(0_u128, start)];
    let mut known = SortedSet::new();
    while let Some((done, model)) = stack.pop() {
        if done & wanted == wanted {
            return Found::AnOrder;
        }
        if known.len() >= STATES_MAX {
            return Found::GaveUp;
        }
        let mut next: Vec<usize> = (0..operations.len())
            .filter(|index| may_be_next(&operations, *index, done))
            .collect();
        // The likeliest is tried first, which is the last on the stack.
        collections::sort_by_key(&mut next, |index| {
            operations[*index]
                .answer
                .map_or(i64::MAX, |answer| answer.3)
        });
        for index in next.into_iter().rev() {
            let after = done | 1 << index;
            if let Some(model) = take(&model, &operations[index], after.count_ones())
                && known.insert((after, shape(&model)))
            {
                stack.push((after, model));
            }
        }
    }
    Found::None
}

fn operations<'t>(
    timeline: &Timeline,
    taps: &'t [Tap],
    end: &'t (Request, Caller),
) -> Vec<Operation<'t>> {
    let mut all = Vec::new();
    for (number, tap) in taps.iter().enumerate() {
        let Some(session) = tap.session else { continue };
        let mut waiting = VecDeque::new();
        for (index, frame) in tap.frames.iter().enumerate() {
            match &frame.what {
                FrameKind::Request { request, .. } => {
                    let is_rejected = tap.logins.expected(index).is_some();
                    waiting.push_back((!is_rejected).then_some(all.len()));
                    if is_rejected {
                        continue;
                    }
                    all.push(Operation {
                        tap: number,
                        session,
                        request,
                        caller: tap.logins.caller(index),
                        sent: frame.order,
                        answer: None,
                    });
                }
                FrameKind::Reply {
                    zxid, error, body, ..
                } => {
                    if let Some(Some(index)) = waiting.pop_front() {
                        all[index].answer = Some((frame.order, *error, body, *zxid));
                    }
                }
                FrameKind::Connect { .. }
                | FrameKind::Connected { .. }
                | FrameKind::Event { .. } => {}
            }
        }
    }
    all.retain(|each| {
        let refused = each
            .answer
            .is_some_and(|(_, error, ..)| REFUSALS.contains(&error));
        let is_read = matches!(
            each.request,
            Request::Exists { .. } | Request::GetData { .. } | Request::GetChildren { .. }
        );
        // The operator changes the members, and no client's write explains them.
        let is_read = is_read && each.request.is_from_application();
        // Servers write the usage of quotas by themselves.
        let is_usage =
            matches!(each.request, Request::GetData { path, .. } if path.starts_with(QUOTAS));
        let is_read = is_read && !is_usage;
        !refused && (each.request.is_write() || (is_read && each.answer.is_some()))
    });
    collections::sort_by_key(&mut all, |each| each.sent);
    all.truncate(OPERATIONS_MAX - 20);
    let last = all.last().map_or(0, |each| each.sent);
    for each in &mut all {
        each.answer = each.answer.filter(|(answered, ..)| *answered <= last);
    }
    all.retain(|each| each.request.is_write() || each.answer.is_some());
    let known: SortedSet<i64> = all.iter().map(|each| each.session).collect();
    let ended = timeline.moments.iter().filter_map(|moment| {
        let entry = moment.entry.as_ref()?;
        let ends = matches!(entry.change, Change::CloseSession { .. });
        (ends && known.contains(&entry.session)).then_some(entry.session)
    });
    let by_server = |session| Operation {
        tap: usize::MAX,
        session,
        request: &end.0,
        caller: &end.1,
        sent: 0,
        answer: None,
    };
    all.extend(ended.map(by_server).take(20));
    all
}

/// Whether all operations that must precede this one are done.
fn may_be_next(operations: &[Operation<'_>], index: usize, done: u128) -> bool {
    let own = &operations[index];
    if done >> index & 1 == 1 {
        return false;
    }
    operations.iter().enumerate().all(|(number, other)| {
        let Some((answered, ..)) = other.answer.filter(|_| done >> number & 1 == 0) else {
            return true;
        };
        let is_before_in_order = other.tap == own.tap && other.sent < own.sent;
        let both_write = own.request.is_write() && other.request.is_write();
        number == index || !(is_before_in_order || (both_write && answered < own.sent))
    })
}

/// The state after an operation, if the state before explains the answer.
fn take(model: &Model, operation: &Operation<'_>, serial: u32) -> Option<Model> {
    let request = operation.request;
    if !request.is_write() {
        let (_, error, body, _) = operation.answer?;
        let (Request::Exists { path, .. }
        | Request::GetData { path, .. }
        | Request::GetChildren { path, .. }) = request
        else {
            return None;
        };
        let node = model.node(path);
        let explains = read_matches(node, request, operation.caller, error, body) == Ok(true);
        return explains.then(|| model.clone());
    }
    let writer = Writer::new(operation.session, operation.caller, u64::from(serial), 0);
    let (change, expected) = model.expect(writer, request);
    if let Some((_, error, body, _)) = operation.answer {
        let is_end = matches!(request, Request::CloseSession);
        let explains = answer_matches(&expected, request, error, body, Stamps::Ignored);
        if explains != Ok(true) && !is_end {
            return None;
        }
    }
    let mut model = model.clone();
    let is_failed = matches!(expected, Answer::Error(_)) || matches!(change, Change::Error(_));
    if !is_failed {
        let serial = u64::from(serial);
        model.apply(operation.session, serial, 0, &change).ok()?;
    }
    Some(model)
}

/// The part of a state that decides which operations may follow.
fn shape(model: &Model) -> Vec<u8> {
    let mut shape = Vec::new();
    for (path, node) in model.nodes() {
        shape.extend_from_slice(path.as_bytes());
        shape.extend_from_slice(&node.version.to_be_bytes());
        shape.extend_from_slice(&node.creations.to_be_bytes());
        shape.extend_from_slice(node.data.as_deref().unwrap_or(b"-"));
        shape.extend(format!("{}{:?}\0", node.aversion, node.acl).bytes());
    }
    for session in &model.closed {
        shape.extend_from_slice(&session.to_be_bytes());
    }
    shape
}
