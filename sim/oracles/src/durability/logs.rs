//! How the log on a disk may change: it grows without holes, is cut only on a leader's order, and
//! what was cut comes back only when a leader sends it again.

use super::{DAMAGED, Durability};
use crate::chains::follows;
use crate::collections::SortedSet;
use crate::image::{Change, Mark};
use crate::quorum_model::bit;
use crate::rule::Rule;
use crate::violation::Violation;
use sim_script::names::{server_name, zxid_name};
use zab_core::Summary;

/// What the log of one server may and may not do next.
#[derive(Clone, Debug, Default)]
pub(super) struct LogRules {
    /// Records that were cut and not sent again.
    removed: SortedSet<u64>,
    /// The lowest record to which a leader ordered the server to cut its log, since the server last acknowledged a
    /// whole plan; `None` without a cut.
    keeps: Option<u64>,
    /// The last record that the server's process applied.
    applied: u64,
    /// The highest commit point that the server's process knew.
    committed: u64,
    /// Whether the server leads an epoch that is announced.
    leads: bool,
}

impl LogRules {
    /// Of a log that was harmed from outside: nothing is known until it is whole again.
    pub(super) fn unknown() -> Self {
        LogRules {
            keeps: Some(0),
            ..LogRules::default()
        }
    }
}

pub(super) fn excuse_log_rules() {
    for rule in [
        Rule::LogContinuity,
        Rule::LogDurability,
        Rule::TruncationIsFinal,
        Rule::LogRetention,
        Rule::NoUnderclaim,
    ] {
        rule.excused(DAMAGED);
    }
}

impl Durability {
    /// The log on a disk has changed.
    pub(super) fn log_changed(&mut self, server: usize, change: &Change) -> Result<(), Violation> {
        if self.is_excused(server) {
            excuse_log_rules();
            return Ok(());
        }
        self.logs_have_no_holes(server, &change.added)?;
        for (zxid, chain) in &change.added {
            self.chains.histories_match(server, *zxid, *chain)?;
        }
        self.records_claim_enough(server, change)?;
        if change.is_rebased {
            Rule::CommittedSnapshot.checked();
            Rule::LogRetention.checked();
            self.bases_are_committed(server)?;
        }
        self.log_reaches_back(server, change)?;
        self.leaders_cut_nothing(server, &change.removed)?;
        self.nothing_vanishes_unordered(server, &change.removed)?;
        self.nothing_rises_again(server, &change.added)?;
        if !change.removed.is_empty() {
            Rule::LogDurability.checked();
        }
        let rules = &mut self.logs[server];
        let removed = change.removed.iter().map(|(zxid, _)| *zxid);
        rules.removed.extend(removed);
        self.leaders_are_complete(server)
    }

    /// A record follows the record before it, and the first record follows the base.
    fn logs_have_no_holes(&self, server: usize, added: &[Mark]) -> Result<(), Violation> {
        let image = &self.images[server];
        for (zxid, _) in added {
            Rule::LogContinuity.checked();
            let before = image.before(*zxid);
            if !follows(before, *zxid) {
                let seen = format!(
                    "{} holds {} right behind {}",
                    server_name(server),
                    zxid_name(*zxid),
                    zxid_name(before)
                );
                let violation = Rule::LogContinuity.violated(seen).server(server);
                return Err(violation.at(*zxid).at(before));
            }
        }
        Ok(())
    }

    /// A new batch of records states that all earlier batches are durable. Recovery tells corruption from a torn write by
    /// these statements, and faults corrupt only what is stated. So a server that states too little must fail here, or it
    /// would steer the faults away from its own mistake.
    fn records_claim_enough(&mut self, server: usize, change: &Change) -> Result<(), Violation> {
        let is_appended = self.recovered & bit(server) != 0 && change.removed.is_empty();
        let Some((first, _)) = change.added.first().filter(|_| is_appended) else {
            return Ok(());
        };
        Rule::NoUnderclaim.checked();
        let image = &self.images[server];
        let durable = image.before(*first);
        if image.proven() >= durable || durable <= image.base.0 {
            return Ok(());
        }
        let seen = format!(
            "{} wrote {} when its disk held {}, and the log states only {} as durable",
            server_name(server),
            zxid_name(*first),
            zxid_name(durable),
            zxid_name(image.proven())
        );
        Err(Rule::NoUnderclaim.violated(seen).server(server).at(*first))
    }

    /// A snapshot that a log begins with is of committed state, and of the right history.
    fn bases_are_committed(&self, server: usize) -> Result<(), Violation> {
        let (zxid, chain) = self.images[server].base;
        let is_committed = zxid <= self.last_committed();
        if is_committed && self.chains.get(zxid).is_none_or(|known| known == chain) {
            return Ok(());
        }
        let seen = format!(
            "{} has a snapshot of {}, and {} is committed",
            server_name(server),
            zxid_name(zxid),
            zxid_name(self.last_committed())
        );
        Err(Rule::CommittedSnapshot
            .violated(seen)
            .server(server)
            .at(zxid))
    }

    /// The newest snapshot may turn out damaged: an older one is worth something only with all records behind it.
    fn log_reaches_back(&self, server: usize, change: &Change) -> Result<(), Violation> {
        let Some(zxid) = change.left else {
            return Ok(());
        };
        let seen = format!(
            "{} keeps a snapshot of {}, and its log begins behind it",
            server_name(server),
            zxid_name(zxid)
        );
        Err(Rule::LogRetention.violated(seen).server(server).at(zxid))
    }

    /// From its announcement to the end of its term a leader's history only grows.
    fn leaders_cut_nothing(&self, server: usize, removed: &[Mark]) -> Result<(), Violation> {
        if self.logs[server].leads {
            Rule::LeaderAppendOnly.checked();
        }
        let Some((zxid, _)) = removed.first().filter(|_| self.logs[server].leads) else {
            return Ok(());
        };
        let seen = format!("{} leads and cut {}", server_name(server), zxid_name(*zxid));
        Err(Rule::LeaderAppendOnly
            .violated(seen)
            .server(server)
            .at(*zxid))
    }

    /// What was durable stays, unless a leader ordered it to be cut.
    fn nothing_vanishes_unordered(&self, server: usize, removed: &[Mark]) -> Result<(), Violation> {
        let keeps = self.logs[server].keeps;
        let unordered = removed
            .iter()
            .find(|(zxid, _)| keeps.is_none_or(|keeps| *zxid <= keeps));
        let Some((zxid, _)) = unordered else {
            return Ok(());
        };
        let seen = format!(
            "{} held {} durably, and no leader ordered it to be cut",
            server_name(server),
            zxid_name(*zxid)
        );
        Err(Rule::LogDurability.violated(seen).server(server).at(*zxid))
    }

    /// What was cut comes back only if a leader sends it again.
    fn nothing_rises_again(&self, server: usize, added: &[Mark]) -> Result<(), Violation> {
        let removed = &self.logs[server].removed;
        if !removed.is_empty() {
            Rule::TruncationIsFinal.checked();
        }
        let Some((zxid, _)) = added.iter().find(|(zxid, _)| removed.contains(zxid)) else {
            return Ok(());
        };
        let seen = format!(
            "{} holds {} again, which was cut and not sent again",
            server_name(server),
            zxid_name(*zxid)
        );
        Err(Rule::TruncationIsFinal
            .violated(seen)
            .server(server)
            .at(*zxid))
    }

    /// A leader sends a server a record.
    pub fn sent_to(&mut self, server: usize, zxid: u64) {
        self.logs[server].removed.remove(&zxid);
    }

    /// A leader orders a server to keep `last` as its last record at most; 0 for a snapshot, which
    /// replaces the log.
    pub fn ordered_to_keep(&mut self, server: usize, last: u64) {
        if let Some(provable) = &mut self.provable[server] {
            *provable = last.min(*provable);
        }
        let keeps = &mut self.logs[server].keeps;
        *keeps = Some(keeps.map_or(last, |keeps| keeps.min(last)));
    }

    /// A server acknowledged the whole plan of a leader.
    pub fn synchronised(&mut self, server: usize) {
        self.logs[server].keeps = None;
        self.refilling &= !bit(server);
        // The leader's history may end before records that were lost to corruption.
        if let Some(provable) = &mut self.provable[server] {
            *provable = self.images[server].last().min(*provable);
        }
    }

    /// A server announces itself as the leader, or leads no more.
    pub fn leads(&mut self, server: usize, leads: bool) {
        self.logs[server].leads = leads;
    }

    /// A server's process begins with its state at `applied`.
    pub fn began(&mut self, server: usize, applied: u64) {
        self.forget_owed(server);
        let rules = &mut self.logs[server];
        rules.applied = applied;
        rules.committed = 0;
        rules.leads = false;
    }

    /// Records that a server applied are committed, and on its own disk unless it applies ahead. Records that a server
    /// believes to be durable are on its disk. The server's commit point never falls.
    pub(super) fn applied_is_durable(
        &mut self,
        server: usize,
        now: &Summary,
        applied: u64,
    ) -> Result<(), Violation> {
        let rules = &mut self.logs[server];
        let (was_applied, was_committed) = (rules.applied, rules.committed);
        (rules.applied, rules.committed) = (applied, now.committed.0);
        let violation = |rule: Rule, seen: String, zxid| {
            let seen = format!("{} {seen}", server_name(server));
            Err(rule.violated(seen).server(server).at(zxid))
        };
        Rule::CommitPoint.checked();
        if applied < was_applied || now.committed.0 < was_committed {
            let (applied, committed) = (zxid_name(applied), zxid_name(now.committed.0));
            let seen = format!("went back to {applied} applied and {committed} committed");
            return violation(Rule::CommitPoint, seen, was_committed);
        }
        if applied > now.committed.0 {
            let committed = zxid_name(now.committed.0);
            let seen = format!("applied {} and committed {committed}", zxid_name(applied));
            return violation(Rule::CommitPoint, seen, applied);
        }
        let image = &self.images[server];
        // A leader's snapshot has taken the place of a longer log, and its server is about to hear
        // of it.
        let is_replaced = !now.settled && image.base.0 > 0 && image.last() == image.base.0;
        let durable = (!is_replaced).then_some(now.durable.0);
        let applied = (!self.applies_ahead).then_some(applied);
        for zxid in [applied, durable].into_iter().flatten() {
            if !image.has(zxid) && !self.lost[server] {
                let last = zxid_name(image.last());
                let seen = format!("relies on {}, and its disk ends at {last}", zxid_name(zxid));
                return violation(Rule::CommitPoint, seen, zxid);
            }
        }
        Ok(())
    }
}
