//! Draws, makes and undoes mistakes. Mounts, copies and configuration fail on many machines
//! together, so one draw strikes any set of servers.

use super::draw::Draw;
use super::injector::{DAMAGED, HealAfter, OVER_BUDGET, Possible, require};
use crate::ensemble::mistakes::{Change, Harm};
use crate::handle::Handle;
use crate::host::Unmounted;
use sim_environment::Micros;
use sim_oracles::violation::Violation;
use sim_script::fault::{Fault, FaultKind, FileSet, Mount};
use wal::Directory;

/// Most records are in the later segments, so these come twice.
const FILE_SETS: [FileSet; 13] = [
    FileSet::Snapshots,
    FileSet::NewestSnapshot,
    FileSet::Segments,
    FileSet::Segments,
    FileSet::NewestSegment,
    FileSet::NewestSegment,
    FileSet::MiddleSegment,
    FileSet::MiddleSegment,
    FileSet::Manifest,
    FileSet::Promise,
    FileSet::History,
    FileSet::Identity,
    FileSet::LogIdentity,
];

pub(super) fn draw(kind: FaultKind, draw: &mut Draw<'_>) -> Vec<Fault> {
    let files = if kind == FaultKind::OlderFiles {
        let changing = [FileSet::Manifest, FileSet::Promise, FileSet::Segments];
        draw.rng.pick(&changing)
    } else {
        draw.rng.pick(&FILE_SETS)
    };
    let mounts = [Mount::Data, Mount::Log, Mount::Both, Mount::NewLog];
    let mount = draw
        .rng
        .pick(&mounts[..3 + usize::from(kind == FaultKind::EmptyMount)]);
    let (longest, is_undone_together) = (draw.duration() * 2, draw.rng.percent(60));
    let copy_age = draw.duration();
    let mut faults = Vec::new();
    for server in servers(draw) {
        let duration = if is_undone_together {
            longest
        } else {
            draw.uniform(longest / 2, longest)
        };
        let crash = draw.any_crash().back_after(duration / 8);
        faults.push(match kind {
            FaultKind::EmptyMount => Fault::Unmount {
                server,
                mount,
                duration,
                crash,
            },
            FaultKind::LateMount => Fault::MountLate {
                server,
                mount,
                duration,
                crash,
            },
            FaultKind::HiddenFiles => Fault::HideFiles {
                server,
                files,
                duration,
                crash,
            },
            FaultKind::ShortFiles => Fault::CutFiles {
                server,
                files,
                permille: draw.uniform::<u32>(0, 1_200).saturating_sub(201),
                duration,
                crash,
            },
            FaultKind::FailingReads => Fault::FailReads {
                server,
                files,
                duration,
                crash,
            },
            FaultKind::OlderFiles => {
                let outdate = Fault::OutdateFiles {
                    server,
                    files,
                    duration,
                    crash,
                };
                draw.follow_ups.push((copy_age, outdate));
                Fault::CopyFiles { server }
            }
            _ => unreachable!("no arm draws `{}`", kind.name()),
        });
    }
    faults
}

/// All servers in half of the draws, and otherwise any number of them.
fn servers(draw: &mut Draw<'_>) -> Vec<usize> {
    let all = draw.settings.servers;
    let count = if draw.rng.percent(50) {
        all
    } else {
        1 + draw.rng.index(all)
    };
    let first = draw.server();
    (first..first + count).map(|server| server % all).collect()
}

/// What a fault does to the files, and for how long.
fn harm(fault: &Fault) -> (Harm, Micros) {
    match *fault {
        Fault::Unmount {
            mount, duration, ..
        }
        | Fault::MountLate {
            mount, duration, ..
        } => {
            let only = match mount {
                Mount::Data => Some(Directory::Data),
                Mount::Log | Mount::NewLog => Some(Directory::Log),
                Mount::Both => None,
            };
            (Harm::Unmounted { only }, duration)
        }
        Fault::HideFiles {
            files, duration, ..
        } => (Harm::Files(files, Change::Hidden), duration),
        Fault::CutFiles {
            files,
            permille,
            duration,
            ..
        } => (Harm::Files(files, Change::Cut { permille }), duration),
        Fault::OutdateFiles {
            files, duration, ..
        } => (Harm::Files(files, Change::Older), duration),
        Fault::FailReads {
            files, duration, ..
        } => (Harm::Files(files, Change::Unreadable), duration),
        _ => unreachable!("`{fault}` harms no file"),
    }
}

/// How a server that will not run without its volume sees the fault. It has no peers, or is given
/// `datadir.autocreate=false` because other disks are damaged for good.
fn refused_mount(fault: &Fault, cx: &mut Handle<'_>) -> Result<Option<Unmounted>, Violation> {
    let Fault::Unmount { server, mount, .. } = *fault else {
        return Ok(None);
    };
    let directory = match mount {
        Mount::NewLog => return Ok(Some(Unmounted::NewLog)),
        Mount::Both => return Ok(None),
        Mount::Data => Directory::Data,
        Mount::Log => Directory::Log,
    };
    let runs = cx.ensemble.hosts[server].has_other_voters()
        && cx.ensemble.may_make_mistake(server, cx.env)?;
    Ok((!runs).then_some(Unmounted::Directory(directory)))
}

pub(super) fn check(fault: &Fault, cx: &mut Handle<'_>) -> Result<Possible, Violation> {
    let server = fault.servers()[0];
    let host = &cx.ensemble.hosts[server];
    require!(host.has_own_files() && host.disk.lies().is_none(), DAMAGED);
    if let Some(why) = cx.ensemble.oracles.why_not_intact(server, host)? {
        return Ok(Err(why));
    }
    match fault {
        Fault::CopyFiles { .. } => {}
        Fault::MountLate {
            mount: Mount::NewLog,
            ..
        } => return Ok(Err("a new log volume cannot be mounted late")),
        _ if refused_mount(fault, cx)?.is_some() => {}
        _ => {
            require!(cx.ensemble.may_make_mistake(server, cx.env)?, OVER_BUDGET);
            let (harm, _) = harm(fault);
            let why = match harm {
                Harm::Unmounted { .. } => {
                    "no other voter would show the server that the ensemble exists"
                }
                Harm::Files(_, Change::Older) => {
                    "`copy files` had saved no version that the other files would show to be older"
                }
                Harm::Files(_, Change::Cut { .. }) => "there were no such files with data",
                Harm::Files(..) => "there were no such files",
            };
            require!(cx.ensemble.has_target(server, harm), why);
        }
    }
    Ok(Ok(()))
}

pub(super) fn apply(fault: &Fault, cx: &mut Handle<'_>) -> Result<HealAfter, Violation> {
    let server = fault.servers()[0];
    let Some(crash) = fault.crash() else {
        cx.ensemble.copy_files(server);
        return Ok(None);
    };
    let ((harm, duration), refused) = (harm(fault), refused_mount(fault, cx)?);
    cx.ensemble.crash(server, crash, cx.env);
    match refused {
        Some(_) => cx.ensemble.hosts[server].unmounted = refused,
        None => cx.ensemble.make_mistake(server, harm)?,
    }
    Ok(Some(duration))
}

pub(super) fn heal(fault: &Fault, cx: &mut Handle<'_>) {
    let server = fault.servers()[0];
    cx.ensemble.hosts[server].unmounted = None;
    let is_late_mount = matches!(fault, Fault::MountLate { .. });
    cx.ensemble.begin_undo(server, is_late_mount, cx.env);
}
