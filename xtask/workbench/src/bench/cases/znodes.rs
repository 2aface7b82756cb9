//! Many znodes: their memory, and the work of servers that hold them.

use super::quiet::{milliseconds, restart};
use crate::bench::Bench;
use crate::bench::figures::{Figure, Figures};
use crate::bench::subject::{Kind, Length, Measured, Subject, as_float, mebibytes};
use crate::bench::workloads::{Load, READS, WRITES};
use crate::process::{output, program};
use crate::processes::{processor_time, resident};
use anyhow::{Context, Result, ensure};
use std::thread;
use std::time::{Duration, Instant};

/// How long a server may go on with snapshots and clearing up before it is measured.
const SETTLING: Duration = Duration::from_secs(3);
/// How long a server may take to catch up.
const PATIENCE: Duration = Duration::from_secs(300);
const POLL: Duration = Duration::from_millis(5);
/// No snapshot is due between two of these.
pub(super) const SELDOM: &str = "snapCount=100000000\nsnapSizeLimitInKb=-1\n";
/// One is due as soon as the one before is done, nearly.
const OFTEN: &str = "snapCount=20000\n";

/// Bytes for each, and how long a server that was killed takes to answer again.
pub(in crate::bench) fn memory(bench: &Bench, kind: Kind) -> Result<Figures> {
    let mut subject = Subject::start(&bench.programs, kind, 1)?;
    let pid = *subject.pids().first().context("it runs")?;
    let empty = resident(pid)?;
    fill(bench, &subject)?;
    thread::sleep(SETTLING);
    let full = resident(pid)?;
    let live = if kind.is_java() { live(pid) } else { None };
    let ensemble = subject.ensemble()?;
    ensemble.kill(0)?;
    let took = restart(ensemble, &last_node(bench), VALUE)?;
    let work = processor_time(ensemble.pid(0).context("it runs again")?)?;
    subject.discard();
    let each = |bytes| as_float(bytes) / as_float(bench.znodes);
    let mut figures = Figures::from([
        (Figure::BytesEach, each(full.saturating_sub(empty))),
        (Figure::Resident, mebibytes(full)),
        (Figure::Start, milliseconds(took)),
        (Figure::StartWork, milliseconds(work)),
    ]);
    figures.extend(live.map(|bytes| (Figure::LiveEach, each(bytes))));
    Ok(figures)
}

/// The live heap of a Java server after a garbage collection, which `jcmd` triggers; `None` without the development
/// kit's `jcmd`.
fn live(pid: u32) -> Option<u64> {
    let ask = |what: &str| output(program("jcmd").arg(pid.to_string()).arg(what)).ok();
    ask("GC.run")?;
    let heap = ask("GC.heap_info")?;
    let (_, used) = heap.split_once("used ")?;
    let (kib, _) = used.split_once('K')?;
    Some(kib.parse::<u64>().ok()? << 10)
}

/// The 99th percentile of writes while snapshots are taken, beside that while none is.
pub(in crate::bench) fn snapshot(bench: &Bench, kind: Kind) -> Result<Figures> {
    let mut subject = Subject::prepare(&bench.programs, kind, 1, SELDOM)?;
    subject.run()?;
    fill(bench, &subject)?;
    write(bench, &subject, 2_000)?;
    let without = write(bench, &subject, bench.ms.max(4_000))?;
    subject.configure(OFTEN)?;
    let ensemble = subject.ensemble()?;
    ensemble.kill(0)?;
    restart(ensemble, &last_node(bench), VALUE)?;
    write(bench, &subject, 2_000)?;
    let with = write(bench, &subject, bench.ms.max(4_000))?;
    subject.discard();
    let mut figures = with.figures();
    figures.insert(Figure::Growth, as_float(with.p99) / as_float(without.p99));
    Ok(figures)
}

/// The time until a follower that lost its disk has caught up.
pub(in crate::bench) fn catch_up(bench: &Bench, kind: Kind) -> Result<Figures> {
    let mut subject = Subject::start(&bench.programs, kind, 3)?;
    fill(bench, &subject)?;
    let ensemble = subject.ensemble()?;
    let leader = ensemble.leader().context("nobody leads")?;
    let follower = (0..ensemble.size())
        .find(|index| *index != leader)
        .context("there are three")?;
    let all = ensemble.status(leader).context("it leads")?.nodes;
    ensemble.kill(follower)?;
    ensemble.wipe(follower)?;
    let started = Instant::now();
    ensemble.spawn(follower)?;
    while ensemble
        .status(follower)
        .is_none_or(|status| status.nodes < all)
    {
        ensure!(
            started.elapsed() < PATIENCE,
            "it has not caught up after {PATIENCE:?}"
        );
        ensemble.look_for_deaths()?;
        thread::sleep(POLL);
    }
    let took = started.elapsed();
    subject.discard();
    Ok(Figures::from([(Figure::CatchUp, milliseconds(took))]))
}

/// Bytes of a value.
const VALUE: usize = 100;

/// The path of the node that a load makes last.
fn last_node(bench: &Bench) -> String {
    format!("/load/v{VALUE}n{:09}", bench.znodes - 1)
}

/// Makes all of them.
pub(super) fn fill(bench: &Bench, subject: &Subject) -> Result<()> {
    let load = Load {
        nodes: bench.znodes,
        ..Load::of(1, 1, READS)
    };
    let length = Length {
        warm_up: 0,
        counted: 100,
    };
    subject.measure(&bench.programs, &load, length).map(drop)
}

fn write(bench: &Bench, subject: &Subject, ms: u64) -> Result<Measured> {
    let load = Load {
        nodes: bench.znodes,
        ..Load::of(32, 1, WRITES)
    };
    let length = Length {
        warm_up: 500,
        counted: ms,
    };
    subject.measure(&bench.programs, &load, length)
}
