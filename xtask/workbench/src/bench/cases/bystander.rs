//! One client takes and releases a lock while others overload three servers. All clients use the
//! leader. Vivarium's worst load is the large session: other requests wait for the one transaction
//! that closes it.

mod loads;

use crate::bench::Bench;
use crate::bench::case::Trial;
use crate::bench::cluster::Cluster;
use crate::bench::figures::{Metric, Metrics, as_float, mebibytes};
use crate::bench::programs::Product;
use crate::processes::{cpu_time, memory};
use crate::zk::{EPHEMERAL_SEQUENTIAL, Failure, Zk};
use anyhow::{Context, Result};
use loads::{LOADS, Setup, Target, connect};
use std::net::SocketAddr;
use std::thread;
use std::time::{Duration, Instant};

/// Vivarium's memory limit, and Apache's heap.
pub(in crate::bench) const MEMORY_MIB: f64 = 384.0;

const LOCK_INTERVAL: Duration = Duration::from_millis(10);
const WARM_UP_LOCKS: usize = 100;

/// Runs each load on new servers, and reports the worst value of each metric.
pub(in crate::bench) fn worst_load(bench: &Bench, product: Product, scale: usize) -> Trial<'_> {
    Box::new(move || {
        let mut worst = Metrics::new();
        for (name, setup) in LOADS {
            eprint!("bench: {product}, {name}: ");
            for (metric, value) in measure(bench, product, setup, scale).context(name)? {
                eprint!(", {} {}", metric.title(), metric.show(value));
                let worst = worst.entry(metric).or_default();
                *worst = worst.max(value);
            }
            eprintln!();
        }
        Ok(worst)
    })
}

fn measure(bench: &Bench, product: Product, setup: Setup, scale: usize) -> Result<Metrics> {
    let limit = format!("vivarium.memoryLimit={MEMORY_MIB}MiB\n");
    let mut cluster = Cluster::prepare(&bench.programs, product, 3, &limit)?;
    let heap = format!("-Xmx{MEMORY_MIB}m");
    cluster
        .ensemble()?
        .set_variable("JAVA_TOOL_OPTIONS", heap.as_ref());
    cluster.run()?;
    let pids = cluster.pids();
    let ensemble = cluster.ensemble()?;
    let server = ensemble.client(ensemble.leader().context("there is no leader")?);
    let mut client = connect(server)?;
    client.create("/locks", &[], 0)?;
    for _ in 0..WARM_UP_LOCKS {
        lock_and_release(&mut client)?;
    }
    let epoch = client.session.zxid.cast_unsigned() >> 32;
    let load = setup(Target { server, scale })?;
    let client = connect(server)?;
    // A server that runs out of memory may exit.
    let cpu = || pids.iter().flat_map(|pid| cpu_time(*pid)).sum::<Duration>();
    let cpu_before = cpu();
    let load = thread::spawn(load);
    let mut metrics = take_locks(client, server, || load.is_finished());
    match load.join().expect("a load does not panic") {
        Ok(()) => eprint!("finished"),
        Err(error) => eprint!("stopped ({error})"),
    }
    eprint!(
        " after {:.2} CPU-seconds",
        cpu().saturating_sub(cpu_before).as_secs_f64()
    );
    let leader = ensemble.leader().and_then(|leader| ensemble.status(leader));
    let elections = leader.map_or(1, |leader| (leader.zxid >> 32).saturating_sub(epoch));
    let peak = pids.iter().flat_map(|pid| memory(*pid, "VmHWM:")).max();
    metrics.insert(Metric::Elections, as_float(elections));
    metrics.insert(Metric::PeakMemory, mebibytes(peak.unwrap_or(0)));
    if product == Product::Vivarium {
        ensemble.check_running()?;
    }
    Ok(metrics)
}

fn take_locks(mut client: Zk, server: SocketAddr, is_over: impl Fn() -> bool) -> Metrics {
    let (mut waits, mut is_disturbed) = (Vec::new(), false);
    while waits.is_empty() || !is_over() {
        let began = Instant::now();
        while lock_and_release(&mut client).is_err() {
            is_disturbed = true;
            if is_over() {
                break;
            }
            thread::sleep(LOCK_INTERVAL);
            client = connect(server).unwrap_or(client);
        }
        // The attempts that were due during a stall count too, or a long stall would be a single
        // sample.
        let wait = began.elapsed();
        waits.extend(std::iter::successors(Some(wait), |wait| {
            wait.checked_sub(LOCK_INTERVAL)
        }));
        thread::sleep(LOCK_INTERVAL.saturating_sub(wait));
    }
    waits.sort_unstable();
    Metrics::from([
        (
            Metric::P99,
            waits[waits.len() * 99 / 100].as_secs_f64() * 1e6,
        ),
        (Metric::Disturbed, f64::from(is_disturbed)),
    ])
}

fn lock_and_release(client: &mut Zk) -> Result<(), Failure> {
    let own = client.create("/locks/lock-", b"host", EPHEMERAL_SEQUENTIAL)?;
    client.children("/locks")?;
    client.delete_all(&[own])
}
