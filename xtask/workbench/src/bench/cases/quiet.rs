//! Servers without requests.

use super::tree;
use crate::bench::Bench;
use crate::bench::case::Turn;
use crate::bench::cluster::Cluster;
use crate::bench::figures::{Figure, mebibytes};
use crate::bench::programs::Kind;
use crate::processes::{cpu_time, resident};
use anyhow::Result;
use std::thread;
use std::time::{Duration, Instant};

/// How long after their start servers count as idle.
const SETTLING: Duration = Duration::from_secs(5);
/// A whole number of ticks.
const WATCHED: Duration = Duration::from_secs(6);

/// The CPU use and memory of the most expensive of three idle servers.
pub(in crate::bench) fn idle(bench: &Bench, kind: Kind) -> Result<Turn<'_>> {
    let cluster = bench.start(kind, 3, "")?;
    let started = Instant::now();
    Ok(Box::new(move || {
        thread::sleep(SETTLING.saturating_sub(started.elapsed()));
        let pids = cluster.pids();
        let before = pids.iter().map(|pid| cpu_time(*pid));
        let before = before.collect::<Result<Vec<_>>>()?;
        thread::sleep(WATCHED);
        let (mut busiest, mut largest) = (Duration::ZERO, 0);
        for (pid, before) in pids.into_iter().zip(before) {
            busiest = busiest.max(cpu_time(pid)? - before);
            largest = largest.max(resident(pid)?);
        }
        let share = 100.0 * busiest.div_duration_f64(WATCHED);
        Ok([
            (Figure::CpuShare, share),
            (Figure::Memory, mebibytes(largest)),
        ]
        .into())
    }))
}

/// The time from starting a server with an empty data directory until it has opened a session and answered a read.
pub(in crate::bench) fn start(bench: &Bench, kind: Kind) -> Result<Turn<'_>> {
    Ok(Box::new(move || {
        let mut cluster = Cluster::prepare(&bench.programs, kind, 1, "")?;
        Ok([(Figure::Start, tree::time_start(cluster.ensemble()?, "/")?)].into())
    }))
}
