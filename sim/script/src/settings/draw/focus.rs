//! The profile `focus`: each seed stresses one mechanism for a few ticks, with bursts of requests
//! and a few kinds of fault.

use super::substream::Substream;
use crate::fault::FaultKind::{self, *};
use crate::fault::SessionStep;
use crate::options::Profile;
use crate::settings::deployment::Layout;
use crate::settings::patterns::Pattern;
use crate::settings::security::PeerAuth;
use crate::settings::{Locality, ReadOnly, Rollout, Settings};
use sim_environment::Rng;

/// A mechanism of the server, and the runs that stress it.
pub(super) struct Mechanism {
    name: &'static str,
    /// The share of runs with the shipped defaults. It is low where only small limits let a short
    /// run reach the mechanism.
    defaults_percent: u32,
    /// Every run has the first kind, and a few of the others.
    faults: &'static [FaultKind],
    /// Settings are drawn until this holds, so a focused run is consistent in the same ways as any
    /// other.
    applies: fn(&Settings) -> bool,
    /// Sets values that are too rare to wait for, and on which no other setting depends.
    adjust: fn(&mut Settings),
    /// The request patterns that reach the mechanism; empty for any.
    patterns: &'static [Pattern],
}

#[rustfmt::skip]
const MECHANISMS: &[Mechanism] = &[
    Mechanism {
        name: "held connections",
        defaults_percent: 70,
        faults: &[ProcessCrash, Reset, Cut, CrashAtEffect, IsolateLeader, LeaderPause, Clog, SlowDisk],
        applies: |it| it.voters() >= 3 && it.holding != Rollout::Nowhere,
        adjust: force_snapshot_transfers,
        patterns: &[],
    },
    Mechanism {
        name: "failover",
        defaults_percent: 70,
        faults: &[IsolateLeader, LeaderPause, OneWay, Partition, Pause, PauseOfAll, HalfOpen, Bridge, IsolatePort, Wipe],
        applies: |it| it.voters() >= 3 && it.failover_timeout.is_some(),
        adjust: |it| it.strikes_edges = true,
        patterns: &[],
    },
    Mechanism {
        name: "one failover at a time",
        defaults_percent: 60,
        faults: &[IsolateLeader, LeaderPause, ProcessCrash, PowerLoss],
        applies: |it| it.voters() >= 3 && it.adversary.is_none() && it.probes.is_none() && it.net.late < 2_000,
        adjust: leave_time_to_recover,
        patterns: &[],
    },
    Mechanism {
        name: "elections",
        defaults_percent: 60,
        faults: &[CrashAtEffect, CrashStorm, PowerLossOfAll, IsolateLeader, Swizzle, Partition, Ring, StallAndReset, Clog],
        applies: |it| it.voters() >= 3,
        adjust: |_| {},
        patterns: &[],
    },
    DIVERGING_HISTORIES, DIVERGING_HISTORIES,
    Mechanism {
        name: "reconfiguration",
        defaults_percent: 70,
        faults: &[Reconfig, Shrink, UnreadyReconfig, SlowFileWrites, CrashAtEffect, IsolateLeader, Partition, StalledDisk, SlowPeer, Wipe, PowerLossOfAll],
        applies: |it| it.servers >= 3 && it.has_fault(Reconfig),
        adjust: |it| it.strikes_edges = true,
        patterns: &[],
    },
    Mechanism {
        name: "missed reconfigurations",
        defaults_percent: 40,
        faults: &[InterruptedReconfig, Handover, Reconfig],
        applies: |it| it.servers == 3 && it.probes.is_none(),
        adjust: |it| { it.strikes_edges = true; force_snapshot_transfers(it) },
        patterns: &[],
    },
    Mechanism {
        name: "catch-up",
        defaults_percent: 0,
        faults: &[PowerLoss, IsolateLeader, CrashAtFile, CrashStorm, Cut, Wipe, SlowDisk, StalledLane, BandwidthCap],
        applies: |it| it.servers >= 3 && it.window_bytes_max < 16_384,
        adjust: |it| it.strikes_edges = true,
        patterns: &[],
    },
    Mechanism {
        name: "crash recovery",
        defaults_percent: 0,
        faults: &[CrashAtFile, PowerLossOfAll, ProcessCrash, CrashInRecovery, CrashStorm, DiskError, IsolateLeader, StrayFiles],
        applies: |it| it.servers <= 3 && it.segment_bytes < 8_192 && it.snapshot_txns < 200,
        adjust: |_| {},
        patterns: &[],
    },
    Mechanism {
        name: "interrupted recovery",
        defaults_percent: 20,
        faults: &[CrashInRecovery, CrashAtFile, PowerLossOfAll, DiskError, CorruptCopy, StrayFiles],
        applies: |it| it.servers <= 3 && it.segment_bytes < 8_192,
        adjust: |_| {},
        patterns: &[],
    },
    Mechanism {
        name: "failed disk writes",
        defaults_percent: 70,
        faults: &[DiskError, IoErrors, PowerLoss, CrashAtEffect],
        applies: |it| it.servers <= 2,
        adjust: |_| {},
        patterns: &[],
    },
    Mechanism {
        name: "scrubbing",
        defaults_percent: 0,
        faults: &[BitFlip, BadSector, TruncatedSnapshot],
        applies: |it| it.servers == 3 && it.observers == 0 && it.scrub_interval.is_some(),
        // Snapshots are rare enough that only the scrub replaces a corrupt one.
        adjust: |it| (it.snapshot_txns, it.snapshot_log_bytes) = (60, 0),
        patterns: &[],
    },
    Mechanism {
        name: "corruption",
        defaults_percent: 0,
        faults: &[BitFlip, BadSector, TruncatedSnapshot, LostSegment, CorruptCopy, LostCopies, LyingDisk, PowerLoss, CrashInRecovery],
        applies: |it| it.voters() >= 3 && it.snapshot_txns < 200,
        adjust: |_| {},
        patterns: &[],
    },
    Mechanism {
        name: "the end of the log",
        defaults_percent: 60,
        faults: &[BitFlip, LostSegment, StalledLane],
        applies: |it| it.servers == 3 && it.observers == 0 && it.segment_bytes == 4_096 && it.probes.is_none(),
        adjust: |it| (it.work.long, it.burst) = (16, 0),
        patterns: &[],
    },
    Mechanism {
        name: "slow links",
        defaults_percent: 0,
        faults: &[BandwidthCap, SlowPeer, ClogAndReset, StalledDisk],
        applies: |it| it.servers == 3 && it.backlog_bytes_max < 4_096 && it.tick < 400_000 && it.probes.is_none(),
        adjust: |it| (it.work.long, it.work.sync) = (12, 15),
        patterns: &[],
    },
    Mechanism {
        name: "lost disks",
        defaults_percent: 70,
        faults: &[Wipe, EmptyMount, PromiseLoss, IsolateLeader, Partition, Pause, StalledDisk, CrashAtEffect, OldBackup, Reconfig],
        applies: |it| it.voters() >= 3,
        adjust: |_| {},
        patterns: &[],
    },
    Mechanism {
        name: "undone mistakes",
        defaults_percent: 20,
        faults: &[HiddenFiles, ShortFiles, OlderFiles, FailingReads, EmptyMount, LateMount, CrashAtFile],
        applies: |it| it.has_defaults || it.segment_bytes < 8_192,
        adjust: |it| it.work.long = 8,
        patterns: &[],
    },
    Mechanism {
        name: "slow disks",
        defaults_percent: 40,
        faults: &[StalledDisk, SlowDisk, StalledLane, StallAndReset, PowerLoss, Pipeline],
        applies: |it| it.servers >= 2,
        adjust: |_| {},
        patterns: &[],
    },
    Mechanism {
        name: "full disks",
        defaults_percent: 0,
        faults: &[FilledVolume, IoErrors, PowerLoss, Wipe, LostSegment, LostCopies],
        applies: |it| it.servers <= 3 && it.disk.volume.bytes.is_some(),
        adjust: |it| it.work.long = 10,
        patterns: &[],
    },
    Mechanism {
        name: "outgrown servers",
        defaults_percent: 0,
        faults: &[Reset, ProcessCrash, ClientPause, IsolateLeader, NameChanged],
        applies: |it| it.voters() == 3 && it.sync_limit <= 3 && it.work.paths <= 4 && it.probes.is_none() && !it.has_chroots,
        adjust: grow_and_shrink,
        patterns: &[],
    },
    Mechanism {
        name: "watches",
        defaults_percent: 60,
        faults: &[ClientReset, ClientCut, ReconnectHerd, IsolateClients, ProcessCrash, BackPressure, SlowPeer, WatchAvalanche],
        applies: |it| it.servers <= 3 && it.work.watch >= 12 && it.work.paths <= 5,
        adjust: |it| it.has_absences = true,
        patterns: &[Pattern::Watching, Pattern::Election, Pattern::Access],
    },
    Mechanism {
        name: "persistent watches",
        defaults_percent: 70,
        faults: &[ClientCut, SlowPeer, ProcessCrash],
        applies: |it| it.servers <= 3 && it.probes.is_none(),
        adjust: |it| it.has_absences = true,
        patterns: &[Pattern::Subscription],
    },
    Mechanism {
        name: "sessions",
        defaults_percent: 70,
        faults: &[ClientPause, MisbehavingClients, ClientReset, IsolateClients, IsolateLeader, PauseOfAll, SlowPeer, SessionStorm],
        applies: |it| it.work.ephemeral >= 6,
        adjust: |_| {},
        patterns: &[Pattern::Lock, Pattern::Election, Pattern::Expiring],
    },
    Mechanism {
        name: "local and read-only sessions",
        defaults_percent: 0,
        faults: &[Partition, IsolateLeader, ClientPause, ClientReset, ProcessCrash, Reset, FrozenWall],
        applies: |it| it.locality != Locality::Global || it.read_only == ReadOnly::On,
        adjust: |_| {},
        patterns: &[],
    },
    Mechanism {
        name: "sessions that begin and end",
        faults: &[ClientPause, ClientReset, HeldCommits],
        adjust: |it| { aim_at(&[SessionStep::Creation, SessionStep::Close], it); it.work.close = 8 },
        patterns: &[Pattern::Lock, Pattern::Election],
        ..SESSION_STEPS
    },
    Mechanism {
        name: "resumed sessions",
        adjust: |it| aim_at(&[SessionStep::Resumption], it),
        ..SESSION_STEPS
    },
    Mechanism {
        name: "upgraded sessions",
        defaults_percent: 0,
        applies: |it| it.locality == Locality::UntilEphemeral && it.work.ephemeral >= 6 && (SESSION_STEPS.applies)(it),
        adjust: |it| { aim_at(&[SessionStep::Upgrade], it); it.work.close = 8 },
        ..SESSION_STEPS
    },
    Mechanism {
        name: "restored watches",
        defaults_percent: 0,
        applies: |it| it.work.watch >= 10 && (SESSION_STEPS.applies)(it),
        adjust: |it| { aim_at(&[SessionStep::WatchRestoration], it); it.watch_batch = Some(1 + it.work.paths % 2); it.has_logins = true; it.has_absences = true },
        patterns: &[Pattern::Watching, Pattern::Subscription, Pattern::Access],
        ..SESSION_STEPS
    },
    Mechanism {
        name: "linearizable reads",
        defaults_percent: 60,
        faults: &[IsolateLeader, SlowPeer, Clog, Partition, LeaderPause, Reset, Reconfig],
        applies: |it| it.servers >= 3 && it.linearizable_reads && it.work.read >= 10 && (it.has_defaults || it.throttles.wait_max > 0),
        adjust: |it| it.work.read *= 3,
        patterns: &[Pattern::Register, Pattern::Inspection],
    },
    Mechanism {
        name: "digests",
        defaults_percent: 60,
        faults: &[Misapply, ProcessCrash, Partition, Wipe, CrashAtFile, Reset],
        applies: |it| it.has_fault(Misapply),
        adjust: |_| {},
        patterns: &[],
    },
    Mechanism {
        name: "copies of wrong trees",
        defaults_percent: 0,
        faults: &[MisapplyInOutage],
        applies: |it| it.servers == 3 && it.observers == 0 && it.has_fault(MisapplyInOutage),
        adjust: |it| (it.window_bytes_max, it.snapshot_txns, it.work.long) = (1_000, 6, 3),
        patterns: &[],
    },
    Mechanism {
        name: "observer masters",
        defaults_percent: 70,
        faults: &[ClogAndReset, Pause, BackPressure],
        applies: |it| it.servers == 4 && it.observers == 1 && it.probes.is_none(),
        adjust: |it| it.observer_masters = true,
        patterns: &[],
    },
    Mechanism {
        name: "observers",
        defaults_percent: 70,
        faults: &[Reset, Partition, Pause, ProcessCrash, IsolateLeader, SlowPeer, Wipe, StalledDisk, Handover],
        applies: |it| it.observers > 0 && (it.observer_masters || it.servers > 3),
        adjust: |_| {},
        patterns: &[],
    },
    Mechanism {
        name: "access control",
        defaults_percent: 60,
        faults: &[ClientReset, ProcessCrash, MalformedTraffic, Reset],
        applies: |it| it.probes.is_some() && (it.servers == 1 || it.peer_auth != PeerAuth::Off),
        adjust: |_| {},
        patterns: &[Pattern::Access, Pattern::Quota],
    },
    Mechanism {
        name: "impostors",
        defaults_percent: 80,
        faults: &[MalformedTraffic, MalformedTraffic, IsolateLeader, ProcessCrash],
        applies: |it| (3..=4).contains(&it.servers) && it.peer_auth == PeerAuth::Off && it.probes.is_none(),
        adjust: |_| {},
        patterns: &[],
    },
    Mechanism {
        name: "limits",
        defaults_percent: 0,
        faults: &[Pipeline, SlowDisk, BackPressure, ReconnectHerd, SessionStorm, WatchAvalanche, ProcessCrash],
        applies: |it| it.probes.is_some() && (it.throttles.wait_max > 0 || it.connects_max > 0 || !it.memory_limits.is_empty()),
        adjust: |_| {},
        patterns: &[],
    },
    Mechanism {
        name: "data that swells",
        defaults_percent: 0,
        faults: &[ProcessCrash, Partition, IsolateLeader, Reset],
        applies: |it| (3..=4).contains(&it.servers) && it.voters() >= 3 && it.probes.is_none() && !it.has_chroots && it.disk.volume.bytes.is_none(),
        adjust: leave_no_room_to_swell,
        patterns: &[],
    },
    Mechanism {
        name: "addresses",
        defaults_percent: 60,
        faults: &[ProcessCrash, Partition, Wipe, SlowFileWrites, NameChanged, ConnectHangs, Reconfig],
        applies: |it| !matches!(it.deployment.layout, Layout::Plain | Layout::Grown),
        adjust: |_| {},
        patterns: &[],
    },
    Mechanism {
        name: "the data model",
        defaults_percent: 30,
        faults: &[SlowDisk, ProcessCrash, ClientPause, WallJump],
        applies: |it| it.servers == 1 && it.work.paths <= 6,
        adjust: |it| (it.meets_timers, it.has_absences) = (true, true),
        patterns: &Pattern::ALL,
    },
    Mechanism {
        name: "lock holders",
        defaults_percent: 80,
        faults: &[Partition, IsolateLeader, Pause, LeaderPause, OneWay, Bridge, IsolateClients, SlowPeer],
        applies: |it| it.voters() >= 3 && it.probes.is_none() && !it.requires_auth,
        adjust: add_lock_holders,
        patterns: &[],
    },
    Mechanism {
        name: "deadlines across elections",
        defaults_percent: 80,
        faults: &[IsolateLeader, LeaderPause],
        applies: |it| it.voters() >= 3 && it.probes.is_none() && !it.requires_auth && it.failover_timeout.is_some(),
        adjust: add_lock_holders,
        patterns: &[],
    },
    Mechanism {
        name: "the first server of a grown ensemble",
        defaults_percent: 70,
        faults: &[PromiseLoss, CrashAtFile, CrashAtEffect, CrashStorm, LostSegment, EmptyMount, HiddenFiles, Reconfig],
        applies: |it| it.servers == 3 && it.deployment.layout == Layout::Grown && !it.deployment.is_writable,
        adjust: |it| it.faults_end *= 2,
        patterns: &[],
    },
    // These have the most coincidences to find, so they get several turns.
    CONTENTION, FEWER_VOTERS, CONTENTION, CONTENTION,
    // Of two voters, each is in every quorum, so the other cannot cover for its mistakes.
    Mechanism {
        name: "two voters",
        applies: |it| it.voters() == 2 && it.deployment.is_writable && (FEWER_VOTERS.applies)(it),
        ..FEWER_VOTERS
    },
    CONTENTION,
    HELD_TASKS, HELD_TASKS,
    // Only a server that is short of memory reloads a snapshot.
    Mechanism {
        applies: |it| it.memory_limits.first().is_some_and(|limit| (9_000..15_000).contains(limit)) && (HELD_TASKS.applies)(it),
        ..HELD_TASKS
    },
];

/// The base of the mechanisms whose faults are aimed at the steps of sessions.
#[rustfmt::skip]
const SESSION_STEPS: Mechanism = Mechanism {
    name: "",
    defaults_percent: 15,
    faults: &[ClientReset, ReconnectHerd, ClientCut],
    applies: |it| it.servers <= 4 && it.voters() >= 3 && it.probes.is_none() && it.deployment.layout == Layout::Plain,
    adjust: |_| {},
    patterns: &[],
};

#[rustfmt::skip]
const DIVERGING_HISTORIES: Mechanism = Mechanism {
    name: "diverging histories",
    defaults_percent: 60,
    faults: &[FailingTerms, FailingTerms, FailingTerms, CrashInRecovery, CrashAtFile, InterruptedReconfig, StalledDisk, PromiseLoss],
    applies: |it| it.voters() >= 3 && it.tick >= 400_000 && it.probes.is_none(),
    adjust: |it| it.strikes_edges = true,
    patterns: &[],
};

#[rustfmt::skip]
const HELD_TASKS: Mechanism = Mechanism {
    name: "held tasks",
    defaults_percent: 0,
    faults: &[HeldTask, HeldTask, HeldTask, CrashInRecovery],
    applies: |it| (3..=4).contains(&it.servers) && it.voters() >= 3 && it.late_servers == 0 && it.locality != Locality::Local
        && !it.has_chroots && it.epoch_txns() >= 200 && it.deployment.layout == Layout::Plain,
    adjust: lengthen_tasks,
    patterns: &[],
};

#[rustfmt::skip]
const CONTENTION: Mechanism = Mechanism {
    name: "contention",
    defaults_percent: 15,
    faults: &[HeldCommits, ClientPause, ClientPause, ClientReset, ProcessCrash],
    applies: |it| it.servers <= 3 && it.probes.is_none() && !it.has_chroots && it.locality != Locality::Local
        && it.outstanding_max >= 100 && it.epoch_txns() >= 200 && it.requests_max == 0 && it.deployment.layout == Layout::Plain,
    adjust: contend,
    patterns: &[],
};

#[rustfmt::skip]
const FEWER_VOTERS: Mechanism = Mechanism {
    name: "fewer voters",
    defaults_percent: 60,
    faults: &[Shrink, Shrink, Reconfig, ProcessCrash],
    applies: |it| it.voters() >= 2 && it.servers <= 4 && it.probes.is_none() && it.deployment.layout == Layout::Plain,
    adjust: |it| it.strikes_edges = true,
    patterns: &[],
};

/// All sessions race on one or two paths. They are short, and snapshots are frequent, so that the
/// leader's own work joins the race.
fn contend(settings: &mut Settings) {
    let work = &mut settings.work;
    (work.recipes.percent, work.recipes.known) = (80, vec![Pattern::Contention]);
    (work.paths, work.close, work.failing, work.long) = (1 + work.paths % 2, 12, 30, 0);
    // Other children would keep the contended znodes from being deleted.
    (work.create, work.sequential, work.multi) = (0, 0, 0);
    settings.pipeline_depth = 12;
    settings.meets_timers = true;
    settings.think_time = settings.tick / 5;
    if !settings.has_defaults {
        settings.session_timeout.1 = settings.session_timeout.0;
        settings.snapshot_txns = settings.snapshot_txns.min(20);
    }
}

/// Snapshots and transfers are frequent and have many chunks, while requests of every kind change
/// the znodes in them.
fn lengthen_tasks(settings: &mut Settings) {
    let work = &mut settings.work;
    (work.recipes.percent, work.recipes.known) = (70, vec![Pattern::Contention]);
    (work.paths, work.long) = (6 + work.paths % 6, work.long.min(1));
    settings.chunk_bytes = match settings.tick / 1_000 % 3 {
        // Enough chunks for the largest window of a transfer.
        0 => 4 + settings.chunk_bytes % 4,
        _ => 48 + settings.chunk_bytes % 64,
    };
    settings.snapshot_txns = 8 + settings.snapshot_txns % 32;
    settings.window_bytes_max = settings.window_bytes_max.min(600);
    settings.segment_bytes = 4_096;
    settings.faults_end = settings.faults_end.max(18 * settings.tick);
}

/// A few values decide the size of the data, so it passes the small server's limit in both
/// directions.
fn grow_and_shrink(settings: &mut Settings) {
    settings.make_one_server_small(settings.tick);
    let work = &mut settings.work;
    (
        work.recipes.percent,
        work.sequential,
        work.multi,
        work.failing,
    ) = (0, 0, 0, 0);
    (work.set, work.delete, work.long) = (30, 15, 8);
    settings.faults_end *= 2;
    settings.think_time *= 2;
}

/// One server has far less memory than the others, but enough for the ordinary requests.
fn leave_no_room_to_swell(settings: &mut Settings) {
    let work = &mut settings.work;
    (work.paths, work.long, work.sequential, work.recipes.percent) = (2, 0, 0, 0);
    settings.memory_limits = vec![64_000; settings.servers];
    settings.memory_limits[work.read as usize % settings.servers] = 16_000;
    settings.faults_end = settings.faults_end.max(18 * settings.tick);
}

/// The time of a failover is judged only if no other fault is near.
fn leave_time_to_recover(settings: &mut Settings) {
    settings.faults_end *= 4;
    settings.think_time *= 4;
    (settings.fault_interval, settings.grouped_faults_percent) = (settings.faults_end / 2, 0);
}

/// The run gets longer, so that sessions can expire in it.
fn add_lock_holders(settings: &mut Settings) {
    settings.lock_holders = 6;
    settings.faults_end *= 3;
    settings.think_time *= 6;
}

/// Sessions are short and the run is long, so that an isolated server can miss a session's expiry,
/// and then need a snapshot.
fn aim_at(steps: &[SessionStep], settings: &mut Settings) {
    settings.session_targets = steps.to_vec();
    if !settings.has_defaults {
        settings.session_timeout.1 = settings.session_timeout.0;
    }
    settings.faults_end *= 2;
    settings.think_time *= 2;
    force_snapshot_transfers(settings);
}

/// A server that misses a few writes then needs a snapshot.
fn force_snapshot_transfers(settings: &mut Settings) {
    if !settings.has_defaults {
        settings.window_bytes_max = settings.window_bytes_max.min(1_000);
    }
}

/// Consecutive seeds go through all mechanisms.
pub(super) fn draw(seed: u64) -> Settings {
    let index = usize::try_from(seed % MECHANISMS.len() as u64).expect("an index fits");
    let mechanism = &MECHANISMS[index];
    let rng = &mut Substream::Focus.rng(seed);
    let has_defaults = rng.percent(mechanism.defaults_percent);
    let mut settings = (0..100_000)
        .map(|_| {
            Settings::draw_with(
                rng.next_u64(),
                Profile::Focus,
                has_defaults,
                Some(mechanism),
            )
        })
        .find(mechanism.applies)
        .expect("some settings reach every mechanism");
    mechanism.name.clone_into(&mut settings.focus);
    settings.burst = 2 + rng.index(8);
    (mechanism.adjust)(&mut settings);
    if !mechanism.patterns.is_empty() {
        let recipes = &mut settings.work.recipes;
        recipes.percent = rng.pick(&[30, 60]);
        recipes.known = (0..3).map(|_| rng.pick(mechanism.patterns)).collect();
    }
    settings
}

impl Mechanism {
    /// The kinds of fault of one run, with their weights.
    pub(super) fn draw_faults(&self, rng: &mut Rng, settings: &Settings) -> Vec<(FaultKind, u32)> {
        let mut faults = vec![(self.faults[0], 12)];
        for _ in 0..3 {
            let kind = rng.pick(self.faults);
            if faults.iter().all(|(known, _)| *known != kind) {
                faults.push((kind, 8));
            }
        }
        faults.retain(|(kind, _)| kind.fits(settings));
        faults
    }
}
