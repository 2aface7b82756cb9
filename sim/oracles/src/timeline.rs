//! Replays the committed records (the *ledger*) to find the tree at any zxid, and the correct reply
//! to each write.

mod below;

use crate::history::Writes;
use crate::ledger::{Committed, Ledger};
use crate::memory;
use crate::memory::DataLimits;
use crate::rule::Rule;
use crate::violation::Violation;
use crate::wrong_result::WrongResult;
use sim_model::acl::{Acl, Caller, perms};
use sim_model::model::code::{SESSION_EXPIRED, SESSION_MOVED, THROTTLED};
use sim_model::model::{Answer, Effect, Impossible, Model, Node, QUOTAS, Writer, split};
use sim_model::txn;
use sim_model::txn::{Change, Entry};
use sim_model::wire::Request;
use sim_script::names::zxid_name;
use sim_script::settings::Locality;
use std::ops::RangeInclusive;
use std::slice;
use zk_types::{Record, RecordBody};

/// A committed transaction, and its effects.
#[derive(Clone, Debug)]
pub struct Moment {
    pub zxid: u64,
    /// `None` for epoch markers and repeated configurations.
    pub entry: Option<Entry>,
    /// The correct reply, if a client requested the transaction.
    pub answer: Option<Answer>,
    pub effects: Vec<Effect>,
}

#[derive(Clone, Debug)]
pub struct Timeline {
    pub moments: Vec<Moment>,
    /// The first zxid of each run of consecutive zxids, and its index in `moments`.
    epochs: Vec<(u64, usize)>,
    /// The model after the last replayed record.
    pub last: Model,
    /// The old ensemble's state, if the last record is a cutover that was aborted later.
    before_abort: Option<Model>,
    /// The initial value of the root's counters.
    pub root_age: i32,
    pub locality: Locality,
    pub data_limits: Option<DataLimits>,
    /// The zxids at which an outdated quota may be enforced. As in Apache, a leader reads quotas
    /// from its applied state, so a range lasts until it has applied both the change and the writes
    /// that it prepared in the meantime.
    quota_changes: Vec<RangeInclusive<u64>>,
}

/// Errors that do not depend on the tree.
pub(crate) const REFUSALS: [i32; 3] = [SESSION_EXPIRED, SESSION_MOVED, THROTTLED];

pub(crate) const QUOTA_CHANGING: &str =
    "because a quota had just changed; all but the quota was checked";

/// Builds a timeline, and compares each transaction with its request.
pub(crate) struct Replay<'l> {
    pub timeline: Timeline,
    ledger: &'l Ledger,
    rest: slice::Iter<'l, Committed>,
    writes: &'l Writes<'l>,
}

impl<'l> Replay<'l> {
    pub(crate) fn new(ledger: &'l Ledger, writes: &'l Writes<'l>, locality: Locality) -> Self {
        let mut last = Model::new(ledger.root_age);
        last.never_used_ms = ledger.never_used_ms;
        Replay {
            timeline: Timeline {
                moments: Vec::with_capacity(ledger.entries().len()),
                epochs: Vec::new(),
                last,
                before_abort: None,
                root_age: ledger.root_age,
                locality,
                data_limits: ledger.data_limits,
                quota_changes: Vec::new(),
            },
            ledger,
            rest: ledger.entries().iter(),
            writes,
        }
    }

    /// Replays the records through `zxid`.
    pub(crate) fn reach(&mut self, zxid: u64) -> Result<(), Violation> {
        let is_next = |next: &Committed| next.record.zxid.0 <= zxid;
        while let Some(next) = self.rest.as_slice().first().filter(|next| is_next(next)) {
            self.rest.next();
            self.timeline.add(&next.record, self.ledger, self.writes)?;
        }
        Ok(())
    }

    /// Replays the remaining records.
    pub(crate) fn end(mut self) -> Result<Timeline, Violation> {
        self.reach(u64::MAX)?;
        Ok(self.timeline)
    }
}

impl Timeline {
    fn add(
        &mut self,
        record: &Record,
        ledger: &Ledger,
        writes: &Writes<'_>,
    ) -> Result<(), Violation> {
        let zxid = record.zxid.0;
        if let Some(model) = self.before_abort.take() {
            self.last = model;
        }
        let moment = match &record.body {
            RecordBody::Txn(payload) => {
                let entry = txn::read(payload).map_err(|_| {
                    let seen = format!("{} is unreadable", zxid_name(zxid));
                    Rule::Integrity.violated(seen).at(zxid)
                })?;
                self.apply_transaction(zxid, entry, writes)?
            }
            RecordBody::Marker => Moment {
                zxid,
                entry: None,
                answer: None,
                effects: Vec::new(),
            },
            RecordBody::Config(body) => {
                let entry = txn::members(zxid, body);
                let effects = entry.as_ref().map(|Entry { time, change, .. }| {
                    let applied = self.last.apply(0, zxid, *time, change);
                    applied.expect("the node is always there")
                });
                Moment {
                    zxid,
                    entry,
                    answer: None,
                    effects: effects.unwrap_or_default(),
                }
            }
        };
        if moment.effects.iter().any(|it| it.path.starts_with(QUOTAS)) {
            let until = ledger.last_prepared_before(ledger.last_prepared_before(zxid));
            self.quota_changes.push(zxid..=until);
        }
        if ledger.attempted_cutovers.contains(&zxid) {
            self.before_abort = (zxid != ledger.cutover).then(|| self.last.clone());
            // A migrating server drops the cutover znode without firing a watch.
            let path = "/zookeeper/vivarium-migration".into();
            let deleted = self.last.apply(0, zxid, 0, &Change::Delete { path });
            deleted.expect("the cutover wrote the znode");
        }
        let last = self.moments.last();
        if self.epochs.is_empty() || last.is_none_or(|last| last.zxid + 1 != zxid) {
            self.epochs.push((zxid, self.moments.len()));
        }
        self.moments.push(moment);
        Ok(())
    }

    /// The committed transactions.
    pub fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.moments
            .iter()
            .filter_map(|moment| moment.entry.as_ref())
    }

    /// Whether `zxid` is the successful transaction of this request.
    pub(crate) fn is_transaction_of(&self, zxid: u64, session: Option<i64>, xid: i32) -> bool {
        let entry = self
            .find(zxid)
            .and_then(|index| self.moments[index].entry.as_ref());
        entry.is_some_and(|entry| {
            Some(entry.session) == session
                && entry.cxid == xid
                && !matches!(entry.change, Change::Error(_))
        })
    }

    /// The node at `path` after everything through `zxid`.
    pub(crate) fn node_at(&self, path: &str, zxid: u64) -> Option<&Node> {
        self.last.node_at(path, zxid)
    }

    /// Whether a watcher may not read a node at this transaction, and so misses its events.
    pub(crate) fn is_hidden(&self, path: &str, zxid: u64, watcher: &Caller) -> bool {
        let hides = |acl: &Acl| !acl.allows(perms::READ, watcher);
        let is_hidden = |effect: &Effect| {
            let is_child = split(&effect.path).is_some_and(|(parent, _)| parent == path);
            effect.path == path && hides(&effect.acl)
                || is_child && effect.parent_acl.as_ref().is_some_and(hides)
        };
        let moment = self.find(zxid).map(|index| &self.moments[index]);
        moment.is_some_and(|moment| moment.effects.iter().any(is_hidden))
            || self
                .node_at(path, zxid)
                .is_some_and(|node| hides(&node.acl))
    }

    /// Whether a leader may still go by an older quota at this zxid.
    pub(crate) fn are_quotas_changing(&self, zxid: u64) -> bool {
        self.quota_changes.iter().any(|span| span.contains(&zxid))
    }

    /// The index of `zxid`, if it was committed.
    pub fn find(&self, zxid: u64) -> Option<usize> {
        let epoch = self.epochs.partition_point(|(first, _)| *first <= zxid);
        let (first, start) = *self.epochs[..epoch].last()?;
        let index = start + usize::try_from(zxid - first).ok()?;
        (self.moments.get(index)?.zxid == zxid).then_some(index)
    }

    /// How many moments there are through `zxid`.
    fn count_through(&self, zxid: u64) -> usize {
        match self.find(zxid) {
            Some(index) => index + 1,
            None => self.moments.partition_point(|moment| moment.zxid <= zxid),
        }
    }

    /// The moments after `after`, through `upto`.
    pub fn between(&self, after: u64, upto: u64) -> &[Moment] {
        let from = self.count_through(after);
        let to = self.count_through(upto);
        &self.moments[from..to.max(from)]
    }

    fn apply_transaction(
        &mut self,
        zxid: u64,
        entry: Entry,
        writes: &Writes<'_>,
    ) -> Result<Moment, Violation> {
        let violation = |rule: Rule, seen| rule.violated(seen).at(zxid);
        Rule::ValidTransaction.checked();
        if entry.zxid != zxid {
            let seen = format!("{} says it is {}", zxid_name(zxid), zxid_name(entry.zxid));
            return Err(violation(Rule::ValidTransaction, seen));
        }
        let answer = self.check_against_request(&entry, writes)?;
        // Evicting a local session closes a session that the log never opened. `Lifetimes` checks
        // such evictions.
        let evicts_local = self.locality != Locality::Global
            && matches!(&entry.change, Change::CloseSession { paths } if paths.is_empty())
            && !self.last.sessions.contains_key(&entry.session);
        let change = if evicts_local {
            &Change::Check
        } else {
            &entry.change
        };
        let effects = self
            .last
            .apply(entry.session, zxid, entry.time, change)
            .map_err(|Impossible(what)| {
                let seen = format!("{}: {what}", zxid_name(zxid));
                violation(Rule::ValidTransaction, seen)
            })?;
        if let Some(limits) = self.data_limits {
            let bytes = |state| memory::bytes_at(&self.last, state);
            let requests = writes.of(entry.session, entry.cxid);
            let may_use_reserve = memory::is_coordination(change)
                || requests
                    .iter()
                    .any(|(_, _, caller)| caller.has_scheme("super"));
            limits.check_growth(
                &self.last,
                zxid,
                bytes(zxid - 1),
                bytes(zxid),
                may_use_reserve,
            )?;
        }
        Ok(Moment {
            zxid,
            entry: Some(entry),
            answer,
            effects,
        })
    }

    /// Compares a transaction with the request behind it, and returns the correct answer to the
    /// request.
    fn check_against_request(
        &self,
        entry: &Entry,
        writes: &Writes<'_>,
    ) -> Result<Option<Answer>, Violation> {
        match &entry.change {
            _ if entry.is_restore() => return Ok(None),
            Change::CreateSession { .. } | Change::Reap { .. } | Change::Members { .. } => {
                return Ok(None);
            }
            Change::CloseSession { .. } => return Ok(Some(Answer::Void)),
            Change::Create(_)
            | Change::Delete { .. }
            | Change::SetData { .. }
            | Change::SetAcl { .. }
            | Change::Check
            | Change::Multi(_) => self.check_session(entry)?,
            Change::Error(_) => {}
        }
        let zxid = entry.zxid;
        let requests = writes.of(entry.session, entry.cxid);
        Rule::RequestedTransaction.checked();
        if requests.is_empty() {
            // Servers log errors of their own, such as the move of a session.
            if matches!(entry.change, Change::Error(_)) {
                return Ok(None);
            }
            let seen = format!(
                "{} is of session {:#x}, request {}, which nobody sent",
                zxid_name(zxid),
                entry.session,
                entry.cxid
            );
            return Err(Rule::RequestedTransaction.violated(seen).at(zxid));
        }
        if let Some(code) = error_code(&entry.change).filter(|code| REFUSALS.contains(code)) {
            return Ok(Some(Answer::Error(code)));
        }
        let mut expected = None;
        for (_, request, caller) in requests {
            if matches!(request, Request::CloseSession) {
                return Ok(None);
            }
            let mut writer = Writer::new(entry.session, caller, zxid, entry.time);
            if writer.has_quotas && self.are_quotas_changing(zxid) {
                Rule::WriteResult.excused(QUOTA_CHANGING);
                writer.has_quotas = false;
            }
            let (change, answer) = self.last.expect(writer, request);
            if is_same(&change, &entry.change) {
                return Ok(Some(answer));
            }
            expected = Some((request, caller, change));
        }
        let (request, caller, change) = expected.expect("there was a request");
        let seen = format!(
            "{}: {} was logged as \"{}\", but had to be \"{change}\"",
            zxid_name(zxid),
            request.words(),
            entry.change
        );
        let result = WrongResult {
            request,
            caller,
            expected: error_code(&change).unwrap_or(0),
            state: zxid - 1,
        };
        Err(result.explain(self, Rule::WriteResult.violated(seen).at(zxid)))
    }

    fn check_session(&self, entry: &Entry) -> Result<(), Violation> {
        if !self.last.closed.is_empty() {
            Rule::NoWriteAfterClose.checked();
        }
        if self.last.sessions.contains_key(&entry.session) {
            return Ok(());
        }
        // The top byte of a session id is the id of the server that opened it.
        let opened_by = entry.session.cast_unsigned() >> 56;
        let is_local = self.locality != Locality::Global
            && opened_by == entry.origin
            && !self.last.closed.contains(&entry.session);
        if is_local {
            return Ok(());
        }
        let state = if self.last.closed.contains(&entry.session) {
            "closed"
        } else {
            "unknown"
        };
        let seen = format!(
            "{} is of session {:#x}, which is {state}",
            zxid_name(entry.zxid),
            entry.session
        );
        Err(Rule::NoWriteAfterClose.violated(seen).at(entry.zxid))
    }
}

/// The code a transaction failed with.
pub(crate) fn error_code(change: &Change) -> Option<i32> {
    match change {
        Change::Error(code) => Some(*code),
        Change::Multi(parts) => parts
            .iter()
            .filter_map(error_code)
            .find(|code| *code != 0 && *code != sim_model::model::code::LATER_OPERATION),
        Change::CreateSession { .. }
        | Change::CloseSession { .. }
        | Change::Create(_)
        | Change::Delete { .. }
        | Change::Reap { .. }
        | Change::SetData { .. }
        | Change::SetAcl { .. }
        | Change::Members { .. }
        | Change::Check => None,
    }
}

/// Whether two transactions are equal. A failed multi may be logged by its parts or as one error.
fn is_same(one: &Change, other: &Change) -> bool {
    match (error_code(one), error_code(other)) {
        (None, None) => one == other,
        (one, other) => one == other,
    }
}
