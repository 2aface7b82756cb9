//! Checks benchmark results against performance goals, and for regressions from a baseline build of
//! Vivarium.

use super::figures::{Metric, Metrics, Spread, rounded};
use super::programs::Product;
use std::collections::BTreeMap;

/// How much worse than the baseline a metric may be.
const TOLERANCE: f64 = 0.1;
/// A smaller difference in memory counts as none.
const EQUAL_MIB: f64 = 2.0;

/// The metrics of a benchmark, by product and round.
#[derive(Default)]
pub(super) struct Results(pub(super) BTreeMap<Product, Vec<Metrics>>);

impl Results {
    pub(super) fn spread(&self, product: Product, metric: Metric) -> Option<Spread> {
        Spread::of(self.values(product, metric))
    }

    fn values(&self, product: Product, metric: Metric) -> impl Iterator<Item = f64> {
        let rounds = self.0.get(&product).into_iter().flatten();
        rounds.filter_map(move |round| round.get(&metric).copied())
    }

    /// Divides round by round, because a machine that is busy for a while slows down both.
    fn ratio(&self, dividend: Product, divisor: Product, metric: Metric) -> Option<Spread> {
        let pairs = self
            .values(dividend, metric)
            .zip(self.values(divisor, metric));
        let quotients = pairs.map(|(dividend, divisor)| dividend / divisor);
        // Zero and zero are level.
        Spread::of(quotients.map(|it| if it.is_nan() { 1.0 } else { it }))
    }

    /// How many times better Vivarium is than a competitor.
    pub(super) fn advantage(&self, competitor: Product, metric: Metric) -> Option<Spread> {
        if metric.more_is_better() {
            self.ratio(Product::Vivarium, competitor, metric)
        } else {
            self.ratio(competitor, Product::Vivarium, metric)
        }
    }

    /// A failing verdict if Vivarium is worse than the baseline.
    pub(super) fn regression(&self, metric: Metric) -> Option<Verdict> {
        use Metric::{Drift, LoadCpuShare, LongWaits, Memory, Ratio, ServerThread};
        // These can rise because something else got cheaper.
        if [Ratio, Drift, ServerThread, LoadCpuShare].contains(&metric) {
            return None;
        }
        let median = |product| Some(self.spread(product, metric)?.median);
        let (ours, other) = (median(Product::Vivarium)?, median(Product::Baseline)?);
        let ratio = self.ratio(Product::Vivarium, Product::Baseline, metric)?;
        let is_worse = if metric.more_is_better() {
            ratio.median < 1.0 - TOLERANCE
        } else {
            ratio.median > 1.0 + TOLERANCE
        };
        let negligible = if metric == Memory {
            EQUAL_MIB
        } else if metric == LongWaits {
            // A silent leader is replaced after about one second, so one write falls on either side
            // of the threshold. The longest write shows whether it took longer.
            1.0
        } else {
            0.0
        };
        let (result, range) = if ratio.max.is_finite() {
            (format!("{}x", rounded(ratio.median)), ratio.range())
        } else {
            let [ours, other] = [ours, other].map(|it| metric.show(it));
            (format!("{ours} instead of {other}"), String::new())
        };
        (is_worse && (ours - other).abs() > negligible).then(|| Verdict {
            metric,
            goal: format!("within {}% of the other build", rounded(TOLERANCE * 100.0)),
            outcome: Outcome::Missed,
            result,
            range,
        })
    }
}

/// A target for Vivarium. It applies to the median of the rounds unless stated otherwise.
#[derive(Clone, Copy)]
pub(super) enum Goal {
    /// At least this many times better than a competitor.
    Better(Product, Metric, f64),
    /// At most this many times the value of the floor, a stub server that only does I/O.
    NearFloor(Metric, f64),
    AtMost(Metric, f64),
    /// At most this in every round.
    NeverAbove(Metric, f64),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Met,
    Missed,
    /// The server to compare with was not measured.
    Unknown,
}

pub(super) struct Verdict {
    pub(super) metric: Metric,
    pub(super) goal: String,
    pub(super) outcome: Outcome,
    /// The measured value, and its range over the rounds.
    result: String,
    range: String,
}

impl Verdict {
    /// For example "met: 3.2x".
    pub(super) fn short(&self) -> String {
        match self.outcome {
            Outcome::Met => format!("met: {}", self.result),
            Outcome::Missed => format!("MISSED: {}", self.result),
            Outcome::Unknown => "not compared".to_owned(),
        }
    }

    pub(super) fn sentence(&self) -> String {
        let (title, goal) = (self.metric.title(), &self.goal);
        format!("{title}, goal {goal}: {}{}", self.short(), self.range)
    }
}

impl Goal {
    pub(super) fn metric(self) -> Metric {
        match self {
            Goal::Better(_, metric, _)
            | Goal::NearFloor(metric, _)
            | Goal::AtMost(metric, _)
            | Goal::NeverAbove(metric, _) => metric,
        }
    }

    /// The product that the goal compares with.
    pub(super) fn competitor(self) -> Option<Product> {
        match self {
            Goal::Better(competitor, ..) => Some(competitor),
            Goal::NearFloor(..) => Some(Product::Floor),
            Goal::AtMost(..) | Goal::NeverAbove(..) => None,
        }
    }

    pub(super) fn evaluate(self, results: &Results) -> Verdict {
        let (metric, ours) = (self.metric(), Product::Vivarium);
        let (goal, spread) = match self {
            Goal::Better(competitor, _, times) if metric.more_is_better() => (
                format!("{times}x {}", competitor.in_text()),
                results.advantage(competitor, metric),
            ),
            Goal::Better(competitor, _, times) => (
                format!("{times}x less than {}", competitor.in_text()),
                results.advantage(competitor, metric),
            ),
            Goal::NearFloor(_, times) => (
                format!("at most {times}x the floor"),
                results.ratio(ours, Product::Floor, metric),
            ),
            Goal::AtMost(_, limit) => (
                format!("at most {}", metric.show(limit)),
                results.spread(ours, metric),
            ),
            Goal::NeverAbove(_, limit) => (
                format!("never above {}", metric.show(limit)),
                results.spread(ours, metric),
            ),
        };
        let evaluated = spread.map(|spread| match self {
            Goal::Better(_, _, times) => (spread.median, spread.median >= times),
            Goal::NearFloor(_, limit) | Goal::AtMost(_, limit) => {
                (spread.median, spread.median <= limit)
            }
            Goal::NeverAbove(_, limit) => (spread.max, spread.max <= limit),
        });
        let unit = self.competitor().map_or(metric, |_| Metric::Ratio);
        Verdict {
            metric,
            goal,
            outcome: match evaluated {
                Some((_, true)) => Outcome::Met,
                Some((_, false)) => Outcome::Missed,
                None => Outcome::Unknown,
            },
            result: evaluated.map_or_default(|(value, _)| unit.show(value)),
            range: spread.map_or_default(Spread::range),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use Metric::{CpuTime, Disturbed, Memory, Throughput, WriteWait};
    use Product::{Apache, Baseline, Vivarium};

    fn results(metric: Metric, values: &[(Product, &[f64])]) -> Results {
        let rounds = |values: &[f64]| values.iter().map(|it| [(metric, *it)].into()).collect();
        Results(
            values
                .iter()
                .map(|(product, it)| (*product, rounds(it)))
                .collect(),
        )
    }

    #[test]
    fn a_goal_is_judged_by_the_median_of_the_ratios() {
        let values: [(_, &[f64]); 2] = [(Vivarium, &[3.0; 3]), (Apache, &[30.0, 60.0, 3.0])];
        let evaluate =
            |metric| Goal::Better(Apache, metric, 10.0).evaluate(&results(metric, &values));
        let expected = "CPU time, goal 10x less than Apache: met: 10x (1 to 20)";
        assert_eq!(evaluate(CpuTime).sentence(), expected);
        assert_eq!(evaluate(Throughput).short(), "MISSED: 0.1x");
    }

    #[test]
    fn a_goal_is_not_judged_without_its_peer() {
        let results = results(CpuTime, &[(Vivarium, &[3.0]), (Apache, &[3.0])]);
        let verdict = Goal::NearFloor(CpuTime, 2.0).evaluate(&results);
        assert_eq!(verdict.outcome, Outcome::Unknown);
    }

    #[test]
    fn one_bad_round_misses_only_a_goal_for_every_round() {
        let results = results(WriteWait, &[(Vivarium, &[150.0, 250.0, 120.0])]);
        let short = |goal: Goal| goal.evaluate(&results).short();
        assert_eq!(short(Goal::AtMost(WriteWait, 200.0)), "met: 150 ms");
        assert_eq!(short(Goal::NeverAbove(WriteWait, 200.0)), "MISSED: 250 ms");
    }

    #[test]
    fn rounds_in_which_both_count_zero_are_level() {
        let verdict = |ours: &[f64], other: &[f64]| {
            let results = results(Disturbed, &[(Vivarium, ours), (Baseline, other)]);
            results.regression(Disturbed).map(|it| it.sentence())
        };
        assert_eq!(
            verdict(&[0.0, 2.0, 2.0], &[0.0, 1.0, 1.0]).as_deref(),
            Some("clients disturbed, goal within 10% of the other build: MISSED: 2x (1 to 2)")
        );
        assert_eq!(
            verdict(&[0.0, 2.0, 2.0], &[0.0; 3]).as_deref(),
            Some("clients disturbed, goal within 10% of the other build: MISSED: 2 instead of 0")
        );
    }

    #[test]
    fn more_than_ten_percent_worse_is_a_regression() {
        for (metric, ours, other, is_regression) in [
            (CpuTime, 10.9, 10.0, false),
            (CpuTime, 11.1, 10.0, true),
            (CpuTime, 5.0, 10.0, false),
            (Throughput, 91.0, 100.0, false),
            (Throughput, 89.0, 100.0, true),
            (Throughput, 200.0, 100.0, false),
            (Memory, 10.9, 9.0, false),
            (Memory, 11.1, 9.0, true),
            (Memory, 105.0, 100.0, false),
            (Disturbed, 0.0, 0.0, false),
            (Disturbed, 1.0, 0.0, true),
            (Metric::LongWaits, 1.0, 0.0, false),
            (Metric::LongWaits, 2.0, 0.0, true),
            (Metric::Ratio, 2.0, 1.0, false),
        ] {
            let results = results(metric, &[(Vivarium, &[ours]), (Baseline, &[other])]);
            let found = results.regression(metric).is_some();
            assert_eq!(found, is_regression, "{metric:?}: {ours} and {other}");
        }
    }
}
