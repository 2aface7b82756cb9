//! Leaves files that are not whole alone until the first write. Meanwhile the log is empty and in
//! memory, and its tasks wait.
//!
//! ```text
//! waiting ──first write──▶ last verdict ──unchanged──▶ renaming ──▶ an ordinary log
//!    └─────────a verdict differs──┴──▶ outdated: recover again
//! ```

use super::Wal;
use super::work::InFlight;
use crate::disk::VERDICT_TASK;
use crate::format::names;
use crate::{Defect, Directory, DiskOp, DiskTask, Lane, Misuse, TaskId};
use alloc::collections::VecDeque;
use alloc::string::String;
use alloc::vec::Vec;
use zk_types::{ServerId, mutant};

/// The renaming's last sync of each directory, which reports its free space.
const LOG_MEASURED: TaskId = TaskId(VERDICT_TASK.0 + 1);
const REPLACED: TaskId = TaskId(VERDICT_TASK.0 + 2);

/// What has become of files that were not whole; see [`Wal::poll_replacement`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Replacement {
    /// They have changed, and may be whole now. This log will never write: drop it, and recover
    /// again.
    Outdated,
    /// They were renamed, and the log has new files.
    #[non_exhaustive]
    Done {
        /// The prefix added to their names.
        prefix: String,
    },
}

#[derive(Clone, Debug)]
pub(crate) struct OldFiles {
    defect: Defect,
    /// Of the verdict from which the log was built.
    summary: u64,
    prefix: String,
    /// The operations that rename the old files and create new ones.
    plan: Vec<DiskOp>,
    stage: Stage,
    /// The verdicts that were issued and have not ended.
    verdicts: u32,
    tasks: VecDeque<DiskTask>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Waiting,
    LastVerdict,
    Renaming,
    Outdated,
}

impl OldFiles {
    pub(crate) fn new(defect: Defect, summary: u64, prefix: String, plan: Vec<DiskOp>) -> Self {
        OldFiles {
            defect,
            summary,
            prefix,
            plan,
            stage: Stage::Waiting,
            verdicts: 0,
            tasks: VecDeque::new(),
        }
    }

    pub(super) fn poll_task(&mut self) -> Option<DiskTask> {
        self.tasks.pop_front()
    }

    fn issue_verdict(&mut self, me: ServerId) {
        self.verdicts += 1;
        // `DiskTask::run` takes the server's id from the offset.
        self.tasks.push_back(DiskTask {
            lane: Lane::Background(Directory::Log),
            op: DiskOp::Read {
                file: names::identity(),
                offset: me.0,
                bytes_max: 0,
            },
            id: Some(VERDICT_TASK),
        });
    }

    fn issue_plan(&mut self) {
        self.stage = Stage::Renaming;
        let last_sync = |directory| {
            let sync = DiskOp::SyncDirectory { directory };
            self.plan.iter().rposition(|op| *op == sync)
        };
        let (log, data) = (last_sync(Directory::Log), last_sync(Directory::Data));
        assert_eq!(data, Some(self.plan.len() - 1), "the plan ends with a sync");
        for (index, op) in self.plan.drain(..).enumerate() {
            let id = (Some(index) == log).then_some(LOG_MEASURED);
            let id = id.or((Some(index) == data).then_some(REPLACED));
            let lane = Lane::Log;
            self.tasks.push_back(DiskTask { lane, op, id });
        }
    }
}

impl Wal {
    /// Why recovery has left the files alone and returned an empty log, as long as they are
    /// unchanged. See [`crate::Repair::Peers`].
    pub fn defect(&self) -> Option<&Defect> {
        let old = self.old_files.as_ref()?;
        (old.stage != Stage::Renaming).then_some(&old.defect)
    }

    /// Reads the files again, if there is a [`Wal::defect`]. Call this from time to time: a missing
    /// file may arrive, and a read error may pass.
    pub fn repeat_verdict(&mut self) {
        if let Some(old) = &mut self.old_files
            && (old.stage, old.verdicts) == (Stage::Waiting, 0)
        {
            old.issue_verdict(self.config.me);
        }
    }

    /// How a [`Wal::defect`] has ended, once.
    #[inline]
    pub fn poll_replacement(&mut self) -> Option<Replacement> {
        self.replacement.take()
    }

    pub(super) fn hold_writes(&mut self) {
        self.in_flight = Some((REPLACED, InFlight::OldFiles));
        mutant!("files-set-aside-at-the-start", self.replace_old_files());
    }

    /// Called for each write. A verdict that began earlier does not count: the files may have
    /// returned while it read them.
    #[inline]
    pub(super) fn replace_old_files(&mut self) {
        if let Some(old) = &mut self.old_files
            && old.stage == Stage::Waiting
        {
            old.stage = Stage::LastVerdict;
            old.issue_verdict(self.config.me);
        }
    }

    #[cold]
    pub(super) fn on_old_files_task(&mut self, id: TaskId, answer: &[u8]) -> Result<(), Misuse> {
        let old = self.old_files.as_mut().expect("the caller has checked");
        match (id, old.stage) {
            (VERDICT_TASK, stage) if old.verdicts > 0 => {
                old.verdicts -= 1;
                let has_changed = !answer.is_empty() && answer != old.summary.to_be_bytes();
                mutant!("returned-files-ignored", has_changed = false);
                if has_changed && stage != Stage::Outdated {
                    old.stage = Stage::Outdated;
                    self.replacement = Some(Replacement::Outdated);
                } else if (stage, old.verdicts) == (Stage::LastVerdict, 0) {
                    old.issue_plan();
                }
            }
            (LOG_MEASURED, Stage::Renaming) => self.measure(answer),
            (REPLACED, Stage::Renaming) => {
                let prefix = core::mem::take(&mut old.prefix);
                self.replacement = Some(Replacement::Done { prefix });
                (self.old_files, self.in_flight) = (None, None);
                self.room.log_waits = false;
                self.measure(answer);
                self.begin();
            }
            _ => return Err(Misuse::UnknownTask(id)),
        }
        Ok(())
    }
}
