//! A server with an I/O thread: the work that is left to the deciding thread, and how long reads wait for writes.

use super::znodes::SELDOM;
use crate::bench::Bench;
use crate::bench::figures::{Figure, Figures};
use crate::bench::subject::{Kind, Subject, as_float};
use crate::bench::workloads::{Load, READS, WRITES};
use anyhow::Result;
use std::thread;

/// Reads per second of the clients whose latency is measured.
const READ_RATE: u64 = 5_000;

/// Reads of 32 connections.
pub(in crate::bench) fn some_connections(bench: &Bench, kind: Kind) -> Result<Figures> {
    reads(bench, kind, 32)
}

/// Reads of a thousand connections.
pub(in crate::bench) fn many_connections(bench: &Bench, kind: Kind) -> Result<Figures> {
    reads(bench, kind, 1_000)
}

/// Processor time for a read with an I/O thread: of the deciding thread, of all threads, and the latter beside a server
/// without I/O threads.
fn reads(bench: &Bench, kind: Kind, connections: usize) -> Result<Figures> {
    let load = Load::of(connections, 1, READS);
    let measure = |threads| {
        let subject = start(bench, kind, threads)?;
        let measured = subject.measure(&bench.programs, &load, bench.length())?;
        subject.discard();
        anyhow::Ok(measured)
    };
    let (without, with) = (measure(0)?, measure(1)?);
    Ok(Figures::from([
        (Figure::ServerTime, with.server_us),
        (Figure::DecidingTime, with.deciding_us),
        (Figure::Growth, with.server_us / without.server_us),
    ]))
}

/// The 99th percentile of reads while other clients write half as fast as they could, beside that without writes.
pub(in crate::bench) fn reads_beside_writes(bench: &Bench, kind: Kind) -> Result<Figures> {
    let subject = start(bench, kind, 1)?;
    let measure = |load: &Load| subject.measure(&bench.programs, load, bench.length());
    let writes = Load::of(32, 16, WRITES);
    #[expect(clippy::cast_possible_truncation, reason = "a rate")]
    let half = (measure(&writes)?.per_second / 2.0) as u64;
    let paced = |rate, load| Load {
        rate: Some(rate),
        ..load
    };
    let reads = paced(READ_RATE, Load::of(32, 1, READS));
    let quiet = measure(&reads)?;
    let (busy, written) = thread::scope(|scope| {
        let written = scope.spawn(|| measure(&paced(half, writes)));
        let busy = measure(&reads);
        (busy, written.join().expect("a load does not panic"))
    });
    let (busy, written) = (busy?, written?);
    subject.discard();
    Ok(Figures::from([
        (Figure::Throughput, written.per_second),
        (Figure::P99, as_float(busy.p99)),
        (Figure::Growth, as_float(busy.p99) / as_float(quiet.p99)),
    ]))
}

fn start(bench: &Bench, kind: Kind, threads: usize) -> Result<Subject> {
    // The cost of snapshots has a row of its own.
    let mut lines = SELDOM.to_owned();
    // Another build runs with its defaults, because it may not know the key.
    if kind == Kind::Vivarium {
        lines.push_str(&format!("vivarium.ioThreads={threads}\n"));
    }
    let mut subject = Subject::prepare(&bench.programs, kind, 1, &lines)?;
    subject.run()?;
    Ok(subject)
}
