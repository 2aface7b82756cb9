//! Between the protocol, the log and the state: writes that are asked for and settled, snapshots
//! taken while writes go on, and snapshots that a leader sends.

use super::copies::{Copies, names_another_voter};
use super::history::{Migration, is_foundation};
use super::replicated::{Replicated, StateLoader};
use super::{Chance, Effect, State};
use crate::api::Config;
use crate::io::Output;
use crate::notice::Notice;
use crate::report::{StateCounts, whole_ms};
use alloc::collections::{BTreeMap, VecDeque};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;
use wal::{
    Directory, Disk, DiskOp, DiskTask, FreeSpace, Recovered, RecoveryError, Repair, Settled,
    SnapshotReader, SnapshotSink, TaskId, Ticket as WalTicket, Wal, WalConfig,
};
use watch::WatchTable;
use zab_core::io::{Input as ZabInput, Output as ZabOutput};
use zab_core::{Role, Ticket};
use zk_types::{Bytes, Instant, SnapshotId, SnapshotMeta, Zxid};
use znode_tree::{Tree, TreeConfig};

/// Chunks of an own snapshot that may be on their way to the disk.
const CHUNKS_AHEAD: u64 = 4;

/// A snapshot is due once the log has so many times the bytes of the tree, and so many in any case.
const LOG_FACTOR: u64 = 4;
const LOG_BYTES_MIN: u64 = 64 << 20;

/// A sync that takes longer is told to operators.
const SLOW_SYNC: Duration = Duration::from_secs(1);

/// The log and the snapshots of a server.
#[derive(Clone)]
pub(super) struct Storage {
    pub(super) wal: Wal,
    tree_config: TreeConfig,
    /// Where within the second half of the interval this server takes its snapshots, as a part of
    /// 2^32, so that the servers of an ensemble do not all take theirs at once.
    jitter: u32,
    txns_since_snapshot: u32,
    pub(super) taking: Taking,
    /// When a learner was sent a part of a snapshot last.
    sent_at: Option<Instant>,
    staged: Option<Staged>,
    installing: Option<(WalTicket, Replicated)>,
    pub(super) migration: Migration,
    /// When each sync under way began.
    syncs: BTreeMap<TaskId, Instant>,
}

/// How far this server's own snapshot is.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Taking {
    /// None is being taken.
    No,
    /// The next one begins as soon as the present one is durable.
    Wanted,
    /// The tree is still being written.
    Writing { since: Instant },
    /// The whole tree is on its way to the disk.
    Finishing { since: Instant },
}

/// A leader's snapshot on its way in: its bytes are kept on disk and read into a state at once.
#[derive(Clone)]
struct Staged {
    id: SnapshotId,
    reader: SnapshotReader,
    loader: StateLoader,
    failed: Failed,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Failed {
    No,
    Yes,
}

impl Storage {
    /// Nothing under way.
    fn new(wal: Wal, tree_config: TreeConfig, jitter: u32) -> Self {
        Storage {
            wal,
            tree_config,
            jitter,
            txns_since_snapshot: 0,
            taking: Taking::No,
            sent_at: None,
            staged: None,
            installing: None,
            migration: Migration::No,
            syncs: BTreeMap::new(),
        }
    }

    pub(super) fn tree_config(&self) -> &TreeConfig {
        &self.tree_config
    }

    /// A record is applied.
    pub(super) fn count_record(&mut self) {
        self.txns_since_snapshot = self.txns_since_snapshot.saturating_add(1);
    }

    /// Bytes of the log and of the newest snapshot.
    pub(super) fn disk_bytes(&self) -> (u64, u64) {
        self.wal.directory_bytes()
    }

    /// Whether the end of a sync is awaited.
    pub(super) fn measures_syncs(&self) -> bool {
        !self.syncs.is_empty()
    }

    /// Whether a tree of so many nodes should be written. What a transaction costs then stays the
    /// same however large the tree is, and so does the part of a start that reads the log. As long
    /// as a learner takes a snapshot, only the size of the log counts: a third new snapshot would
    /// remove the one being sent.
    fn is_due(&self, config: &Config, tree: &Tree, now: Instant) -> bool {
        if self.txns_since_snapshot == 0 {
            return false;
        }
        let nodes = u32::try_from(tree.node_count()).unwrap_or(u32::MAX);
        let paid_for = nodes
            .checked_div(config.snapshot_nodes_per_txn)
            .unwrap_or(0);
        let half = u64::from(config.snapshot_txns.max(paid_for) / 2);
        let txns = half + ((half * u64::from(self.jitter)) >> 32);
        // A start reads the whole log into memory.
        let log_bytes = self.wal.log_bytes_since_snapshot();
        let is_large = log_bytes > LOG_BYTES_MIN.max(LOG_FACTOR * tree.approximate_data_size());
        let log_bytes_max = config.snapshot_log_bytes;
        !self.is_sent(config, now) && (u64::from(self.txns_since_snapshot) > txns || is_large)
            || log_bytes_max > 0 && log_bytes > log_bytes_max
    }

    /// Whether a learner is being sent a snapshot.
    fn is_sent(&self, config: &Config, now: Instant) -> bool {
        let patience = config.tick * config.sync_limit;
        self.sent_at.is_some_and(|at| now.since(at) < patience)
    }
}

impl State {
    /// Reads a disk. Returns the state at the base snapshot, and what was found.
    ///
    /// # Errors
    /// When the disk fails, or holds what this server must not start from.
    pub(super) fn open<D: Disk>(
        config: Arc<Config>,
        (wal_config, tree_config, copies): (WalConfig, TreeConfig, Copies),
        disk: &mut D,
        chance: &Chance,
    ) -> Result<(State, Recovered), RecoveryError<D::Error>> {
        let open = |disk: &mut D, repair| {
            let mut sink = StateLoader::new(tree_config.clone());
            if copies == Copies::WhereTheLogSays {
                sink = sink.asks_log_for(config.me);
            }
            let wal_config = WalConfig {
                repair,
                ..wal_config.clone()
            };
            let opened = Wal::recover(wal_config, disk, chance.recovery, &mut sink);
            (opened, sink.into_state())
        };
        let repair = match copies {
            Copies::Nowhere | Copies::WhereTheLogSays => Repair::Nobody,
            Copies::Elsewhere => Repair::Peers,
        };
        let (mut opened, mut replicated) = open(disk, repair);
        let is_damaged = matches!(opened, Err(RecoveryError::Damaged { .. }));
        if is_damaged && copies == Copies::WhereTheLogSays {
            let stated = replicated.take().and_then(|state| state.members);
            if names_another_voter(disk, stated, config.me) {
                (opened, replicated) = open(disk, Repair::Peers);
            }
        }
        let (wal, recovered) = opened?;
        let replicated = replicated.unwrap_or_else(|| Replicated::new(tree_config.clone()));
        let base = recovered.base.as_ref();
        assert_eq!(
            base.map_or(Zxid::ZERO, |(_, meta)| meta.zxid),
            replicated.applied,
            "the state starts at the base"
        );
        assert_ne!(
            config.snapshot_nodes_per_txn, 1,
            "a tree that only grows would never be written"
        );
        let state = State {
            config,
            role: Role::Looking,
            replicated,
            watches: WatchTable::new(chance.watches),
            watch_history_bytes: 0,
            storage: Storage::new(wal, tree_config, chance.jitter),
            digests: VecDeque::new(),
            events: VecDeque::new(),
            counts: StateCounts::default(),
            applied_records: None,
            effects: VecDeque::new(),
        };
        Ok((state, recovered))
    }

    /// See [`crate::Settings::root_age`].
    pub(crate) fn age_root(&mut self, count: i32) {
        self.replicated.tree.age_root(count);
    }

    /// The role is another one.
    pub(crate) fn on_role(&mut self, role: Role) {
        self.role = role;
        if self.serves() {
            // The server caught up from its leader's log, without the rest of a snapshot.
            self.storage.staged = None;
            self.storage.wal.abandon_staged();
        }
    }

    /// Carries out what the protocol asks of the disk.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the caller sorts the outputs"
    )]
    pub(crate) fn on_zab_output(&mut self, now: Instant, output: ZabOutput) {
        match output {
            ZabOutput::WritePromise { ticket, promise } => {
                self.storage.wal.write_promise(WalTicket(ticket.0), promise);
            }
            ZabOutput::Append { ticket, record } => {
                if let Role::Following { .. } = self.role {
                    self.counts.proposals_received += 1;
                }
                self.storage.wal.append(WalTicket(ticket.0), record);
            }
            ZabOutput::Truncate { ticket, to } => {
                self.storage.wal.truncate(WalTicket(ticket.0), to);
            }
            ZabOutput::TakeSnapshot => {
                if self.storage.taking == Taking::No {
                    self.storage.taking = Taking::Wanted;
                }
            }
            ZabOutput::ReadSnapshot {
                ticket,
                id,
                offset,
                bytes_max,
            } => {
                self.storage.sent_at = Some(now);
                self.storage
                    .wal
                    .read_snapshot(WalTicket(ticket.0), id, offset, bytes_max);
            }
            ZabOutput::StageSnapshot { id, offset, bytes } => self.stage(id, offset, &bytes),
            ZabOutput::Install { ticket, id, meta } => self.install(ticket, id, &meta),
            _ => unreachable!("only disk work is passed here"),
        }
    }

    /// A task of the disk is done.
    pub(crate) fn on_disk_done(&mut self, now: Instant, id: TaskId, bytes: Vec<u8>) {
        if let Some(began) = self.storage.syncs.remove(&id) {
            let took = now.since(began);
            self.counts.syncs.record(whole_ms(took));
            self.counts.sync_times.record(now.micros_since(began));
            if took > SLOW_SYNC {
                self.world(Output::Notice(Notice::SlowSync { took }));
            }
        }
        self.storage.wal.on_done(id, bytes);
    }

    /// A write is waiting for space.
    pub(crate) fn on_free_space(&mut self, free: FreeSpace) {
        self.storage.wal.on_free_space(free);
    }

    /// For how long the disk has been at the oldest sync that it has not finished.
    pub(crate) fn syncs_for(&self, now: Instant) -> Option<Duration> {
        let began = self.storage.syncs.values().min()?;
        Some(now.since(*began))
    }

    /// Tells the protocol what has become durable or was read.
    pub(crate) fn settle(&mut self, now: Instant) {
        while let Some(settled) = self.storage.wal.poll_settled() {
            let input = match settled {
                Settled::Written(ticket) | Settled::Installed(ticket) if is_foundation(ticket) => {
                    self.on_foundation_settled(ticket);
                    continue;
                }
                Settled::Written(ticket) => ZabInput::Persisted {
                    ticket: Ticket(ticket.0),
                },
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
                    self.on_installed(ticket);
                    ZabInput::Installed {
                        ticket: Ticket(ticket.0),
                        members: self.members().cloned(),
                    }
                }
                Settled::InstallFailed(ticket) => {
                    self.storage.installing = None;
                    ZabInput::InstallFailed {
                        ticket: Ticket(ticket.0),
                    }
                }
            };
            self.effects.push_back(Effect::Zab(input));
        }
    }

    /// Takes a snapshot as soon as possible, unless one is under way here or to a learner.
    pub(crate) fn want_snapshot(&mut self, now: Instant) {
        if self.storage.taking == Taking::No
            && self.storage.migration == Migration::No
            && !self.storage.is_sent(&self.config, now)
        {
            self.storage.taking = Taking::Wanted;
        }
    }

    /// The newest complete snapshot.
    pub(crate) fn newest_snapshot(&self) -> Option<SnapshotId> {
        let newest = self.storage.wal.newest_snapshot();
        newest.map(|(id, _)| id)
    }

    /// Hands what was gathered for the log to the disk.
    pub(crate) fn flush(&mut self) {
        self.storage.wal.flush();
    }

    /// The next task for the disk.
    pub(crate) fn poll_task(&mut self, now: Instant) -> Option<DiskTask> {
        let task = self.storage.wal.poll_task()?;
        if let (DiskOp::Sync { .. }, Some(id)) = (&task.op, task.id) {
            self.storage.syncs.insert(id, now);
        }
        Some(task)
    }

    /// Whether the log waits for space in a directory.
    pub(crate) fn waits_for(&self, directory: Directory) -> bool {
        self.storage.wal.waits_for(directory)
    }

    /// Begins a snapshot when one is due, and moves one under way on by as much as the disk can take now.
    /// A server without clients begins a snapshot only if its log needs the space: a leader's snapshot may
    /// be about to replace its state.
    pub(crate) fn pump_snapshot(&mut self, now: Instant) {
        if self.storage.migration == Migration::Following {
            return;
        }
        let tree = &self.replicated.tree;
        let state_bytes = self.replicated.snapshot_bytes_max(self.config.chunk_bytes);
        let applied = self.replicated.applied;
        let makes_room = self.storage.wal.make_room(applied, state_bytes);
        let begins = match self.storage.taking {
            // The log of a state that a leader's snapshot is about to replace may be gone already.
            Taking::Wanted => self.storage.installing.is_none(),
            Taking::No => {
                let is_due = || self.storage.is_due(&self.config, tree, now);
                makes_room && self.storage.installing.is_none() || self.serves() && is_due()
            }
            Taking::Writing { .. } | Taking::Finishing { .. } => false,
        };
        if begins {
            self.begin_snapshot(now);
        }
        let ahead_max = CHUNKS_AHEAD * u64::from(self.config.chunk_bytes);
        while let Taking::Writing { since } = self.storage.taking
            && self.storage.wal.snapshot_backlog_bytes() < ahead_max
        {
            let chunk_bytes = usize::try_from(self.config.chunk_bytes).expect("a u32 fits");
            match self.replicated.tree.snapshot_chunk(chunk_bytes) {
                Some(chunk) => self.storage.wal.snapshot_chunk(&chunk),
                None if self.storage.migration != Migration::No => {
                    self.finish_foundation();
                    self.storage.taking = Taking::Finishing { since };
                }
                None => {
                    self.storage.wal.finish_snapshot();
                    self.storage.taking = Taking::Finishing { since };
                }
            }
        }
    }

    fn begin_snapshot(&mut self, now: Instant) {
        self.storage.txns_since_snapshot = 0;
        self.storage.taking = Taking::Writing { since: now };
        self.replicated.tree.begin_snapshot();
        let meta = self.replicated.meta();
        self.storage.wal.begin_snapshot(meta);
        let table = self.replicated.table_bytes();
        self.storage.wal.snapshot_chunk(&table);
    }

    fn on_snapshot_taken(&mut self, now: Instant, zxid: Zxid) {
        if let Taking::Writing { since } | Taking::Finishing { since } = self.storage.taking {
            let took = whole_ms(now.since(since));
            self.counts.snapshots.record(took);
        }
        self.storage.taking = Taking::No;
        self.world(Output::Notice(Notice::SnapshotTaken { zxid }));
    }

    fn stage(&mut self, id: SnapshotId, offset: u64, bytes: &[u8]) {
        if offset == 0 && self.storage.wal.lacks_room_for(id.bytes) {
            self.abandon_snapshot();
        }
        let begin = |failed| Staged {
            id,
            reader: SnapshotReader::new(),
            loader: StateLoader::new(self.storage.tree_config.clone()),
            failed,
        };
        let mut staged = match self.storage.staged.take() {
            Some(staged) if offset > 0 => staged,
            Some(_) | None if offset == 0 => begin(Failed::No),
            // What came before was given up; the install will fail, and the leader plan anew.
            Some(_) | None => begin(Failed::Yes),
        };
        assert_eq!(staged.id, id, "a stage is of one snapshot");
        if staged.failed == Failed::No && staged.reader.push(bytes, &mut staged.loader).is_err() {
            staged.loader.discard();
            staged.failed = Failed::Yes;
        }
        self.storage.staged = Some(staged);
        self.storage.wal.stage(id, offset, bytes);
    }

    fn install(&mut self, ticket: Ticket, id: SnapshotId, meta: &SnapshotMeta) {
        let staged = self.storage.staged.take();
        let staged = staged.expect("what is installed was staged");
        assert_eq!(staged.id, id, "what is installed is what was staged");
        let is_whole = staged.reader.finished() == Some(id) && staged.reader.meta() == Some(meta);
        match staged.loader.into_state() {
            Some(state) if is_whole => {
                self.abandon_snapshot();
                let wal_ticket = WalTicket(ticket.0);
                self.storage.installing = Some((wal_ticket, state));
                self.storage.wal.install(wal_ticket, id, meta);
            }
            Some(_) | None => {
                let failed = ZabInput::InstallFailed { ticket };
                self.effects.push_back(Effect::Zab(failed));
            }
        }
    }

    fn on_installed(&mut self, ticket: WalTicket) {
        let installing = self.storage.installing.take();
        let (expected, state) = installing.expect("an install was under way");
        assert_eq!(expected, ticket, "installs settle one at a time");
        assert!(
            state.applied >= self.replicated.applied,
            "an install never takes the state back"
        );
        self.replicated = state;
        self.storage.txns_since_snapshot = 0;
        self.effects.push_back(Effect::Replaced);
    }

    /// Gives up an own snapshot: the state it is of is about to be replaced.
    fn abandon_snapshot(&mut self) {
        match self.storage.taking {
            Taking::No => {}
            Taking::Wanted => self.storage.taking = Taking::No,
            Taking::Writing { .. } | Taking::Finishing { .. } => {
                self.replicated.tree.abandon_snapshot();
                self.storage.wal.abandon_snapshot();
                self.storage.taking = Taking::No;
            }
        }
    }

    pub(super) fn world(&mut self, output: Output) {
        self.effects.push_back(Effect::World(output));
    }
}
