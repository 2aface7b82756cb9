//! The metric types, and constructors for the rows in `table`.

use super::summary::{Percentiles, PercentilesByKey};
use super::times::{Durations, Times};
use alloc::string::{String, ToString};
use alloc::vec::Vec;

/// One measured fact about a server.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Metric {
    /// The name in Apache, without the prefix of `mntr`.
    pub name: &'static str,
    /// The counted things or the unit of measurement; empty for texts and shares.
    pub unit: &'static str,
    /// The meaning in one sentence.
    pub help: &'static str,
    /// The value.
    pub value: MetricValue,
}

impl Metric {
    /// Whether its keys are the names of top-level znodes.
    pub fn names_znodes(&self) -> bool {
        self.name.ends_with("_per_namespace")
    }
}

/// The value and the kind of a [`Metric`].
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum MetricValue {
    /// A word or a version.
    Text(String),
    /// A current value.
    Gauge(i128),
    /// A gauge with decimals: `.0` divided by ten to the power of `.1`.
    Decimal(u64, u32),
    /// A total that only grows, until `srst`.
    Counter(u64),
    /// A summary of measurements.
    Distribution(Distribution),
    /// A histogram of durations.
    Durations(Durations),
    /// A gauge for several top-level nodes.
    GaugeByNode(Vec<(String, i128)>),
    /// A counter for several top-level nodes.
    CounterByNode(Vec<(String, u64)>),
    /// A summary for each of several top-level nodes or servers.
    DistributionByKey(Vec<(String, Distribution)>),
}

/// A summary of measurements.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Distribution {
    /// The number of measurements.
    pub count: u64,
    /// Their sum.
    pub sum: u64,
    /// The smallest measurement, or 0.
    pub min: u64,
    /// The largest measurement, or 0.
    pub max: u64,
    /// p50, p95, p99 and p99.9 for `mntr`, as (thousandths, value); empty for a basic summary.
    pub permilles: Vec<(u32, u64)>,
    /// The quantiles for Prometheus, in the same form: p50 and, unless the summary is basic, p90,
    /// p95, p99 and p99.9.
    pub quantiles: Vec<(u32, u64)>,
}

impl Distribution {
    fn basic(samples: &Percentiles) -> Distribution {
        Distribution::new(samples, &[], &[500])
    }

    fn advanced(samples: &Percentiles) -> Distribution {
        Distribution::new(samples, &[500, 950, 990, 999], &[500, 900, 950, 990, 999])
    }

    fn new(samples: &Percentiles, permilles: &[u32], quantiles: &[u32]) -> Distribution {
        let summary = samples.summary();
        let spread = |shares: &[u32]| {
            let shares = shares.iter();
            let values = shares.map(|share| (*share, samples.permille(u64::from(*share))));
            values.collect()
        };
        Distribution {
            count: summary.count(),
            sum: summary.sum(),
            min: summary.min(),
            max: summary.max(),
            permilles: spread(permilles),
            quantiles: spread(quantiles),
        }
    }
}

pub(super) fn row(
    name: &'static str,
    unit: &'static str,
    help: &'static str,
    value: MetricValue,
) -> Metric {
    Metric {
        name,
        unit,
        help,
        value,
    }
}

// Add no further text metric: some exporters of `mntr` fail on a value that is not a number.
pub(super) fn text(name: &'static str, help: &'static str, value: &str) -> Metric {
    row(name, "", help, MetricValue::Text(value.to_string()))
}

pub(super) fn gauge(
    name: &'static str,
    unit: &'static str,
    help: &'static str,
    value: impl TryInto<i128>,
) -> Metric {
    let value = value.try_into().unwrap_or(i128::MAX);
    row(name, unit, help, MetricValue::Gauge(value))
}

pub(super) fn counter(
    name: &'static str,
    unit: &'static str,
    help: &'static str,
    value: u64,
) -> Metric {
    row(name, unit, help, MetricValue::Counter(value))
}

/// Apache's basic summary: count, sum, minimum and maximum.
pub(super) fn basic(
    name: &'static str,
    unit: &'static str,
    help: &'static str,
    samples: &Percentiles,
) -> Metric {
    let samples = Distribution::basic(samples);
    row(name, unit, help, MetricValue::Distribution(samples))
}

/// Apache's advanced summary, which adds percentiles.
pub(super) fn advanced(
    name: &'static str,
    unit: &'static str,
    help: &'static str,
    samples: &Percentiles,
) -> Metric {
    let samples = Distribution::advanced(samples);
    row(name, unit, help, MetricValue::Distribution(samples))
}

/// Apache's basic summary set: one basic summary per key.
pub(super) fn basic_by_key(
    name: &'static str,
    unit: &'static str,
    help: &'static str,
    samples: &PercentilesByKey,
) -> Metric {
    row(name, unit, help, by_key(samples, Distribution::basic))
}

/// Apache's advanced summary set: one advanced summary per key.
pub(super) fn advanced_by_key(
    name: &'static str,
    unit: &'static str,
    help: &'static str,
    samples: &PercentilesByKey,
) -> Metric {
    row(name, unit, help, by_key(samples, Distribution::advanced))
}

fn by_key(samples: &PercentilesByKey, summarise: fn(&Percentiles) -> Distribution) -> MetricValue {
    let all = samples
        .0
        .iter()
        .map(|(key, samples)| (key.to_string(), summarise(samples)));
    MetricValue::DistributionByKey(all.collect())
}

pub(super) fn histogram(name: &'static str, help: &'static str, samples: &Times) -> Metric {
    row(
        name,
        "seconds",
        help,
        MetricValue::Durations(samples.durations()),
    )
}
