//! What observers cost the voters if followers feed them.

use crate::bench::Bench;
use crate::bench::figures::{Figure, Figures};
use crate::bench::subject::{Kind, Measured, Subject, as_float};
use crate::bench::workloads::{Load, WRITES};
use crate::ensemble::{Ensemble, free_ports};
use crate::process::program;
use anyhow::{Context, Result, ensure};
use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

const VOTERS: usize = 3;
const OBSERVERS: usize = 50;
/// Pairs of loads in one turn.
const PAIRS: usize = 3;
const PATIENCE: Duration = Duration::from_secs(60);

/// Processor time of the leader for a write, with observers behind its two followers beside that without observers. The
/// rate of writes leaves time for so many servers on one machine.
pub(in crate::bench) fn behind_followers(bench: &Bench, kind: Kind) -> Result<Figures> {
    let load = Load {
        rate: Some(200),
        ..Load::of(30, 1, WRITES)
    };
    let mut alone = Subject::start(&bench.programs, kind, VOTERS)?;
    let mut observed = Subject::prepare(&bench.programs, kind, VOTERS + OBSERVERS, "")?;
    make_observers(observed.ensemble()?)?;
    observed.run()?;
    bench.warm(&alone, &load)?;
    let (mut without, mut with) = (0.0, 0.0);
    for _ in 0..PAIRS {
        // At the same time, because a leader on a busy machine commits more writes at once.
        let [one, other] = thread::scope(|scope| {
            let times = [&mut alone, &mut observed]
                .map(|subject| scope.spawn(|| leaders_time(bench, subject, &load)));
            times.map(|time| time.join().expect("a load does not panic"))
        });
        without += one?;
        with += other?;
    }
    alone.discard();
    observed.discard();
    #[expect(clippy::cast_precision_loss, reason = "a few")]
    let time = with / PAIRS as f64;
    Ok(Figures::from([
        (Figure::ServerTime, time),
        (Figure::Growth, with / without),
    ]))
}

/// Writes per second with observers behind the two followers, beside those without observers, and how long the last
/// observer needs after the end of the load. Observers have machines of their own elsewhere, so here they have half of the
/// processors and no disk; the voters and the load have the other half, with observers and without.
pub(in crate::bench) fn at_full_load(bench: &Bench, kind: Kind) -> Result<Figures> {
    let load = Load::of(30, 1, WRITES);
    let processors = thread::available_parallelism()?.get();
    ensure!(processors > 1, "observers need a processor of their own");
    let near = format!("0-{}", processors / 2 - 1);
    let far = format!("{}-{}", processors / 2, processors - 1);
    let memory = tempfile::tempdir_in("/dev/shm")?;
    let alone = Subject::start(&bench.programs, kind, VOTERS)?;
    let mut observed = Subject::prepare(&bench.programs, kind, VOTERS + OBSERVERS, "")?;
    make_observers(observed.ensemble()?)?;
    move_data_of_observers(observed.ensemble()?, memory.path())?;
    observed.run()?;
    for pids in [alone.pids(), observed.pids()] {
        for (index, pid) in pids.into_iter().enumerate() {
            confine(pid, if index < VOTERS { &near } else { &far })?;
        }
    }
    let writes = |subject: &Subject| {
        let load = Subject::load(&bench.programs, &load, bench.length());
        let mut command = program("taskset");
        command.args(["--cpu-list", &near]);
        command.arg(load.get_program()).args(load.get_args());
        let (voters, pids) = (&subject.clients()[..VOTERS], &subject.pids()[..VOTERS]);
        let measured: Measured = subject.under_of(command, voters, pids)?;
        ensure!(measured.errors == 0, "{} writes failed", measured.errors);
        Ok(measured)
    };
    let (mut without, mut with, mut behind) = (0.0, 0.0, Duration::ZERO);
    let mut time = 0.0;
    for _ in 0..PAIRS {
        without += writes(&alone)?.per_second;
        let measured = writes(&observed)?;
        with += measured.per_second;
        time += measured.server_us;
        behind = behind.max(catch_up(observed.ensemble()?)?);
    }
    alone.discard();
    observed.discard();
    Ok(Figures::from([
        (Figure::Throughput, with / as_float(PAIRS as u64)),
        (Figure::ServerTime, time / as_float(PAIRS as u64)),
        (Figure::CatchUp, behind.as_secs_f64() * 1e3),
        (Figure::Share, with / without),
    ]))
}

/// Lets all threads of a process run on these processors alone.
fn confine(pid: u32, processors: &str) -> Result<()> {
    let mut command = program("taskset");
    command.args(["--all-tasks", "--pid", "--cpu-list", processors]);
    let output = command.arg(pid.to_string()).output();
    let output = output.context("cannot start taskset: install util-linux")?;
    let said = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{said}");
    Ok(())
}

fn move_data_of_observers(ensemble: &Ensemble, to: &Path) -> Result<()> {
    for index in VOTERS..ensemble.size() {
        let (data, moved) = (
            ensemble.home(index).join("data"),
            to.join(index.to_string()),
        );
        fs::create_dir(&moved)?;
        fs::copy(data.join("myid"), moved.join("myid"))?;
        fs::remove_dir_all(&data)?;
        symlink(moved, data)?;
        // Filling fifty log files of the usual size with zeros would keep the observers' processors busy.
        let path = ensemble.home(index).join("zoo.cfg");
        fs::write(&path, fs::read_to_string(&path)? + "preAllocSize=1024\n")?;
    }
    Ok(())
}

/// How long it takes until all observers have applied the first voter's last transaction.
fn catch_up(ensemble: &Ensemble) -> Result<Duration> {
    let began = Instant::now();
    let zxid = |index| ensemble.status(index).map(|status| status.zxid);
    let goal = zxid(0).context("the first server does not serve")?;
    for index in VOTERS..ensemble.size() {
        while zxid(index).is_none_or(|zxid| zxid < goal) {
            ensure!(
                began.elapsed() < PATIENCE,
                "server {} stays behind",
                index + 1
            );
        }
    }
    Ok(began.elapsed())
}

/// Makes observers of all servers but the first ones, and lets followers feed them.
fn make_observers(ensemble: &Ensemble) -> Result<()> {
    let servers = 0..ensemble.size();
    // The servers do not listen yet, so that their ports count as free.
    let taken = servers.flat_map(|index| {
        let [quorum, election] = ensemble.peer_ports(index);
        [ensemble.client(index).port(), quorum, election]
    });
    let taken: BTreeSet<u16> = taken.collect();
    let ports = free_ports(taken.len() + ensemble.size())?;
    let ports = ports.into_iter().filter(|port| !taken.contains(port));
    for (index, port) in ports.take(ensemble.size()).enumerate() {
        let path = ensemble.home(index).join("zoo.cfg");
        let mut text = format!("observerMasterPort={port}\n");
        for line in fs::read_to_string(&path)?.lines() {
            let id = line
                .strip_prefix("server.")
                .and_then(|rest| rest.split_once('='));
            let votes = id.is_none_or(|(id, _)| id.parse::<usize>().is_ok_and(|id| id <= VOTERS));
            let role = if votes { "" } else { ":observer" };
            writeln!(text, "{line}{role}")?;
        }
        fs::write(&path, text)?;
    }
    Ok(())
}

/// In microseconds for a write to the voters.
fn leaders_time(bench: &Bench, subject: &mut Subject, load: &Load) -> Result<f64> {
    let ensemble = subject.ensemble()?;
    let leader = ensemble.leader().context("somebody leads")?;
    let leader = ensemble.pid(leader).context("the leader runs")?;
    let voters = &subject.clients()[..VOTERS];
    let command = Subject::load(&bench.programs, load, bench.length());
    let measured: Measured = subject.under_of(command, voters, &[leader])?;
    Ok(measured.server_us)
}
