//! Benchmarks of large trees: memory, restart, catch-up and snapshots. A `Trial` is a closure that
//! measures once.

use super::probe;
use super::tree::{self, FLAT, Filled, NO_SNAPSHOTS, SNAP_COUNT};
use crate::bench::Bench;
use crate::bench::case::{Load, Trial, WRITES};
use crate::bench::cluster::{Cluster, Timing};
use crate::bench::figures::{Metric, Metrics, as_float, milliseconds};
use crate::bench::programs::Product;
use crate::ensemble::Ensemble;
use crate::process::{output, program};
use crate::processes::{cpu_time, resident};
use anyhow::{Context, Result};
use std::time::Instant;

/// Prepares servers with this many znodes.
pub(in crate::bench) type Setup = fn(&Bench, Product, u32) -> Result<Trial<'_>>;

/// Under load, the next snapshot is due almost as soon as the last one is complete.
const MANY_SNAPSHOTS: &str = "snapCount=20000\n";

/// Leaves nine tenths of the znodes in a snapshot and the rest in the log, which is typical of a
/// growing tree.
fn fill(bench: &Bench, cluster: &mut Cluster<'_>, znodes: u32) -> Result<Filled> {
    let in_snapshot = znodes - znodes / 10;
    tree::fill_and_snapshot(bench, cluster, FLAT, in_snapshot)?;
    tree::fill(bench, cluster, FLAT, in_snapshot..znodes)
}

/// Memory per znode, and the time until a killed server replies again.
pub(in crate::bench) fn restart(bench: &Bench, product: Product, znodes: u32) -> Result<Trial<'_>> {
    let mut cluster = bench.start(product, 1, SNAP_COUNT)?;
    let pid = cluster.pid()?;
    let empty = resident(pid)?;
    let filled = fill(bench, &mut cluster, znodes)?;
    let per_znode = |bytes| as_float(bytes) / f64::from(znodes);
    let grown = resident(pid)?.saturating_sub(empty);
    let mut metrics = Metrics::from([(Metric::BytesEach, per_znode(grown))]);
    if product.is_java() {
        metrics.extend(live_heap(pid).map(|bytes| (Metric::JavaHeapEach, per_znode(bytes))));
    }
    // Keep the server down between its trials, so that it does not compete with the others.
    cluster.ensemble()?.kill(0)?;
    Ok(Box::new(move || {
        metrics.insert(
            Metric::Start,
            tree::time_start(cluster.ensemble()?, &filled.last)?,
        );
        metrics.insert(
            Metric::StartCpuTime,
            milliseconds(cpu_time(cluster.pid()?)?),
        );
        cluster.ensemble()?.kill(0)?;
        Ok(metrics.clone())
    }))
}

/// The heap of a JVM after a garbage collection; `None` without the JDK's `jcmd`.
fn live_heap(pid: u32) -> Option<u64> {
    let jcmd = |what: &str| output(program("jcmd").arg(pid.to_string()).arg(what)).ok();
    jcmd("GC.run")?;
    let heap = jcmd("GC.heap_info")?;
    let (_, used) = heap.split_once("used ")?;
    let (kib, _) = used.split_once('K')?;
    Some(kib.parse::<u64>().ok()? << 10)
}

/// The time until a follower that lost its disk serves all znodes, and the longest write at the
/// leader meanwhile.
pub(in crate::bench) fn catch_up(
    bench: &Bench,
    product: Product,
    znodes: u32,
) -> Result<Trial<'_>> {
    let mut cluster = bench.start(product, 3, SNAP_COUNT)?;
    fill(bench, &mut cluster, znodes)?;
    Ok(Box::new(move || replace_follower(cluster.ensemble()?)))
}

/// One round of [`catch_up`]: wipes a follower, and starts it again.
pub(super) fn replace_follower(ensemble: &mut Ensemble) -> Result<Metrics> {
    let leader = ensemble.leader().context("there is no leader")?;
    let all = ensemble.status(leader).context("the leader is gone")?.nodes;
    let follower = (leader + 1) % ensemble.size();
    ensemble.kill(follower)?;
    ensemble.wipe(follower)?;
    // The servers share a disk, and freeing the follower's blocks would delay the leader's
    // syncs.
    rustix::fs::sync();
    let (took, wait) = probe::during(ensemble.client(leader), probe::WRITE, || {
        let start = Instant::now();
        ensemble.spawn(follower)?;
        tree::wait_until(ensemble, "the follower to catch up", |ensemble| {
            Ok(ensemble.status(follower).is_some_and(|it| it.nodes >= all))
        })?;
        Ok(milliseconds(start.elapsed()))
    })?;
    Ok([(Metric::CatchUp, took), (Metric::WriteWait, wait)].into())
}

/// The 99th percentile of writes while snapshots are taken, and its ratio to that without
/// snapshots.
pub(in crate::bench) fn snapshots(
    bench: &Bench,
    product: Product,
    znodes: u32,
) -> Result<Trial<'_>> {
    let mut cluster = bench.start(product, 1, NO_SNAPSHOTS)?;
    let filled = tree::fill(bench, &cluster, FLAT, 0..znodes)?;
    cluster.ensemble()?.kill(0)?;
    let load = Load {
        nodes: znodes,
        ..Load::of(32, 1, WRITES)
    };
    // The first snapshot must begin during the warm-up.
    let timing = Timing {
        warm_up_ms: bench.ms,
        measure_ms: 2 * bench.ms,
    };
    let mut p99 = move |lines| {
        cluster.configure(lines)?;
        tree::time_start(cluster.ensemble()?, &filled.last)?;
        let measured = cluster.measure(&load, timing)?;
        cluster.ensemble()?.kill(0)?;
        anyhow::Ok(measured.p99)
    };
    Ok(Box::new(move || {
        let (without, with) = (p99(NO_SNAPSHOTS)?, p99(MANY_SNAPSHOTS)?);
        Ok([(Metric::P99, with), (Metric::Ratio, with / without)].into())
    }))
}
