//! Draws, applies and heals disk faults: slowness, I/O errors, corruption and data loss.
//!
//! A lying disk reports writes as durable and later drops them. A proven sector or segment is one
//! whose loss recovery must detect. The fault budget limits data loss to what an ensemble must
//! survive.

use super::damage;
use super::draw::Draw;
use super::injector::{DAMAGED, DOWN, HealAfter, OVER_BUDGET, Possible, require};
use super::loss::{Loss, loses_data, loss_of};
use crate::handle::Handle;
use crate::host::{Host, LANES, Refusal, context};
use sim_environment::{IoFault, LieKind, is_snapshot, metadata_file};
use sim_oracles::violation::Violation;
use sim_script::fault::{Crash, CrashKind, Fault, FaultKind};

const FATAL_ERRORS: [IoFault; 3] = [IoFault::WriteError, IoFault::ShortWrite, IoFault::SyncError];
const ERRORS: [IoFault; 11] = [
    IoFault::WriteError,
    IoFault::ShortWrite,
    IoFault::SyncError,
    IoFault::SyncError,
    IoFault::NoDescriptor,
    IoFault::Full,
    IoFault::SnapshotsFull,
    IoFault::FullAtSync,
    IoFault::ReadOnly,
    IoFault::LogGone,
    IoFault::SnapshotsGone,
];
const LIES: [LieKind; 4] = [
    LieKind::PhantomWrite,
    LieKind::PhantomWrite,
    LieKind::LyingSync,
    LieKind::StaleImage,
];

/// Slows or stalls every disk, but not enough to depose the leader. So writes stay pending.
fn held_commits(draw: &mut Draw<'_>) -> Vec<Fault> {
    let (tick, stalls) = (draw.settings.tick, draw.rng.percent(30));
    let (time, duration) = (
        draw.uniform(tick / 10, tick / 2),
        draw.uniform(tick / 2, tick * 2),
    );
    let hold = |server| match stalls {
        true => Fault::StallDisk { server, duration },
        false => Fault::SlowSyncs {
            server,
            time,
            duration: duration * 4,
        },
    };
    (0..draw.settings.servers).map(hold).collect()
}

pub(super) fn draw(kind: FaultKind, draw: &mut Draw<'_>) -> Result<Option<Vec<Fault>>, Violation> {
    let server = match kind {
        FaultKind::HeldTask => return Ok(super::holds::draw(draw)),
        FaultKind::HeldCommits => return Ok(Some(held_commits(draw))),
        FaultKind::SlowDisk
        | FaultKind::StalledDisk
        | FaultKind::StallAndReset
        | FaultKind::DiskError => draw.running_server(),
        FaultKind::FilledVolume => Some(damage::server_to_fill(draw)),
        _ => Some(draw.server()),
    };
    let Some(server) = server else {
        return Ok(None);
    };
    let host = &draw.ensemble.hosts[server];
    let fault = match kind {
        FaultKind::SlowDisk => Fault::SlowDisk {
            server,
            times: draw.log_uniform(4, 100),
            duration: draw.duration(),
        },
        FaultKind::StalledDisk => Fault::StallDisk {
            server,
            duration: draw.duration(),
        },
        FaultKind::StallAndReset => {
            let duration = draw.duration();
            let after = draw.uniform(duration / 8, duration);
            return Ok(Some(vec![
                Fault::StallDisk { server, duration },
                Fault::ResetLinks { server, after },
            ]));
        }
        FaultKind::StalledLane => Fault::StallQueue {
            server,
            background: draw.rng.percent(50),
            duration: draw.duration(),
            crash: None,
        },
        FaultKind::DiskError => Fault::DiskError {
            server,
            error: draw.rng.pick(&FATAL_ERRORS),
            crash: draw.crash(CrashKind::Disk),
        },
        FaultKind::IoErrors => Fault::IoErrors {
            server,
            error: draw.rng.pick(&ERRORS),
            duration: draw.duration(),
            crash: None,
        },
        FaultKind::FilledVolume => damage::fill(server, draw),
        FaultKind::Wipe => Fault::Wipe {
            server,
            crash: draw.power_loss(),
        },
        FaultKind::PromiseLoss => Fault::LosePromise {
            server,
            crash: draw.power_loss(),
        },
        FaultKind::BitFlip => {
            let Some((file, offset)) = draw
                .ensemble
                .oracles
                .corruptible_place(server, host, draw.rng)?
            else {
                return Ok(None);
            };
            Fault::FlipBit {
                server,
                file: file.name,
                offset,
                bit: draw.uniform(0, 7),
                crash: maybe_crash(draw),
            }
        }
        FaultKind::BadSector => {
            let sectors = draw.ensemble.oracles.proven_sectors(server, host)?;
            let Some((file, offset)) = damage::sector(&sectors, draw) else {
                return Ok(None);
            };
            bad_sector(server, file.name, offset, draw)
        }
        FaultKind::TruncatedSnapshot => Fault::TruncateSnapshot {
            server,
            permille: if draw.rng.percent(30) {
                0
            } else {
                draw.uniform(0, 999)
            },
            crash: maybe_crash(draw),
        },
        FaultKind::LostSegment => Fault::LoseSegment {
            server,
            crash: Some(draw.power_loss()),
        },
        FaultKind::CorruptCopy => Fault::CorruptCopy {
            server,
            file: draw
                .rng
                .pick(&["promise", "manifest", "identity"])
                .to_owned(),
            copy: draw.rng.index(2),
            crash: Some(draw.power_loss()),
        },
        FaultKind::LostCopies => Fault::CorruptCopies {
            server,
            file: draw
                .rng
                .pick(&["manifest", "manifest", "identity"])
                .to_owned(),
            crash: Some(draw.power_loss()),
        },
        FaultKind::StrayFiles => Fault::AddStrayFiles {
            server,
            key: draw.rng.next_u64(),
            crash: Some(draw.power_loss()),
        },
        FaultKind::LyingDisk => lying_disk(server, draw.rng.pick(&LIES), draw),
        FaultKind::OldBackup if host.disk.lies() == Some(LieKind::OldBackup) => {
            Fault::RestoreBackup {
                server,
                crash: Some(draw.power_loss()),
            }
        }
        FaultKind::OldBackup => lying_disk(server, LieKind::OldBackup, draw),
        FaultKind::SwappedDisks => Fault::SwapDisks {
            server,
            duration: draw.duration(),
            with: draw.other_server(server),
            crash: Some(draw.power_loss()),
        },
        _ => unreachable!("no arm draws `{}`", kind.name()),
    };
    Ok(Some(damage::with_coincidences(fault, server, draw)))
}

/// Recovery is what finds most damage. A server that keeps running often purges the damaged file
/// first.
fn maybe_crash(draw: &mut Draw<'_>) -> Option<Crash> {
    draw.rng.percent(60).then(|| draw.power_loss())
}

fn bad_sector(server: usize, file: String, offset: usize, draw: &mut Draw<'_>) -> Fault {
    match draw.rng.index(3) {
        0 => Fault::MisdirectWrite {
            server,
            file,
            offset,
            crash: maybe_crash(draw),
        },
        1 => Fault::BreakSector {
            server,
            file,
            offset,
            crash: maybe_crash(draw),
        },
        _ => Fault::MisdirectRead {
            server,
            file,
            offset,
            key: draw.rng.next_u64(),
            crash: maybe_crash(draw),
        },
    }
}

fn lying_disk(server: usize, kind: LieKind, draw: &mut Draw<'_>) -> Fault {
    Fault::LyingDisk {
        server,
        kind,
        key: draw.rng.next_u64(),
        crash: maybe_crash(draw),
    }
}

/// Replaces a file name that ends with `*` by the last one with that prefix, which is the newest
/// snapshot or segment. Full names have hashes, which change with the format.
pub(super) fn expand_file_name(fault: &mut Fault, cx: &Handle<'_>) {
    if let Fault::FlipBit { server, file, .. }
    | Fault::MisdirectWrite { server, file, .. }
    | Fault::MisdirectRead { server, file, .. }
    | Fault::BreakSector { server, file, .. } = fault
        && let Some(prefix) = file.strip_suffix('*')
        && let Some(host) = cx.ensemble.hosts.get(*server)
    {
        let names = host.disk.durable_files().map(|(file, _)| &file.name);
        if let Some(last) = names.filter(|name| name.starts_with(prefix)).max() {
            file.clone_from(last);
        }
    }
}

pub(super) fn check(fault: &Fault, cx: &mut Handle<'_>) -> Result<Possible, Violation> {
    let (server, ensemble) = (fault.servers()[0], &mut *cx.ensemble);
    require!(
        ensemble.hosts[server].refusal != Some(Refusal::Foreign),
        "the server had another server's disk"
    );
    require!(
        !loses_data(fault) || ensemble.may_lose_data(server, cx.env)?,
        OVER_BUDGET
    );
    require!(
        loss_of(fault) != Loss::Disk || ensemble.is_remembered_without(server, cx.env)?,
        "no other disk would show that the ensemble exists"
    );
    match fault {
        Fault::SlowDisk { .. }
        | Fault::StallDisk { .. }
        | Fault::StallQueue { .. }
        | Fault::DiskError { .. } => {
            require!(ensemble.is_running(server), DOWN);
        }
        Fault::Hold { step, .. } => {
            require!(*step > 0, "steps count from 1");
        }
        Fault::RequestSnapshot { .. } => {
            require!(ensemble.is_running(server), DOWN);
            require!(ensemble.hosts[server].is_active(), "the server was paused");
        }
        Fault::LoseSegment { .. }
        | Fault::CorruptCopy { .. }
        | Fault::CorruptCopies { .. }
        | Fault::AddStrayFiles { .. }
        | Fault::RestoreBackup { .. }
        | Fault::SwapDisks { .. } => {
            let is_running = fault.servers().iter().any(|it| ensemble.is_running(*it));
            require!(
                fault.crash().is_some() || !is_running,
                "the server was running, and the line has no `and crash`"
            );
        }
        _ => {}
    }
    check_files(fault, server, cx)
}

/// Whether the disk has what the fault is aimed at.
fn check_files(fault: &Fault, server: usize, cx: &mut Handle<'_>) -> Result<Possible, Violation> {
    const NO_FILE: &str = "the disk had no such file";
    const NO_COPIES: &str = "the disk had no such file with two intact copies";
    const UNPROVEN: &str = "recovery need not detect damage at that offset";
    let (hosts, oracles) = (&cx.ensemble.hosts, &mut cx.ensemble.oracles);
    let (host, disk) = (&hosts[server], &hosts[server].disk);
    match fault {
        Fault::LosePromise { .. } => {
            require!(disk.has_promise(), "the disk had no promise");
            require!(!oracles.has_forgotten(server), DAMAGED);
        }
        Fault::FlipBit {
            file, offset, bit, ..
        } => {
            require!(*bit < 8, "a byte has the bits 0 to 7");
            require!(disk.durable_named(file).is_some(), NO_FILE);
            require!(
                oracles.is_corruptible(server, host, file, *offset)?,
                UNPROVEN
            );
        }
        Fault::MisdirectWrite { file, offset, .. }
        | Fault::MisdirectRead { file, offset, .. }
        | Fault::BreakSector { file, offset, .. } => {
            require!(disk.durable_named(file).is_some(), NO_FILE);
            let sectors = oracles.proven_sectors(server, host)?;
            require!(
                sectors
                    .iter()
                    .any(|(log, at)| log.name == *file && at == offset),
                UNPROVEN
            );
        }
        Fault::TruncateSnapshot { .. } => {
            require!(disk.newest_snapshot().is_some(), "the disk had no snapshot");
        }
        Fault::LoseSegment { .. } => {
            require!(
                oracles.proven_segment(server).is_some(),
                "the log had no segment whose loss recovery must detect"
            );
        }
        Fault::CorruptCopy { file, copy, .. } => {
            require!(*copy < 2, "a file has the copies 0 and 1");
            require!(disk.has_two_copies(file), NO_COPIES);
            return Ok(oracles.why_not_intact(server, host)?.map_or(Ok(()), Err));
        }
        Fault::CorruptCopies { file, .. } => {
            require!(disk.has_two_copies(file), NO_COPIES);
        }
        // Without an identity file, stray files cannot be told from the remains of lost data.
        Fault::AddStrayFiles { .. } => {
            require!(
                disk.has_two_copies("identity"),
                "the disk had no intact identity file"
            );
        }
        Fault::LyingDisk { .. } => {
            require!(host.mistake.is_none() && disk.lies().is_none(), DAMAGED);
            require!(disk.has_promise(), "the disk had no promise");
        }
        Fault::RestoreBackup { .. } => {
            require!(
                disk.lies() == Some(LieKind::OldBackup),
                "no backup had been taken"
            );
        }
        Fault::SwapDisks { with, .. } => {
            require!(*with != server, "it names one server twice");
            for server in [server, *with] {
                let host = &hosts[server];
                require!(host.has_own_files() && host.disk.lies().is_none(), DAMAGED);
                if let Some(why) = oracles.why_not_intact(server, host)? {
                    return Ok(Err(why));
                }
            }
        }
        _ => {}
    }
    Ok(Ok(()))
}

pub(super) fn apply(fault: &Fault, cx: &mut Handle<'_>) -> Result<HealAfter, Violation> {
    let server = fault.servers()[0];
    if loses_data(fault) {
        cx.ensemble.count_data_loss(server, cx.env)?;
    }
    if loss_of(fault) == Loss::Disk {
        cx.ensemble.count_wipe(server, cx.env);
    }
    // The oracles note what the intact log proves, before the crash changes it.
    let (host, oracles) = (&mut cx.ensemble.hosts[server], &mut cx.ensemble.oracles);
    match fault {
        Fault::RequestSnapshot { .. } => {
            cx.ensemble.step(server, cx.env, Host::take_snapshot)?;
            return Ok(None);
        }
        Fault::DiskError { error, crash, .. } => {
            host.fail_disk(*error, *crash);
            return Ok(None);
        }
        Fault::FlipBit {
            file, offset, bit, ..
        } => {
            let file = host
                .disk
                .durable_named(file)
                .expect("the fault is possible");
            oracles.on_corrupted(server, &file);
            host.disk.flip_bit(&file, *offset, *bit);
            cx.env.count(if is_snapshot(&file.name) {
                "rot in a snapshot"
            } else {
                "rot in a log"
            });
        }
        Fault::MisdirectWrite { file, .. }
        | Fault::MisdirectRead { file, .. }
        | Fault::BreakSector { file, .. } => {
            oracles.on_corrupted(
                server,
                &host
                    .disk
                    .durable_named(file)
                    .expect("the fault is possible"),
            );
        }
        Fault::LoseSegment { .. } => oracles.on_damaged(server, true),
        _ => {}
    }
    if let Some(crash) = fault.crash() {
        for server in fault.servers() {
            cx.ensemble.crash(server, crash, cx.env);
        }
    }
    if !has_kept_target(fault, server, cx) {
        cx.env
            .miss("its crash removed the file that it was aimed at");
        return Ok(None);
    }
    Ok(apply_after_crash(fault, server, cx))
}

/// A crash may remove the file that the fault is aimed at, or tear its other copy. If only the
/// process has died, the torn copy is in the page cache.
fn has_kept_target(fault: &Fault, server: usize, cx: &mut Handle<'_>) -> bool {
    let disk = &cx.ensemble.hosts[server].disk;
    match fault {
        Fault::MisdirectWrite { file, .. }
        | Fault::MisdirectRead { file, .. }
        | Fault::BreakSector { file, .. } => disk.durable_named(file).is_some(),
        Fault::TruncateSnapshot { .. } => disk.newest_snapshot().is_some(),
        Fault::LoseSegment { .. } => cx.ensemble.oracles.proven_segment(server).is_some(),
        Fault::CorruptCopy { file, .. } => {
            disk.has_two_copies(file) && disk.as_cached().has_two_copies(file)
        }
        _ => true,
    }
}

fn apply_after_crash(fault: &Fault, server: usize, cx: &mut Handle<'_>) -> HealAfter {
    let (host, oracles) = (&mut cx.ensemble.hosts[server], &mut cx.ensemble.oracles);
    let disk = &mut host.disk;
    // A stalled operation is scheduled ahead, so healing cannot release it.
    let end = |duration: u64| (cx.env.queue.now() + duration).min(cx.env.settings.faults_end);
    match *fault {
        Fault::SlowDisk {
            times, duration, ..
        } => {
            host.slow_disk(times);
            return Some(duration);
        }
        Fault::SlowSyncs { time, duration, .. } => {
            host.slow_syncs(time);
            return Some(duration);
        }
        Fault::Hold {
            task,
            step,
            duration,
            ..
        } => host.plan_hold(task, step, duration),
        Fault::StallDisk { duration, .. } => host.stall_disk(0..LANES, end(duration)),
        Fault::StallQueue {
            background,
            duration,
            ..
        } => host.stall_disk(if background { 1..LANES } else { 0..1 }, end(duration)),
        Fault::IoErrors {
            error, duration, ..
        } => {
            disk.set_io_fault(Some(error));
            return Some(duration);
        }
        Fault::FillDisk { free, duration, .. } => {
            disk.fill(free);
            return Some(duration);
        }
        Fault::Wipe { .. } => cx.ensemble.wipe(server),
        Fault::StallFiles { duration, .. } => {
            host.stall_files();
            return Some(duration);
        }
        Fault::FlipBit { .. } => {}
        Fault::MisdirectWrite {
            ref file, offset, ..
        } => disk.misdirect(&disk.durable_named(file)?, offset),
        Fault::MisdirectRead {
            ref file,
            offset,
            key,
            ..
        } => disk.misread(&disk.durable_named(file)?, offset, key),
        Fault::BreakSector {
            ref file, offset, ..
        } => disk.make_unreadable(&disk.durable_named(file)?, offset),
        Fault::TruncateSnapshot { permille, .. } => {
            let file = disk.newest_snapshot()?;
            oracles.on_corrupted(server, &file);
            disk.truncate(&file, permille);
        }
        Fault::LoseSegment { .. } => disk.lose(&oracles.proven_segment(server)?),
        Fault::LosePromise { .. } => {
            disk.lose_copies("promise");
            // A mistake may have left no copy to corrupt, and its undo then returns the true promise.
            if disk.has_start_of_a_copy("promise") {
                oracles.on_promise_lost(server);
            }
        }
        Fault::CorruptCopy { ref file, copy, .. } => {
            disk.flip_bit(&metadata_file(file), copy * 4096 + 20, 1);
        }
        Fault::CorruptCopies { ref file, .. } => {
            disk.lose_copies(file);
            oracles.on_damaged(server, false);
        }
        Fault::AddStrayFiles { key, .. } => disk.add_stray_files(key),
        Fault::LyingDisk { kind, key, .. } => disk.lie(kind, key),
        Fault::RestoreBackup { .. } => disk.restore(),
        Fault::SwapDisks { with, duration, .. } => {
            cx.ensemble.swap_disks(server, with, Some(Refusal::Foreign));
            return Some(duration);
        }
        _ => unreachable!("no arm applies `{fault}`"),
    }
    None
}

pub(super) fn heal(fault: &Fault, cx: &mut Handle<'_>) {
    let hosts = &mut cx.ensemble.hosts;
    match *fault {
        Fault::SlowDisk { server, .. } => hosts[server].slow_disk(1),
        Fault::SlowSyncs { server, .. } => hosts[server].slow_syncs(0),
        Fault::IoErrors { server, .. } => hosts[server].disk.set_io_fault(None),
        Fault::StallFiles { server, .. } => hosts[server].release_files(context!(cx)),
        Fault::FillDisk { server, .. } => hosts[server].disk.unfill(),
        Fault::SwapDisks { server, with, .. } => cx.ensemble.swap_disks(server, with, None),
        _ => unreachable!("no arm heals `{fault}`"),
    }
}
