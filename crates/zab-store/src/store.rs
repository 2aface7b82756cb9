//! Storage for a replicated state: the protocol's writes, snapshots taken while records are
//! applied, and snapshots that a leader sends.
//!
//! The caller owns the state, and lends it as a [`SnapshotSource`] and a [`Loader`].

mod backoff;
mod history;
mod idle;
mod installing;
mod invariants;
mod not_whole;
mod recovery;
mod reloading;
mod scrubbing;
mod set_aside;
mod snapshots;
mod start;
mod undo;

pub use installing::Loader;
pub use snapshots::{SnapshotPolicy, SnapshotSource};
#[doc(hidden)]
pub use start::{Listed, Start};

use alloc::collections::VecDeque;
use alloc::string::String;
use alloc::vec::Vec;
use backoff::Backoff;
use core::time::Duration;
use idle::Idle;
use installing::Staged;
use not_whole::NotWhole;
use reloading::{RELOAD_TICKET, Reload};
use scrubbing::Scrubbing;
use set_aside::SetAside;
use snapshots::{BASE_TICKET, PROMISE_TICKET, SnapshotState};
use wal::{
    Directory, Disk, DiskTask, File, FreeSpace, Lane, Recovered, RecoveryError, Settled, TaskId,
    Ticket as WalTicket, VectoredTask, Wal, WalConfig,
};
use zab_core::QuorumRule;
use zab_core::io::{Input as ZabInput, Output as ZabOutput};
use zab_core::{Role, Ticket};
use zk_types::{
    Bytes, Chain, EpochSegments, Instant, Membership, Record, SnapshotId, SnapshotMeta, Zxid,
};

/// The `expect` message for log calls that fail only on misuse.
const CONTRACT: &str = "the protocol and the store keep the log's contract";

/// The log and the snapshots of one server.
///
/// After each input, call [`Store::settle`] and [`Store::pump_snapshot`], then drain
/// [`Store::poll_effect`] and [`Store::poll_task`]. Call [`Store::on_timeout`] at
/// [`Store::next_deadline`].
#[derive(Clone)]
pub struct Store {
    wal: Wal,
    policy: SnapshotPolicy,
    /// The history that the state has applied.
    applied: SnapshotMeta,
    is_serving: bool,
    records_since_snapshot: u32,
    snapshot: SnapshotState,
    /// Whether a learner waits for that snapshot.
    is_snapshot_awaited: bool,
    /// The log size that the running snapshot's progress allows; see
    /// [`SnapshotPolicy::log_lead_bytes`].
    paced_log_bytes: u64,
    /// When a learner was last sent part of a snapshot.
    sent_at: Option<Instant>,
    /// Delays the next snapshot after one that could not be read back.
    snapshot_backoff: Backoff,
    staged: Option<Staged>,
    /// An install whose failure is reported only after a pause, because each report costs the
    /// leader a new snapshot.
    refused_install: Option<(Instant, Ticket)>,
    install_backoff: Backoff,
    /// The history that replaces `applied` once the disk has its snapshot.
    installing: Option<(WalTicket, SnapshotMeta)>,
    /// The snapshot being installed, if it was not loaded while it arrived.
    unloaded: Option<SnapshotId>,
    reload: Option<Reload>,
    set_aside: SetAside,
    not_whole: NotWhole,
    start: Start,
    former_members: Option<Membership>,
    unlisted_rules: Option<(Option<QuorumRule>, QuorumRule)>,
    scrubbing: Scrubbing,
    idle: Idle,
    /// When each snapshot within reach of the log was complete, oldest first.
    snapshot_times: Vec<undo::SnapshotTime>,
    /// The tasks that the log waits for, apart from reads.
    writes: VecDeque<(TaskId, PendingWrite)>,
    /// The syncs that were polled since the last task with an ID, which ends a request.
    syncs_in_request: usize,
    effects: VecDeque<Effect>,
}

/// An action from [`Store::poll_effect`]. Carry them out in order.
#[derive(Clone, Debug)]
pub enum Effect {
    /// Pass an input to the protocol.
    Zab(ZabInput),
    /// A leader's snapshot is durable: replace the state with the one in the [`Loader`].
    Installed,
    /// Free the state, and serve nothing until [`Effect::Installed`]. Requires
    /// [`SnapshotPolicy::kept_state_bytes_max`].
    Unload,
    /// The snapshot that should follow [`Effect::Unload`] is unreadable. Stop, so that recovery
    /// deals with the file.
    ReloadFailed(File),
    /// A snapshot of the state is durable.
    SnapshotTaken {
        /// The last record in it.
        zxid: Zxid,
        /// How long it took; unknown if it completed after it was abandoned.
        took: Option<Duration>,
    },
    /// The base snapshot from [`Store::begin_base`] is durable.
    BaseWritten {
        /// The snapshot file.
        id: SnapshotId,
        /// The history that it covers.
        meta: SnapshotMeta,
    },
    /// The state had diverged, so the log and snapshots were renamed out of the way. Reset the
    /// state to the initial one.
    SetAside {
        /// The prefix added to their file names.
        prefix: String,
    },
    /// The background scrub found a corrupt file. A new snapshot follows, so that recovery will not
    /// need that file.
    Corrupt(File),
    /// A leader's snapshot was not proven to continue the log, so the files that it replaced were
    /// renamed instead of deleted.
    ReplacedFilesKept {
        /// The prefix of their new names.
        prefix: String,
    },
    /// This server's new snapshot failed [`SnapshotSource::verify_snapshot`] for this reason, so
    /// the log is kept.
    SnapshotFailed(String),
    /// The [`Loader`] refused a leader's snapshot for this reason. The protocol asks for another
    /// after a pause.
    SnapshotRefused(String),
    /// A leader is there, so the files that were not whole have been renamed.
    OldFilesSetAside {
        /// The prefix of their new names.
        prefix: String,
    },
    /// The files that were not whole have changed. Drop the server, and start it again.
    Restart,
}

impl Store {
    /// Recovers from `disk`, and leaves the state at the newest snapshot in `loader`. `listed` has
    /// the members in the server's configuration, or none if it is standalone. They take the place
    /// of `config.repair`, and other voters in damaged files count only if they are newer.
    /// `new_storage_id` should be random; it is used if the disk is empty.
    ///
    /// # Errors
    /// When the disk fails, or holds data that this server must not start from.
    pub fn open_listed<D: Disk>(
        (config, listed): (&WalConfig, &Membership),
        policy: SnapshotPolicy,
        disk: &mut D,
        new_storage_id: u64,
        loader: &mut dyn Loader,
    ) -> Result<(Store, Recovered), RecoveryError<D::Error>> {
        let listed = (Listed::of(listed, config.me), listed.version());
        Store::recover(config, listed, policy, disk, new_storage_id, loader)
    }

    /// As [`Store::open_listed`], for a server that may ask to run standalone.
    #[doc(hidden)]
    pub fn recover<D: Disk>(
        config: &WalConfig,
        (listed, listed_version): (Listed, u64),
        policy: SnapshotPolicy,
        disk: &mut D,
        new_storage_id: u64,
        loader: &mut dyn Loader,
    ) -> Result<(Store, Recovered), RecoveryError<D::Error>> {
        let mut recovery = config.clone();
        if policy.undo_window.is_some() {
            recovery.snapshots_kept = WalConfig::SNAPSHOTS_KEPT_MAX;
        }
        loader.discard();
        let mut sink = recovery::Deciding {
            loader,
            me: config.me,
            listed,
            listed_version,
            start: Start::Refused,
            former_members: None,
            unlisted_rules: None,
        };
        let (mut wal, recovered) = Wal::recover(recovery, disk, new_storage_id, &mut sink)?;
        if policy.undo_window.is_some() {
            wal.enable_undo(config.snapshots_kept);
        }
        let applied = match &recovered.base {
            Some((_, meta)) => meta.clone(),
            None => empty_history(),
        };
        let idle = Idle::new(config.me, policy.tick);
        let store = Store {
            wal,
            policy,
            applied,
            is_serving: false,
            records_since_snapshot: 0,
            snapshot: SnapshotState::Idle,
            is_snapshot_awaited: false,
            paced_log_bytes: 0,
            sent_at: None,
            snapshot_backoff: Backoff::default(),
            staged: None,
            refused_install: None,
            install_backoff: Backoff::default(),
            installing: None,
            unloaded: None,
            reload: None,
            set_aside: SetAside::default(),
            not_whole: NotWhole::default(),
            start: sink.start,
            former_members: sink.former_members,
            unlisted_rules: sink.unlisted_rules,
            scrubbing: Scrubbing::default(),
            idle,
            snapshot_times: Vec::new(),
            writes: VecDeque::new(),
            syncs_in_request: 0,
            effects: VecDeque::new(),
        };
        Ok((store, recovered))
    }

    /// How the server must start.
    #[doc(hidden)]
    pub fn start(&self) -> Start {
        self.start
    }

    /// The log, for queries.
    pub fn wal(&self) -> &Wal {
        &self.wal
    }

    /// See [`Wal::run_standalone`].
    pub fn run_standalone(&mut self) {
        self.wal.run_standalone();
    }

    /// The last record that the state has applied.
    pub fn applied(&self) -> Zxid {
        self.applied.zxid
    }

    /// What a snapshot that begins now would say about its history.
    #[doc(hidden)]
    pub fn applied_meta(&self) -> &SnapshotMeta {
        &self.applied
    }

    /// Records that the state has applied `record`.
    ///
    /// # Panics
    /// When it does not follow the previous one.
    #[inline]
    pub fn on_applied(&mut self, record: &Record) {
        self.applied.segments.push(record.zxid);
        self.applied.chain = record.chain;
        self.applied.zxid = record.zxid;
        self.records_since_snapshot = self.records_since_snapshot.saturating_add(1);
    }

    /// Makes the record that is being applied count as this many towards the next snapshot, but at
    /// least as one.
    #[doc(hidden)]
    pub fn count_as_records(&mut self, count: u32) {
        let more = count.saturating_sub(1);
        self.records_since_snapshot = self.records_since_snapshot.saturating_add(more);
    }

    /// The server's role changed.
    pub fn on_role(&mut self, role: Role, loader: &mut dyn Loader) {
        self.is_serving = matches!(role, Role::Leading { .. } | Role::Following { .. });
        if self.is_serving {
            // The server caught up from its leader's log, without the rest of a snapshot.
            self.abandon_staged(loader);
        }
    }

    /// Carries out what the protocol asks of the disk.
    ///
    /// # Panics
    /// When the output is not for the disk.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the caller sorts the outputs"
    )]
    pub fn on_zab_output(
        &mut self,
        now: Instant,
        output: ZabOutput,
        source: &mut dyn SnapshotSource,
        loader: &mut dyn Loader,
    ) {
        match output {
            ZabOutput::WritePromise { ticket, promise } => {
                self.wal.write_promise(WalTicket(ticket.0), promise);
            }
            ZabOutput::WriteHistory { ticket, history } => {
                self.wal
                    .write_history(WalTicket(ticket.0), history::encode(&history));
            }
            ZabOutput::AppendBatch { ticket, records } => {
                for (ticket, record) in records.with_tickets(ticket) {
                    self.wal
                        .try_append_verified(WalTicket(ticket.0), record.clone())
                        .expect(CONTRACT);
                    self.idle.appended = record.zxid;
                }
            }
            ZabOutput::Truncate { ticket, to } => self
                .wal
                .try_truncate(WalTicket(ticket.0), to)
                .expect(CONTRACT),
            ZabOutput::TakeSnapshot => {
                self.is_snapshot_awaited = true;
                if self.snapshot == SnapshotState::Idle {
                    self.snapshot = SnapshotState::Requested;
                }
            }
            ZabOutput::ReadSnapshot {
                ticket,
                id,
                offset,
                bytes_max,
            } => {
                self.sent_at = Some(now);
                self.wal
                    .read_snapshot(WalTicket(ticket.0), id, offset, bytes_max);
            }
            ZabOutput::StageSnapshot { id, offset, bytes } => {
                if offset == 0 && self.wal.lacks_room_for(id.bytes) {
                    self.abandon_snapshot(source);
                }
                self.stage(id, offset, &bytes, source, loader);
            }
            ZabOutput::KeepReplacedFiles => self.wal.keep_replaced_files(),
            ZabOutput::Install { ticket, id, meta } => {
                self.install(now, ticket, (id, meta), source, loader);
            }
            ZabOutput::SetAside { ticket } => {
                self.abandon_snapshot(source);
                self.plan_set_aside(now, WalTicket(ticket.0));
            }
            _ => unreachable!("only disk work is passed here"),
        }
    }

    /// A disk task completed. If it was a single sync, returns how long it took.
    ///
    /// # Panics
    /// When the task is not the next in its disk queue.
    pub fn on_disk_done(&mut self, now: Instant, id: TaskId, bytes: Vec<u8>) -> Option<Duration> {
        self.wal
            .try_on_done(id, bytes)
            .unwrap_or_else(|misuse| panic!("{misuse}"));
        let at = self.writes.iter().position(|(it, _)| *it == id)?;
        let (_, done) = self.writes.remove(at)?;
        if let Some((_, next)) = self.writes.iter_mut().find(|(_, it)| it.lane == done.lane) {
            next.turn_began = now;
        }
        done.is_one_sync.then(|| now.since(done.turn_began))
    }

    /// When [`Store::on_timeout`] is due.
    pub fn next_deadline(&self) -> Option<Instant> {
        let deadlines = [
            self.set_aside.deadline(),
            self.not_whole.next_verdict,
            self.scrubbing.deadline(),
            self.idle.deadline,
            self.undo_deadline(),
            self.refused_install.map(|(at, _)| at),
        ];
        Instant::earliest(&deadlines)
    }

    /// Starts the disk work that is due.
    pub fn on_timeout(&mut self, now: Instant) {
        self.set_aside_if_due(now);
        self.repeat_verdict_if_due(now);
        self.scrub_if_due(now);
        self.store_commit_point_if_idle(now);
        self.track_undo(now);
        if let Some((_, ticket)) = self.refused_install.take_if(|(at, _)| *at <= now) {
            self.effects
                .push_back(Effect::Zab(ZabInput::InstallFailed { ticket }));
        }
    }

    /// A write failed for lack of space, and will be retried.
    pub fn on_free_space(&mut self, free: FreeSpace) {
        self.wal.on_free_space(free);
    }

    /// The age of the oldest sync, or other change of the disk, that has not completed.
    pub fn sync_age(&self, now: Instant) -> Option<Duration> {
        let began = self.writes.iter().map(|(_, write)| write.began).min()?;
        Some(now.since(began))
    }

    /// Whether there is a [`Store::sync_age`].
    pub fn is_syncing(&self) -> bool {
        !self.writes.is_empty()
    }

    /// Turns completed writes and reads into effects.
    #[inline]
    pub fn settle(&mut self, now: Instant, loader: &dyn Loader) {
        self.postpone_idle_write(now);
        // This runs after every input, and usually finds nothing.
        if self.wal.may_have_result() || self.is_scrub_unplanned() {
            self.take_results(now, loader);
        }
    }

    #[inline(never)]
    fn take_results(&mut self, now: Instant, loader: &dyn Loader) {
        self.poll_replacement(now);
        while let Some(settled) = self.wal.poll_settled() {
            let input = match settled {
                // These two writes come from `begin_base`, so the protocol is not waiting for them.
                Settled::Written(PROMISE_TICKET) => continue,
                Settled::Installed(BASE_TICKET) => {
                    self.on_base_written();
                    continue;
                }
                Settled::Written(ticket) if self.set_aside.awaits(ticket) => {
                    self.on_set_aside();
                    ZabInput::SetAside {
                        ticket: Ticket(ticket.0),
                    }
                }
                Settled::Written(ticket) => ZabInput::Persisted {
                    ticket: Ticket(ticket.0),
                },
                Settled::Read {
                    ticket: RELOAD_TICKET,
                    bytes,
                } => {
                    self.reload.as_mut().expect("a reload is under way").chunk = Some(bytes);
                    continue;
                }
                Settled::Read { ticket, bytes } => ZabInput::SnapshotRead {
                    ticket: Ticket(ticket.0),
                    bytes: Bytes::from(bytes),
                },
                Settled::SnapshotTaken { id, meta } => {
                    self.on_snapshot_taken(now, meta.zxid);
                    ZabInput::SnapshotTaken { id, meta }
                }
                Settled::Staged => ZabInput::Staged,
                Settled::Installed(ticket) => {
                    if let Some(id) = self.unloaded.take() {
                        self.begin_reload(ticket, id);
                        continue;
                    }
                    self.on_installed(ticket);
                    ZabInput::Installed {
                        ticket: Ticket(ticket.0),
                        members: loader.members().cloned(),
                    }
                }
                Settled::InstallFailed(ticket) => {
                    self.installing = None;
                    self.unloaded = None;
                    ZabInput::InstallFailed {
                        ticket: Ticket(ticket.0),
                    }
                }
            };
            match &mut self.reload {
                Some(reload) => reload.later.push(input),
                None => self.effects.push_back(Effect::Zab(input)),
            }
        }
        self.poll_scrub(now);
    }

    /// The next effect.
    #[inline]
    pub fn poll_effect(&mut self) -> Option<Effect> {
        self.effects.pop_front()
    }

    /// Ends a batch: the records that were gathered go to the disk, unless they wait for a
    /// snapshot.
    pub fn flush(&mut self) {
        if !self.is_log_ahead() {
            self.wal.flush();
        }
    }

    /// Whether the log is blocked until this directory has space, also because it waits for a
    /// snapshot that is.
    pub fn waits_for(&self, directory: Directory) -> bool {
        let is_paced = self.is_log_ahead() && self.wal.waits_for_flush();
        zk_types::mutant!("paced-log-never-stops", is_paced = false);
        self.wal.waits_for(directory) || is_paced && directory == Directory::Data
    }

    /// The next task for the disk.
    pub fn poll_task(&mut self, now: Instant) -> Option<DiskTask> {
        self.poll_vectored(now).map(VectoredTask::into_task)
    }

    /// As [`Store::poll_task`], without copying large records.
    pub fn poll_vectored(&mut self, now: Instant) -> Option<VectoredTask> {
        let task = self.wal.poll_vectored()?;
        self.syncs_in_request += usize::from(task.is_sync());
        if let Some(id) = task.id().filter(|_| !task.is_read()) {
            let syncs = core::mem::take(&mut self.syncs_in_request);
            let write = PendingWrite {
                began: now,
                turn_began: now,
                lane: task.lane(),
                is_one_sync: task.is_sync() && syncs == 1,
            };
            zk_types::mutant!(
                "only-syncs-are-timed",
                if !task.is_sync() {
                    return Some(task);
                }
            );
            self.writes.push_back((id, write));
        }
        Some(task)
    }
}

#[derive(Clone, Copy, Debug)]
struct PendingWrite {
    began: Instant,
    /// When the write before it in its lane ended, if that is later.
    turn_began: Instant,
    lane: Lane,
    /// Whether it ends with the request's only sync. Only those count in the metrics: the disk
    /// reports the end of a request, so two syncs would pass for one that is twice as slow.
    is_one_sync: bool,
}

fn empty_history() -> SnapshotMeta {
    SnapshotMeta {
        zxid: Zxid::ZERO,
        chain: Chain::default(),
        segments: EpochSegments::new(),
    }
}
