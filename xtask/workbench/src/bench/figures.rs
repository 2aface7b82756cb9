//! The metrics that benchmarks report, with their units, formatting and statistics.

use serde::Serialize;
use std::collections::BTreeMap;
use std::time::Duration;

/// A measured quantity. Reports list them in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Metric {
    Throughput,
    /// Commands that three nodes in one process replicate in a second of CPU time.
    PerCpuSecond,
    /// Calls of `fsync` and `fdatasync` per log entry.
    SyncsEach,
    /// CPU time per operation, summed over all servers.
    CpuTime,
    ServerThread,
    P50,
    P99,
    P999,
    Max,
    /// From a change until its last watcher has the event.
    LastEvent,
    Fill,
    Snapshot,
    /// The most CPU time that a node's thread uses at once while it takes a snapshot.
    SnapshotPause,
    /// The same while it installs the leader's.
    InstallPause,
    Start,
    /// CPU time of all threads during startup.
    StartCpuTime,
    CatchUp,
    ReadWait,
    WriteWait,
    /// The most writes over one second that any one client saw during a failure.
    LongWaits,
    /// Clients that saw an error or a disconnect in a failure.
    Disturbed,
    Elections,
    /// Resident memory per znode, watch or connection.
    BytesEach,
    /// Java heap per znode, after a garbage collection.
    JavaHeapEach,
    /// Resident memory of the largest server.
    Memory,
    PeakMemory,
    /// The busiest server's CPU use, in percent of one core.
    CpuShare,
    /// The load generator's CPU use, in percent of one core. It competes with the servers.
    LoadCpuShare,
    /// Between the two variants of a workload: the cost of the first, divided by that of the
    /// second.
    Ratio,
    /// The 99.9th percentile at the end, divided by that at the start.
    Drift,
    Instructions,
    /// The instructions, divided by the count that is saved in the repository.
    OfSavedCount,
}

/// The results of one measurement of one product.
pub(super) type Metrics = BTreeMap<Metric, f64>;

impl Metric {
    pub(super) fn title(self) -> &'static str {
        self.title_and_unit().0
    }

    fn title_and_unit(self) -> (&'static str, &'static str) {
        match self {
            Metric::Throughput => ("operations/s", ""),
            Metric::PerCpuSecond => ("commands/CPU-second", ""),
            Metric::SyncsEach => ("syncs per entry", ""),
            Metric::CpuTime => ("CPU time", " µs"),
            Metric::ServerThread => ("server thread's share", "%"),
            Metric::P50 => ("median latency", " µs"),
            Metric::P99 => ("p99 latency", " µs"),
            Metric::P999 => ("p99.9 latency", " µs"),
            Metric::Max => ("maximum latency", " µs"),
            Metric::LastEvent => ("time to last event", " ms"),
            Metric::Fill => ("time to fill", " ms"),
            Metric::Snapshot => ("longest snapshot", " ms"),
            Metric::SnapshotPause => ("pause in a snapshot", " ms"),
            Metric::InstallPause => ("pause in an install", " ms"),
            Metric::Start => ("time to first reply", " ms"),
            Metric::StartCpuTime => ("CPU time to start", " ms"),
            Metric::CatchUp => ("time to catch up", " ms"),
            Metric::ReadWait => ("longest read", " ms"),
            Metric::WriteWait => ("longest write", " ms"),
            Metric::LongWaits => ("writes over 1 s", ""),
            Metric::Disturbed => ("clients disturbed", ""),
            Metric::Elections => ("elections", ""),
            Metric::BytesEach => ("memory for each", " B"),
            Metric::JavaHeapEach => ("live heap for each", " B"),
            Metric::Memory => ("memory", " MiB"),
            Metric::PeakMemory => ("peak memory", " MiB"),
            Metric::CpuShare => ("CPU use", "%"),
            Metric::LoadCpuShare => ("load generator's CPU", "%"),
            Metric::Ratio => ("ratio", "x"),
            Metric::Drift => ("p99.9, end vs. start", "x"),
            Metric::Instructions => ("instructions", ""),
            Metric::OfSavedCount => ("vs. the saved count", "x"),
        }
    }

    pub(super) fn more_is_better(self) -> bool {
        matches!(self, Metric::Throughput | Metric::PerCpuSecond)
    }

    /// A value with its unit.
    pub(super) fn show(self, value: f64) -> String {
        format!("{}{}", rounded(value), self.title_and_unit().1)
    }
}

/// A number with about three significant digits, or as a whole number if it is larger.
pub(super) fn rounded(value: f64) -> String {
    if value >= 100.0 || value.fract() == 0.0 {
        grouped(value.round())
    } else if value >= 10.0 {
        format!("{value:.1}")
    } else {
        let digits = format!("{value:.2}");
        digits.trim_suffix('0').to_owned()
    }
}

/// A whole number with thousands separators.
pub(super) fn grouped(number: impl Into<f64>) -> String {
    let mut digits = format!("{:.0}", number.into());
    for at in (1..digits.len().saturating_sub(2)).rev().step_by(3) {
        digits.insert(at, ',');
    }
    digits
}

#[expect(clippy::cast_precision_loss, reason = "only used in reports")]
pub(super) fn as_float(count: u64) -> f64 {
    count as f64
}

pub(super) fn mebibytes(bytes: u64) -> f64 {
    as_float(bytes) / f64::from(1 << 20)
}

pub(super) fn milliseconds(duration: Duration) -> f64 {
    duration.as_secs_f64() * 1e3
}

/// The median and the range of several values.
#[derive(Clone, Copy, Debug)]
pub(super) struct Spread {
    pub(super) median: f64,
    pub(super) min: f64,
    pub(super) max: f64,
}

impl Spread {
    pub(super) fn of(values: impl Iterator<Item = f64>) -> Option<Self> {
        let mut values: Vec<f64> = values.collect();
        values.sort_by(f64::total_cmp);
        let (min, max) = (*values.first()?, *values.last()?);
        let (below, above) = (values[(values.len() - 1) / 2], values[values.len() / 2]);
        let median = f64::midpoint(below, above);
        Some(Self { median, min, max })
    }

    /// The range in parentheses, after a space; nothing if all values look the same.
    pub(super) fn range(self) -> String {
        match [self.min, self.max].map(rounded) {
            [min, max] if min == max => String::new(),
            [min, max] => format!(" ({min} to {max})"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_median_of_two_values_lies_between_them() {
        let spread = Spread::of([4.0, 2.0].into_iter()).expect("there are two");
        assert!((spread.median - 3.0).abs() < 1e-9);
    }

    #[test]
    fn numbers_are_rounded_and_grouped() {
        let shown = [0.0, 0.024, 1.5, 14.24, 274.4, 1_000.0, 85_312.6, 1e7].map(rounded);
        let expected = [
            "0",
            "0.02",
            "1.5",
            "14.2",
            "274",
            "1,000",
            "85,313",
            "10,000,000",
        ];
        assert_eq!(shown, expected);
    }
}
