//! The API of earlier releases, as adapters onto [`crate::io`] and [`Settings`].

#![allow(
    deprecated,
    missing_docs,
    reason = "superseded items are documented at their successors"
)]

use crate::context::Next;
use crate::history::History;
use crate::interface::{CloseReason, DiskMark, LinkId, Recovered, Role, SyncTag, Ticket};
use crate::io;
use crate::message::Notification;
use crate::quorum::QuorumRule;
use crate::settings::{Ensemble, Settings};
use crate::zab::Zab;
use alloc::collections::BTreeSet;
use core::num::NonZeroUsize;
use core::time::Duration;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};
use zk_types::{
    Bytes, Epoch, EpochSegments, Instant, Membership, Promise, Record, ServerId, SnapshotId,
    SnapshotMeta, Standing, Zxid,
};

/// The predecessor of [`Settings`], where everything is documented.
#[deprecated(note = "use `zab_core::Settings`")]
#[derive(Clone, Debug)]
pub struct Config {
    pub me: ServerId,
    pub voters: BTreeSet<ServerId>,
    pub tick: Duration,
    pub init_limit: u32,
    pub sync_limit: u32,
    pub finalize_wait: Duration,
    pub notification_interval: (Duration, Duration),
    pub window_bytes_max: usize,
    pub chunk_bytes: u32,
    pub learner_backlog_bytes_max: usize,
    pub counter_max: u32,
}

/// The predecessor of [`io::Input`], where everything is documented.
#[deprecated(note = "use `zab_core::io::Input`")]
#[derive(Clone, Debug)]
pub enum Input {
    Connected {
        link: LinkId,
        peer: ServerId,
    },
    Disconnected {
        link: LinkId,
    },
    Message {
        link: LinkId,
        message: Message,
    },
    Notification {
        from: ServerId,
        notification: Notification,
    },
    Persisted {
        ticket: Ticket,
    },
    Propose {
        payload: Bytes,
    },
    Sync {
        tag: SyncTag,
    },
    ToLeader {
        bytes: Bytes,
    },
    ToLearner {
        to: ServerId,
        bytes: Bytes,
    },
    SnapshotTaken {
        id: SnapshotId,
        meta: SnapshotMeta,
    },
    SnapshotRead {
        ticket: Ticket,
        bytes: Bytes,
    },
    Staged,
    Installed {
        ticket: Ticket,
    },
    InstallFailed {
        ticket: Ticket,
    },
    Timeout,
}

/// The predecessor of [`io::Output`], where everything is documented.
#[deprecated(note = "use `zab_core::io::Output`")]
#[derive(Clone, Debug)]
#[must_use]
pub enum Output {
    Notify {
        to: ServerId,
        notification: Notification,
    },
    Dial {
        link: LinkId,
        peer: ServerId,
    },
    Close {
        link: LinkId,
        why: CloseReason,
    },
    Send {
        link: LinkId,
        message: Message,
    },
    WritePromise {
        ticket: Ticket,
        promise: Promise,
    },
    Append {
        ticket: Ticket,
        record: Record,
    },
    Truncate {
        ticket: Ticket,
        to: Zxid,
    },
    TakeSnapshot,
    ReadSnapshot {
        ticket: Ticket,
        id: SnapshotId,
        offset: u64,
        bytes_max: u32,
    },
    StageSnapshot {
        id: SnapshotId,
        offset: u64,
        bytes: Bytes,
    },
    Install {
        ticket: Ticket,
        id: SnapshotId,
        meta: SnapshotMeta,
    },
    Deliver(Record),
    Role(Role),
    SyncDone {
        tag: SyncTag,
    },
    App {
        from: ServerId,
        bytes: Bytes,
    },
    Note(Note),
}

/// The predecessor of [`io::Note`], where everything is documented.
#[deprecated(note = "use `zab_core::io::Note`")]
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Note {
    Elected {
        leader: ServerId,
    },
    Synchronising {
        learner: ServerId,
        plan: &'static str,
    },
    IllegalMessage {
        from: ServerId,
        what: &'static str,
    },
    Contradiction {
        with: ServerId,
    },
    QuorumLost,
    Standing(zk_types::Standing),
    LockedOut {
        learner: ServerId,
    },
    CounterExhausted,
    DiskStalled,
}

/// The predecessor of [`io::Message`], where everything is documented.
#[deprecated(note = "use `zab_core::io::Message`")]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    FollowerInfo {
        accepted: Epoch,
        standing: Standing,
    },
    LeaderInfo {
        epoch: Epoch,
    },
    AckEpoch {
        segments: EpochSegments,
        base: Zxid,
        committed: Zxid,
        counted: bool,
        staged: Option<(SnapshotId, u64)>,
    },
    Diff,
    Trunc {
        to: Zxid,
    },
    Snap {
        id: SnapshotId,
        meta: SnapshotMeta,
    },
    SnapWant {
        id: SnapshotId,
        offset: u64,
    },
    SnapChunk {
        id: SnapshotId,
        offset: u64,
        #[serde(with = "zk_types::blob")]
        bytes: Bytes,
        checksum: u64,
    },
    SnapDone {
        segments: EpochSegments,
        base: Zxid,
        committed: Zxid,
    },
    Proposal {
        record: Record,
    },
    Ack {
        zxid: Zxid,
    },
    Commit {
        zxid: Zxid,
    },
    NewLeader {
        epoch: Epoch,
        target: Zxid,
    },
    UpToDate {
        committed: Zxid,
    },
    Readmitted,
    Ping {
        round: u64,
        committed: Zxid,
    },
    Pong {
        round: u64,
    },
    Sync {
        serial: u64,
    },
    SyncDone {
        serial: u64,
    },
    App {
        #[serde(with = "zk_types::blob")]
        bytes: Bytes,
    },
}

/// A `match` that turns the listed variants of one enum into their namesakes in another. Further
/// arms follow the `;`.
macro_rules! rename {
    ($value:expr, $from:ident => $to:ident: $($variant:ident $({ $($field:ident),* })? $(($inner:ident))?,)* ; $($arms:tt)*) => {
        match $value {
            $($from::$variant $({ $($field),* })? $(($inner))? => $to::$variant $({ $($field),* })? $(($inner))?,)*
            $($arms)*
        }
    };
}

/// Conversions in both directions between an old enum and its successor, which may have further
/// variants.
macro_rules! convert {
    ($old:ident, $new:ident: $($variants:tt)*) => {
        impl From<$old> for $new {
            fn from(old: $old) -> $new {
                rename!(old, $old => $new: $($variants)* ;)
            }
        }

        impl TryFrom<$new> for $old {
            type Error = $new;

            #[allow(unreachable_patterns, reason = "the successor can grow")]
            fn try_from(new: $new) -> Result<$old, $new> {
                Ok(rename!(new, $new => $old: $($variants)* ; newer => return Err(newer),))
            }
        }
    };
}

type NewInput = io::Input;
type NewOutput = io::Output;
type NewMessage = io::Message;
type NewNote = io::Note;

convert! { Message, NewMessage:
    FollowerInfo { accepted, standing },
    LeaderInfo { epoch },
    AckEpoch { segments, base, committed, counted, staged },
    Diff,
    Trunc { to },
    Snap { id, meta },
    SnapWant { id, offset },
    SnapChunk { id, offset, bytes, checksum },
    SnapDone { segments, base, committed },
    Proposal { record },
    Ack { zxid },
    Commit { zxid },
    NewLeader { epoch, target },
    UpToDate { committed },
    Readmitted,
    Ping { round, committed },
    Pong { round },
    Sync { serial },
    SyncDone { serial },
    App { bytes },
}

convert! { Note, NewNote:
    Elected { leader },
    Synchronising { learner, plan },
    IllegalMessage { from, what },
    Contradiction { with },
    QuorumLost,
    Standing(value),
    LockedOut { learner },
    CounterExhausted,
    DiskStalled,
}

impl Message {
    pub fn name(&self) -> &'static str {
        NewMessage::from(self.clone()).name()
    }
}

impl Output {
    /// `None` for an output that earlier releases did not have.
    fn of(output: NewOutput) -> Option<Output> {
        Some(rename! { output, NewOutput => Output:
            Notify { to, notification },
            Dial { link, peer },
            Close { link, why },
            WritePromise { ticket, promise },
            Append { ticket, record },
            Truncate { ticket, to },
            TakeSnapshot,
            ReadSnapshot { ticket, id, offset, bytes_max },
            StageSnapshot { id, offset, bytes },
            Install { ticket, id, meta },
            Deliver(value),
            Role(value),
            SyncDone { tag },
            App { from, bytes },
            ;
            NewOutput::Send { link, message } => Output::Send { link, message: message.try_into().ok()? },
            NewOutput::Note(note) => Output::Note(note.try_into().ok()?),
            NewOutput::AppendBatch { .. } | NewOutput::DeliverBatch(_) => panic!("use `Zab::poll` with `uses_batches`"),
            NewOutput::Members { .. } | NewOutput::KeepReplacedFiles | NewOutput::SetAside { .. } | NewOutput::WriteHistory { .. } => return None,
        })
    }
}

impl Settings {
    #[deprecated(note = "use `Settings::recommended`, which has a history id and batches")]
    #[doc(hidden)]
    pub fn new(me: ServerId, ensemble: Ensemble) -> Settings {
        Settings {
            history: None,
            uses_batches: false,
            ..Settings::recommended(me, ensemble, History::default())
        }
    }
}

impl Config {
    fn settings(&self, ensemble: Ensemble) -> Settings {
        Settings {
            tick: self.tick,
            init_limit: self.init_limit,
            sync_limit: self.sync_limit,
            failover_timeout: None,
            finalize_wait: self.finalize_wait,
            notification_interval: self.notification_interval,
            window_bytes_max: self.window_bytes_max,
            chunk_bytes: self.chunk_bytes,
            learner_backlog_bytes_max: self.learner_backlog_bytes_max,
            counter_max: self.counter_max,
            ..Settings::new(self.me, ensemble)
        }
    }
}

#[expect(clippy::needless_pass_by_value, reason = "the signatures are released")]
impl Zab {
    #[deprecated(note = "use `Zab::start` with `Ensemble::Voters`")]
    #[doc(hidden)]
    pub fn new(config: Config, recovered: Recovered, rng: ChaCha8Rng, now: Instant) -> Zab {
        let quorum = QuorumRule::majority(config.voters.iter().copied());
        Zab::with_quorum(config, quorum, recovered, rng, now)
    }

    #[deprecated(note = "use `Zab::start` with `Ensemble::Voters`")]
    #[doc(hidden)]
    pub fn with_quorum(
        config: Config,
        quorum: QuorumRule,
        recovered: Recovered,
        rng: ChaCha8Rng,
        now: Instant,
    ) -> Zab {
        Zab::start(
            config.settings(Ensemble::Voters(quorum)),
            recovered,
            rng,
            now,
        )
    }

    #[deprecated(note = "use `Zab::start` with `Ensemble::Standalone`")]
    #[doc(hidden)]
    pub fn alone(config: Config, recovered: Recovered, rng: ChaCha8Rng, now: Instant) -> Zab {
        Zab::start(config.settings(Ensemble::Standalone), recovered, rng, now)
    }

    #[deprecated(note = "use `Zab::start` with `Ensemble::Members`")]
    #[doc(hidden)]
    pub fn with_members(
        config: Config,
        members: (&Membership, Option<Membership>),
        found: (Recovered, DiskMark),
        rng: ChaCha8Rng,
        now: Instant,
    ) -> Zab {
        let settings = Settings {
            snapshot_members: members.1,
            mark: found.1,
            ..config.settings(Ensemble::Members(members.0.clone()))
        };
        Zab::start(settings, found.0, rng, now)
    }

    #[deprecated(note = "use `Zab::start` with `Settings::observer_masters`")]
    #[doc(hidden)]
    pub fn with_observer_masters(
        config: Config,
        members: (&Membership, Option<Membership>),
        found: (Recovered, DiskMark),
        rng: ChaCha8Rng,
        now: Instant,
    ) -> Zab {
        let settings = Settings {
            snapshot_members: members.1,
            mark: found.1,
            observer_masters: true,
            ..config.settings(Ensemble::Members(members.0.clone()))
        };
        Zab::start(settings, found.0, rng, now)
    }

    #[deprecated(note = "use `Zab::step`")]
    #[doc(hidden)]
    pub fn handle(&mut self, now: Instant, input: Input) {
        let input = rename! { input, Input => NewInput:
            Connected { link, peer },
            Disconnected { link },
            Notification { from, notification },
            Persisted { ticket },
            Propose { payload },
            Sync { tag },
            ToLeader { bytes },
            ToLearner { to, bytes },
            SnapshotTaken { id, meta },
            SnapshotRead { ticket, bytes },
            Staged,
            InstallFailed { ticket },
            Timeout,
            ;
            Input::Message { link, message } => NewInput::Message { link, message: message.into() },
            Input::Installed { ticket } => NewInput::Installed { ticket, members: self.expected_members.take() },
        };
        self.step(now, input);
    }

    #[deprecated(note = "use `Zab::poll`")]
    #[doc(hidden)]
    pub fn poll_output(&mut self) -> Option<Output> {
        core::iter::from_fn(|| self.poll()).find_map(Output::of)
    }

    #[deprecated(note = "use `io::Output::Members`")]
    #[doc(hidden)]
    pub fn member_changes(&self) -> u64 {
        self.cx.store.configs().changes()
    }

    #[deprecated(note = "use `io::Input::ProposeMembers`")]
    #[doc(hidden)]
    pub fn propose_members(&mut self, now: Instant, members: &Membership, payload: &[u8]) {
        let members = members.clone();
        let payload = Bytes::from(payload);
        self.step(now, NewInput::ProposeMembers { members, payload });
    }

    #[deprecated(note = "use `Settings::reconfigurable`")]
    #[doc(hidden)]
    pub fn allow_changes(&mut self) {
        self.cx.settings.reconfigurable = true;
    }

    #[deprecated(note = "use `Settings::observer_snapshots_max`")]
    #[doc(hidden)]
    pub fn limit_observer_snapshots(&mut self, at_once: NonZeroUsize) {
        self.cx.settings.observer_snapshots_max = at_once;
    }

    #[deprecated(note = "use `io::Input::FeedObservers`")]
    #[doc(hidden)]
    pub fn feed_observers(&mut self, now: Instant) {
        self.step(now, NewInput::FeedObservers);
    }

    #[deprecated(note = "use `io::Input::HurryObserver`")]
    #[doc(hidden)]
    pub fn hurry_observer(&mut self, now: Instant, observer: ServerId) {
        self.step(now, NewInput::HurryObserver { observer });
    }

    #[deprecated(note = "use `io::Input::Accepted`")]
    #[doc(hidden)]
    pub fn note_mark(&mut self, server: ServerId, mark: DiskMark) {
        self.cx.note_mark(server, mark);
    }

    #[deprecated(note = "use `io::Input::Installed`")]
    #[doc(hidden)]
    pub fn expect_members(&mut self, members: Option<Membership>) {
        self.expected_members = members;
    }

    #[deprecated(note = "use `io::Input::LogSpace`")]
    #[doc(hidden)]
    pub fn set_log_space_short(&mut self, is_short: bool) {
        self.cx.store.is_space_short = is_short;
    }

    #[deprecated(note = "use `io::Input::FirstMembers`")]
    #[doc(hidden)]
    pub fn set_first_members(&mut self, members: Option<Membership>) {
        self.cx.first_members = members;
    }

    pub(crate) fn on_handshake_part(&mut self, part: &NewInput) -> Next {
        if let NewInput::DiskMarked { server, mark } = part {
            self.cx.note_mark(*server, *mark);
        } else if let NewInput::ReadsHeartbeats { link } = part {
            self.note_reads_heartbeats(*link);
        } else if let NewInput::LearnerHistory { link, outline } = part {
            self.note_history(*link, outline);
        }
        Next::Stay
    }

    #[doc(hidden)]
    #[deprecated(note = "a hook for simulations")]
    pub fn suggest(&mut self, now: Instant, leader: ServerId) {
        self.step(now, NewInput::Suggest { leader });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand_chacha::rand_core::SeedableRng;
    use std::vec::Vec;

    #[test]
    fn the_released_parts_of_a_handshake_still_have_their_effect() {
        let voters = Ensemble::Voters(QuorumRule::majority([1, 2, 3].map(ServerId)));
        let (rng, now) = (ChaCha8Rng::seed_from_u64(1), Instant::ZERO);
        let settings = Settings::new(ServerId(1), voters);
        assert!(settings.history.is_none() && !settings.uses_batches);
        let mut zab = Zab::start(settings, Recovered::default(), rng, now);
        let (link, peer, outline) = (LinkId(9), ServerId(2), crate::Outline::default());
        for input in [
            NewInput::Suggest {
                leader: ServerId(1),
            },
            NewInput::DiskMarked {
                server: peer,
                mark: DiskMark::New,
            },
            NewInput::Connected { link, peer },
            NewInput::ReadsHeartbeats { link },
            NewInput::LearnerHistory { link, outline },
        ] {
            while zab.poll().is_some() {}
            zab.step(now, input);
        }
        let learner = &zab.role.learners().unwrap().by_link[&link];
        assert!(zab.cx.marks.has(peer) && learner.reads_heartbeats && learner.history.is_supported);
    }

    #[test]
    fn the_released_api_still_commits_a_transaction_and_new_members() {
        let config = Config {
            me: ServerId(1),
            voters: BTreeSet::new(),
            tick: Duration::from_secs(2),
            init_limit: 10,
            sync_limit: 5,
            finalize_wait: Duration::ZERO,
            notification_interval: (Duration::from_secs(1), Duration::from_secs(1)),
            window_bytes_max: 1 << 20,
            chunk_bytes: 16,
            learner_backlog_bytes_max: 1 << 20,
            counter_max: 1000,
        };
        let promise = Promise {
            accepted: Epoch(0),
            standing: Standing::Fresh,
        };
        let disk = Recovered {
            promise,
            base: None,
            records: Vec::new(),
            committed: Zxid::ZERO,
        };
        let (rng, now) = (ChaCha8Rng::seed_from_u64(1), Instant::ZERO);
        let one = Membership::parse("server.1=a:1:2").unwrap();
        let mut zab = Zab::with_members(config, (&one, None), (disk, DiskMark::None), rng, now);
        let delivered = |zab: &mut Zab| {
            let (mut counters, mut writes) = (Vec::new(), Vec::new());
            loop {
                while let Some(output) = zab.poll_output() {
                    if let Output::WritePromise { ticket, .. } | Output::Append { ticket, .. } =
                        output
                    {
                        writes.insert(0, ticket);
                    } else if let Output::Deliver(record) = output {
                        counters.push(record.zxid.counter());
                    }
                }
                match writes.pop() {
                    Some(ticket) => zab.handle(now, Input::Persisted { ticket }),
                    None => return counters,
                }
            }
        };
        assert_eq!(delivered(&mut zab), [0]);
        zab.handle(
            now,
            Input::Propose {
                payload: Bytes::from([1]),
            },
        );
        assert_eq!(delivered(&mut zab), [1]);
        let changes = zab.member_changes();
        let two = Membership::parse("server.1=a:1:2\nserver.2=b:1:2:observer").unwrap();
        zab.propose_members(now, &two, &[]);
        assert_eq!(delivered(&mut zab).first(), Some(&2));
        assert!(zab.member_changes() > changes);
        assert_eq!(zab.members().len(), 2);
        assert_eq!(Message::Pong { round: 1 }.name(), "PONG");
    }

    #[test]
    fn the_released_constructors_keep_every_setting() {
        let ms = Duration::from_millis;
        let config = Config {
            me: ServerId(1),
            voters: [ServerId(1)].into(),
            tick: ms(11),
            init_limit: 12,
            sync_limit: 13,
            finalize_wait: ms(14),
            notification_interval: (ms(15), ms(16)),
            window_bytes_max: 17,
            chunk_bytes: 18,
            learner_backlog_bytes_max: 19,
            counter_max: 20,
        };
        let listed = Membership::parse("server.1=a:1:2").unwrap();
        for has_masters in [false, true] {
            let start = if has_masters {
                Zab::with_observer_masters
            } else {
                Zab::with_members
            };
            let (members, found) = (
                (&listed, Some(listed.clone())),
                (Recovered::default(), DiskMark::New),
            );
            let rng = <ChaCha8Rng as crate::SeedableRng>::seed_from_u64(1);
            let it = start(config.clone(), members, found, rng, Instant::ZERO)
                .cx
                .settings;
            assert_eq!((it.tick, it.init_limit, it.sync_limit), (ms(11), 12, 13));
            assert_eq!((it.finalize_wait, it.failover_timeout), (ms(14), None));
            assert_eq!(it.notification_interval, (ms(15), ms(16)));
            assert_eq!((it.window_bytes_max, it.chunk_bytes), (17, 18));
            assert_eq!((it.learner_backlog_bytes_max, it.counter_max), (19, 20));
            assert_eq!((it.mark, it.observer_masters), (DiskMark::New, has_masters));
            assert_eq!(it.snapshot_members.as_ref(), Some(&listed));
        }
    }
}
