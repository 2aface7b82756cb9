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
use crate::format::{names, slots};
use crate::{Defect, Directory, DiskOp, DiskTask, File, Lane, Misuse, TaskId};
use alloc::collections::VecDeque;
use alloc::string::String;
use alloc::vec::Vec;
use xxhash_rust::xxh3::xxh3_64;
use zk_types::mutant;

/// The renaming's last sync of each directory, which reports its free space.
const LOG_MEASURED: TaskId = TaskId(VERDICT_TASK.0 + 1);
const REPLACED: TaskId = TaskId(VERDICT_TASK.0 + 2);
/// The read of the first [`Sample`]. The others follow.
const FIRST_SAMPLE: u64 = VERDICT_TASK.0 + 3;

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

/// How a file began when the log was opened. It stands in for a verdict that the shell cannot run.
#[derive(Clone, Debug)]
pub(crate) struct Sample {
    file: File,
    hash: u64,
}

impl Sample {
    /// `start` has the first [`slots::FILE_BYTES`] of the file, or none if it is missing.
    pub(crate) fn new(file: File, start: &[u8]) -> Sample {
        let hash = xxh3_64(start);
        Sample { file, hash }
    }
}

#[derive(Clone, Debug)]
pub(crate) struct OldFiles {
    defect: Defect,
    /// Of the verdict from which the log was built.
    summary: u64,
    samples: Vec<Sample>,
    prefix: String,
    /// The operations that rename the old files and create new ones.
    plan: Vec<DiskOp>,
    stage: Stage,
    /// The verdicts and reads of samples that were issued and have not ended.
    checks: u32,
    is_log_measured: bool,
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
    pub(crate) fn new(
        defect: Defect,
        (summary, samples): (u64, Vec<Sample>),
        prefix: String,
        plan: Vec<DiskOp>,
    ) -> Self {
        OldFiles {
            defect,
            summary,
            samples,
            prefix,
            plan,
            stage: Stage::Waiting,
            checks: 0,
            is_log_measured: false,
            tasks: VecDeque::new(),
        }
    }

    pub(super) fn poll_task(&mut self) -> Option<DiskTask> {
        self.tasks.pop_front()
    }

    fn issue_verdict(&mut self) {
        self.issue_check(VERDICT_TASK, names::identity(), 0);
    }

    fn issue_check(&mut self, id: TaskId, file: File, bytes_max: u32) {
        self.checks += 1;
        self.tasks.push_back(DiskTask {
            lane: Lane::Background(file.directory),
            op: DiskOp::Read {
                file,
                offset: 0,
                bytes_max,
            },
            id: Some(id),
        });
    }

    /// Whether the answer shows that the files have changed; `None` if no such check is under way.
    fn end_check(&mut self, id: TaskId, answer: &[u8]) -> Option<bool> {
        let differs = if id == VERDICT_TASK {
            answer != self.summary.to_be_bytes()
        } else {
            let index = usize::try_from(id.0.checked_sub(FIRST_SAMPLE)?).ok()?;
            xxh3_64(answer) != self.samples.get(index)?.hash
        };
        self.checks = self.checks.checked_sub(1)?;
        // If an empty answer meant that nothing has changed:
        // 1. A server starts before its log directory is mounted. The mount follows.
        // 2. A leader appears, and the server creates a new promise and log.
        // 3. Those overwrite the files that have returned.
        if id == VERDICT_TASK && answer.is_empty() {
            mutant!("empty-verdict-trusted", return Some(false));
            let bytes = u32::try_from(slots::FILE_BYTES).expect("metadata is small");
            for (id, sample) in (FIRST_SAMPLE..).zip(self.samples.clone()) {
                self.issue_check(TaskId(id), sample.file, bytes);
            }
        }
        // A read that failed is empty too.
        Some(differs && !answer.is_empty())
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

/// # Optional: repair by peers
///
/// With [`crate::Repair::Peers`], recovery returns an empty log with a [`Wal::defect`] if data is
/// missing or corrupt. The first write to that log renames the old files aside, so write only for a
/// leader.
///
/// A missing disk may just be mounted late. The log therefore reads the old files again before its
/// first write, and at each [`Wal::repeat_verdict`]. You must check [`Wal::poll_replacement`]: if
/// the files have changed, it reports [`Replacement::Outdated`], and the log never writes. Drop it,
/// and recover again.
impl Wal {
    /// Why recovery has left the files alone and returned an empty log, as long as they are
    /// unchanged. See [`crate::Repair::Peers`].
    ///
    /// The first [`Wal::flush`] of a queued request, or [`Wal::stage_into`], begins to replace
    /// them. A snapshot does not, and settles only after that.
    pub fn defect(&self) -> Option<&Defect> {
        let old = self.old_files.as_ref()?;
        (old.stage != Stage::Renaming).then_some(&old.defect)
    }

    /// Reads the files again, if there is a [`Wal::defect`]. Call this from time to time: a missing
    /// file may arrive, and a read error may pass.
    pub fn repeat_verdict(&mut self) {
        if let Some(old) = &mut self.old_files
            && (old.stage, old.checks) == (Stage::Waiting, 0)
        {
            old.issue_verdict();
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
            old.issue_verdict();
        }
    }

    #[cold]
    pub(super) fn on_old_files_task(&mut self, id: TaskId, answer: &[u8]) -> Result<(), Misuse> {
        let old = self.old_files.as_mut().expect("the caller has checked");
        match (id, old.stage) {
            (LOG_MEASURED, Stage::Renaming) if !old.is_log_measured => {
                old.is_log_measured = true;
                self.measure(answer);
            }
            (REPLACED, Stage::Renaming) => {
                let prefix = core::mem::take(&mut old.prefix);
                self.replacement = Some(Replacement::Done { prefix });
                (self.old_files, self.in_flight) = (None, None);
                self.room.log_waits = None;
                self.measure(answer);
                self.begin();
            }
            (_, stage) => {
                let has_changed = old.end_check(id, answer).ok_or(Misuse::UnknownTask(id))?;
                mutant!("returned-files-ignored", has_changed = false);
                if has_changed || stage == Stage::Outdated {
                    old.stage = Stage::Outdated;
                    // An answer that was still due would reach the log that replaces this one.
                    self.replacement = (old.checks == 0).then_some(Replacement::Outdated);
                } else if (stage, old.checks) == (Stage::LastVerdict, 0) {
                    old.issue_plan();
                    // Samples cannot cover the names of all later segments, so those skip a random
                    // distance, beyond any segment that may have returned.
                    if id != VERDICT_TASK {
                        let next = &mut self.segments.next_generation;
                        *next = next.saturating_add(1 << 32 | self.storage_id >> 32);
                        self.segments.floor_generation = *next;
                    }
                }
            }
        }
        Ok(())
    }
}
