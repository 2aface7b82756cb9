//! Checks that a learner gets a snapshot, or is dropped for lagging, only if it must. The *window* is the recent log that
//! a server keeps in memory for its learners.

use super::link::Stage;
use super::{Link, Links};
use crate::ledger::Ledger;
use crate::quorum_model::{Servers, bit};
use crate::rule::Rule;
use crate::violation::Violation;
use sim_model::peer_frames::RECORD_OVERHEAD_BYTES;
use sim_script::names::{server_name, zxid_name};
use zab_core::{Phase, Role, Summary};
use zk_types::Zxid;

/// A full window is trimmed by this part of its limit.
const TRIM_DIVISOR: usize = 64;

/// Whatever its memory limit, a server keeps this many windows for a learner that lags.
const PINNED_WINDOWS_MIN: usize = 4;

impl Links {
    /// Whether the learner needs records that are no longer in memory, and too many to keep for it.
    pub(super) fn has_left_window(&self, link: &Link, zab: &Summary, ledger: &Ledger) -> bool {
        if link.stage < Stage::CatchingUp || link.sent >= zab.window_start.0 {
            return false;
        }
        let records = ledger.entries().iter().map(|it| &it.record);
        let gone = records.filter(|it| link.sent < it.zxid.0 && it.zxid <= zab.window_start);
        let gone_bytes: usize = gone
            .map(|it| it.body_length() + RECORD_OVERHEAD_BYTES)
            .sum();
        let limit = PINNED_WINDOWS_MIN * self.limits.window_bytes_min;
        gone_bytes + zab.window_bytes >= limit - limit / TRIM_DIVISOR
    }

    /// A learner serves soon after NEWLEADER, so it must have been sent what it had missed.
    pub(super) fn check_caught_up(&self, link: &Link) -> Result<(), Violation> {
        let owed = link.committed_before_plan;
        self.require(Rule::LegalMessages, link.sent >= owed, || {
            format!(
                "sends {} NEWLEADER after {}, although {} was committed before it joined",
                link.name(),
                zxid_name(link.sent),
                zxid_name(owed)
            )
        })
    }

    /// `outgrown` are the servers whose memory the data has ever outgrown.
    pub(crate) fn check_offers(
        &self,
        zab: &Summary,
        ledger: &Ledger,
        outgrown: Servers,
    ) -> Result<(), Violation> {
        for (learner, epoch_ends) in &self.step.snapshot_offers {
            let common = last_committed_of(epoch_ends, ledger).min(zab.committed);
            let is_needed = common < zab.window_start;
            if !is_needed && outgrown & bit(*learner) != 0 {
                Rule::NeededSnapshot
                    .excused("because the learner skips states that do not fit its memory");
                continue;
            }
            self.require(Rule::NeededSnapshot, is_needed, || {
                format!(
                    "sends {} a snapshot, although that has {}, and all records after {} are in memory",
                    server_name(*learner),
                    zxid_name(common.0),
                    zxid_name(zab.window_start.0)
                )
            })?;
        }
        Ok(())
    }

    /// A leader begins to synchronise a learner at once, unless that needs a snapshot.
    pub(crate) fn check_plans(
        &self,
        zab: &Summary,
        ledger: &Ledger,
        outgrown: Servers,
    ) -> Result<(), Violation> {
        let leads = matches!(zab.role, Role::LeadingPrepare { .. } | Role::Leading { .. });
        if !leads || zab.phase == Phase::Discovery || !self.step.is_complete {
            return Ok(());
        }
        for link in self
            .learners()
            .filter(|it| it.stage == Stage::AwaitsPlan && it.is_open())
        {
            let common = last_committed_of(&link.epoch_ends, ledger).min(zab.committed);
            let may_wait = common < zab.window_start;
            if !may_wait && outgrown & bit(link.peer) != 0 {
                Rule::PromptJoin
                    .excused("because the learner skips states that do not fit its memory");
                continue;
            }
            self.require(Rule::PromptJoin, may_wait, || {
                format!(
                    "owes {} its records after {}",
                    link.name(),
                    zxid_name(common.0)
                )
            })?;
        }
        Ok(())
    }

    /// The last record that left the window must not have fitted into it.
    pub(crate) fn check_trimming(
        &mut self,
        zab: &Summary,
        ledger: &Ledger,
    ) -> Result<(), Violation> {
        // Only in broadcast is a log neither truncated nor replaced.
        let start =
            (zab.phase == Phase::Broadcast && !self.links.is_empty()).then_some(zab.window_start);
        let before = std::mem::replace(&mut self.window_start, start);
        let dropped = start.filter(|start| before.is_some_and(|before| before < *start));
        let Some(dropped) = dropped.and_then(|zxid| ledger.find(zxid)) else {
            return Ok(());
        };
        let bytes = ledger.entries()[dropped].record.body_length() + RECORD_OVERHEAD_BYTES;
        let (kept, limit) = (zab.window_bytes, self.limits.window_bytes_min);
        self.require(
            Rule::LogWindow,
            kept + bytes >= limit - limit / TRIM_DIVISOR,
            || format!("trims its window to {kept} bytes; the limit is {limit}"),
        )
    }
}

/// The last committed record of a log, given its last record of each epoch.
fn last_committed_of(epoch_ends: &[u64], ledger: &Ledger) -> Zxid {
    let in_epoch = |end: &u64| {
        let entries = ledger.entries();
        let earlier = &entries[..entries.partition_point(|it| it.record.zxid.0 <= *end)];
        Some(earlier.last()?.record.zxid).filter(|zxid| zxid.epoch() == Zxid(*end).epoch())
    };
    epoch_ends
        .iter()
        .rev()
        .find_map(in_epoch)
        .unwrap_or(Zxid::ZERO)
}
