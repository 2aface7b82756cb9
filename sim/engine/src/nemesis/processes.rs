//! Draws, applies and heals faults of processes, CPUs and clocks. `Misapply` makes a server apply a
//! write wrongly, so that its tree diverges.

use super::draw::Draw;
use super::injector::{DOWN, HealAfter, OVER_BUDGET, Possible, require};
use crate::event::{Event, HostEvent};
use crate::handle::Handle;
use crate::host::CUT;
use sim_oracles::violation::Violation;
use sim_script::fault::{CrashKind, Fault, FaultKind, Limits};

/// Prefixes of the files at which a server may crash.
const FILES: [&str; 10] = [
    "manifest",
    "manifest",
    "promise",
    "log.",
    "spare.",
    "snapshot",
    "staged",
    "history",
    "replaced-",
    CUT,
];

pub(super) fn draw(kind: FaultKind, draw: &mut Draw<'_>) -> Option<Vec<Fault>> {
    let settings = draw.settings;
    Some(match kind {
        FaultKind::ProcessCrash => vec![Fault::Crash {
            server: draw.running_server()?,
            crash: draw.crash(CrashKind::Process),
        }],
        FaultKind::PowerLoss => vec![power_loss(draw.running_server()?, draw)],
        FaultKind::PowerLossOfAll => {
            let running = draw.ensemble.running().into_iter();
            running.map(|server| power_loss(server, draw)).collect()
        }
        FaultKind::CrashAtEffect => vec![Fault::CrashAtOutput {
            server: draw.running_server()?,
            outputs: draw.log_uniform(1, 200),
            crash: draw.any_crash(),
        }],
        FaultKind::CrashAtFile => vec![Fault::CrashAtFile {
            server: draw.running_server()?,
            prefix: draw.rng.pick(&FILES).to_owned(),
            times: draw.log_uniform(1, 8),
            crash: draw.any_crash(),
        }],
        // `Nemesis::interrupt_recoveries` follows, once the disk shows what recovery has to do.
        FaultKind::CrashInRecovery => vec![power_loss(draw.running_server()?, draw)],
        FaultKind::CrashStorm => three_crashes(draw.running_server()?, draw),
        FaultKind::Pause => vec![Fault::Pause {
            server: draw.running_server()?,
            duration: draw.duration(),
        }],
        FaultKind::LeaderPause => vec![Fault::Pause {
            server: draw.ensemble.leader()?,
            duration: draw.beyond_leader_timeout(),
        }],
        FaultKind::PauseOfAll => {
            let duration = draw.duration();
            (0..settings.servers)
                .map(|server| Fault::Pause { server, duration })
                .collect()
        }
        FaultKind::VmMigration => {
            let (server, duration) = (draw.server(), draw.duration());
            vec![
                Fault::Pause { server, duration },
                clock_jump(server, 100_000, draw),
            ]
        }
        FaultKind::SlowCpu => vec![Fault::SlowCpu {
            server: draw.server(),
            times: draw.log_uniform(4, 200),
            duration: draw.duration(),
        }],
        FaultKind::WallJump => vec![clock_jump(draw.server(), 4_000_000, draw)],
        FaultKind::LeapSecond => vec![Fault::JumpClock {
            server: draw.server(),
            by_ms: -1_000,
        }],
        FaultKind::FrozenWall => frozen_clock(draw.server(), draw),
        FaultKind::ChangedLimits => {
            // The other servers get their new limits when they crash for another reason.
            let first = draw.server();
            let set_limits = |server| Fault::SetLimits {
                server,
                limits: limits(draw),
            };
            let mut faults: Vec<Fault> = (0..settings.servers).map(set_limits).collect();
            faults.push(power_loss(first, draw));
            faults
        }
        FaultKind::MisapplyInOutage => vec![misapply_in_outage(draw)?],
        FaultKind::Misapply => misapply(draw.server(), draw),
        _ => unreachable!("no arm draws `{}`", kind.name()),
    })
}

/// The server may also crash while it sets its files aside.
fn misapply(server: usize, draw: &mut Draw<'_>) -> Vec<Fault> {
    if draw.rng.percent(40) {
        let crash = Fault::CrashAtFile {
            server,
            prefix: "diverged-".to_owned(),
            times: draw.log_uniform(1, 12),
            crash: draw.any_crash(),
        };
        draw.later(1..1, crash);
    }
    vec![Fault::Misapply { server }]
}

/// The absent server catches up from a tree that may be wrong. Sometimes another one is down when
/// it does.
fn misapply_in_outage(draw: &mut Draw<'_>) -> Option<Fault> {
    let (leader, tick) = (draw.ensemble.leader()?, draw.settings.tick);
    let absent = draw.other_server(leader);
    let others: Vec<usize> = (0..draw.settings.servers)
        .filter(|server| ![leader, absent].contains(server))
        .collect();
    let witness = draw.any(&others)?;
    let outage: u64 = draw.uniform(tick, tick * 4);
    if draw.rng.percent(50) {
        draw.later(outage * 3 / 4..outage, Fault::Misapply { server: witness });
    } else {
        draw.later(0..outage / 2, Fault::Misapply { server: leader });
        if draw.rng.percent(50) {
            let crash = draw.crash(CrashKind::Process).back_after(tick * 3);
            draw.later(
                outage..outage + tick / 2,
                Fault::Crash {
                    server: witness,
                    crash,
                },
            );
        }
    }
    Some(Fault::Crash {
        server: absent,
        crash: draw.crash(CrashKind::Process).back_after(outage),
    })
}

fn power_loss(server: usize, draw: &mut Draw<'_>) -> Fault {
    let crash = draw.power_loss();
    Fault::Crash { server, crash }
}

fn three_crashes(server: usize, draw: &mut Draw<'_>) -> Vec<Fault> {
    let mut brief = || {
        draw.power_loss()
            .back_after(draw.log_uniform(1_000, draw.settings.tick * 2))
    };
    let mut faults = vec![Fault::Crash {
        server,
        crash: brief(),
    }];
    for crash in [brief(), draw.power_loss()] {
        faults.push(Fault::CrashAfterStart {
            server,
            outputs: draw.log_uniform(1, 100),
            crash,
        });
    }
    faults
}

fn clock_jump(server: usize, ms_max: u64, draw: &mut Draw<'_>) -> Fault {
    let ms: i64 = draw.log_uniform(1, ms_max);
    let by_ms = if draw.rng.percent(50) { ms } else { -ms };
    Fault::JumpClock { server, by_ms }
}

/// The server may start twice while its clock shows the same time.
fn frozen_clock(server: usize, draw: &mut Draw<'_>) -> Vec<Fault> {
    let duration = draw.duration();
    let mut faults = vec![Fault::FreezeClock { server, duration }];
    if draw.rng.percent(50) {
        let crash = draw.power_loss().back_after(duration / 8);
        faults.push(Fault::Crash { server, crash });
        faults.push(Fault::CrashAfterStart {
            server,
            outputs: draw.log_uniform(10, 1_000),
            crash,
        });
    }
    faults
}

/// Timeouts never grow, because the oracles derive their bounds from the run's settings.
fn limits(draw: &mut Draw<'_>) -> Limits {
    let init = u64::from(draw.settings.init_limit);
    let sync = u64::from(draw.settings.sync_limit);
    Limits {
        init_limit: draw.uniform(init.min(5), init),
        sync_limit: draw.uniform(sync.min(2), sync),
        snapshot_txns: draw.log_uniform(3, 2_000),
        segment_bytes: draw.log_uniform(4_096, 262_144),
        window_bytes_max: draw.log_uniform(256, 1 << 20),
        chunk_bytes: draw.log_uniform(64, 65_536),
        outstanding_max: draw.log_uniform(2, 1_000),
    }
}

pub(super) fn check(fault: &Fault, cx: &mut Handle<'_>) -> Result<Possible, Violation> {
    match *fault {
        Fault::Crash { server, .. }
        | Fault::CrashAtOutput { server, .. }
        | Fault::CrashAtFile { server, .. }
        | Fault::Pause { server, .. } => {
            require!(cx.ensemble.is_running(server), DOWN);
        }
        Fault::CrashInRecovery { server, .. } => {
            require!(!cx.ensemble.is_running(server), "the server was running");
        }
        Fault::Misapply { server } => {
            // Of two voters neither is outvoted, so neither gives up its data.
            let settings = &cx.env.settings;
            let keeps_its_data = settings.voters() < 3 && !settings.reconfigures;
            require!(cx.ensemble.is_running(server), DOWN);
            require!(
                settings.tolerates_divergence() && cx.ensemble.oracles.may_diverge(server),
                "this ensemble need not survive a wrong tree on the server"
            );
            require!(
                keeps_its_data || cx.ensemble.may_lose_data(server, cx.env)?,
                OVER_BUDGET
            );
        }
        _ => {}
    }
    Ok(Ok(()))
}

pub(super) fn apply(fault: &Fault, cx: &mut Handle<'_>) -> HealAfter {
    let server = fault.servers()[0];
    let host = &mut cx.ensemble.hosts[server];
    match *fault {
        Fault::Crash { crash, .. } => cx.ensemble.crash(server, crash, cx.env),
        Fault::CrashAtOutput { outputs, crash, .. } => host.crash_at_output(outputs, crash),
        Fault::CrashAfterStart { outputs, crash, .. } => host.crash_after_start(outputs, crash),
        Fault::CrashAtFile {
            ref prefix,
            times,
            crash,
            ..
        } => host.crash_at_file(prefix, times, crash),
        Fault::CrashInRecovery {
            operations, crash, ..
        } => host.crash_in_recovery(operations, crash),
        Fault::Pause { duration, .. } => {
            host.pause(cx.env.queue.now());
            cx.env.queue.after(
                duration,
                Event::Host(server, host.process, HostEvent::Resume),
            );
        }
        Fault::SlowCpu {
            times, duration, ..
        } => {
            host.slow_cpu(times);
            return Some(duration);
        }
        Fault::JumpClock { by_ms, .. } => host.jump_wall(by_ms),
        Fault::FreezeClock { duration, .. } => {
            host.freeze_wall(cx.env.queue.now());
            return Some(duration);
        }
        Fault::SetLimits { limits, .. } => host.set_limits(&limits),
        Fault::Misapply { .. } => host.misapply_next_write(cx.ensemble.oracles.on_misapply(server)),
        _ => unreachable!("no arm applies `{fault}`"),
    }
    None
}

pub(super) fn heal(fault: &Fault, cx: &mut Handle<'_>) {
    match *fault {
        Fault::SlowCpu { server, .. } => cx.ensemble.hosts[server].slow_cpu(1),
        Fault::FreezeClock { server, .. } => cx.ensemble.hosts[server].thaw_wall(),
        _ => unreachable!("no arm heals `{fault}`"),
    }
}
