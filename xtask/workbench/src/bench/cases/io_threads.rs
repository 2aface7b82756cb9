//! Measures the cost of an I/O thread, and how much work it leaves to the server thread.

use crate::bench::Bench;
use crate::bench::case::{Load, READS, Turn};
use crate::bench::figures::{Figure, Figures};
use crate::bench::programs::Kind;
use anyhow::Result;

/// CPU time per read with one I/O thread, the server thread's share of it, and its ratio to that without I/O threads.
pub(in crate::bench) fn reads(bench: &Bench, kind: Kind, connections: usize) -> Result<Turn<'_>> {
    let load = Load::of(connections, 1, READS);
    let without = bench.start(kind, 1, "vivarium.ioThreads=0\n")?;
    let with = bench.start(kind, 1, "vivarium.ioThreads=1\n")?;
    Ok(Box::new(move || {
        let without = without.measure(&load, bench.length())?;
        let with = with.measure(&load, bench.length())?;
        Ok(Figures::from([
            (Figure::CpuTime, with.server_us),
            (
                Figure::ServerThread,
                100.0 * with.server_thread_us / with.server_us,
            ),
            (Figure::Ratio, with.server_us / without.server_us),
        ]))
    }))
}
