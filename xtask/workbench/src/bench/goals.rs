//! Compares results with goals, and with another build.

use super::figures::{Figure, Figures, Spread, rounded};
use super::programs::Kind;
use std::collections::BTreeMap;

/// How much worse than the other build a figure may be.
const TOLERANCE: f64 = 0.1;
/// A smaller difference in memory counts as none.
const EQUAL_MIB: f64 = 2.0;

/// The figures of a benchmark, by kind of server and round.
#[derive(Default)]
pub(super) struct Results(pub(super) BTreeMap<Kind, Vec<Figures>>);

impl Results {
    pub(super) fn spread(&self, kind: Kind, figure: Figure) -> Option<Spread> {
        Spread::of(self.values(kind, figure))
    }

    fn values(&self, kind: Kind, figure: Figure) -> impl Iterator<Item = f64> {
        let rounds = self.0.get(&kind).into_iter().flatten();
        rounds.filter_map(move |round| round.get(&figure).copied())
    }

    /// Divides round by round, because a machine that is busy for a while slows down both.
    fn ratio(&self, dividend: Kind, divisor: Kind, figure: Figure) -> Option<Spread> {
        let pairs = self
            .values(dividend, figure)
            .zip(self.values(divisor, figure));
        Spread::of(pairs.map(|(dividend, divisor)| dividend / divisor))
    }

    /// A failing verdict if Vivarium is worse than the other build.
    pub(super) fn regression(&self, figure: Figure) -> Option<Verdict> {
        use Figure::{Drift, LoadCpuShare, Memory, Ratio, ServerThread};
        // These can rise because something else got cheaper.
        if [Ratio, Drift, ServerThread, LoadCpuShare].contains(&figure) {
            return None;
        }
        let median = |kind| Some(self.spread(kind, figure)?.median);
        let difference = (median(Kind::Vivarium)? - median(Kind::Other)?).abs();
        let ratio = self.ratio(Kind::Vivarium, Kind::Other, figure)?;
        let is_worse = if figure.more_is_better() {
            ratio.median < 1.0 - TOLERANCE
        } else {
            ratio.median > 1.0 + TOLERANCE
        };
        let negligible = if figure == Memory { EQUAL_MIB } else { 0.0 };
        (is_worse && difference > negligible).then(|| Verdict {
            figure,
            goal: format!("within {}% of the other build", rounded(TOLERANCE * 100.0)),
            outcome: Outcome::Missed,
            result: format!("{}x", rounded(ratio.median)),
            range: ratio.range(),
        })
    }
}

/// A target for Vivarium. It applies to the median of the rounds unless stated otherwise.
#[derive(Clone, Copy)]
pub(super) enum Goal {
    /// At least this many times better than a peer.
    Better(Kind, Figure, f64),
    /// At most this many times the floor's figure.
    NearFloor(Figure, f64),
    AtMost(Figure, f64),
    /// At most this in every round.
    Always(Figure, f64),
}

/// Whether a goal was met.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Met,
    Missed,
    /// The server to compare with was not measured.
    Unknown,
}

/// A goal and its outcome.
pub(super) struct Verdict {
    pub(super) figure: Figure,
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
        let (title, goal) = (self.figure.title(), &self.goal);
        format!("{title}, goal {goal}: {}{}", self.short(), self.range)
    }
}

impl Goal {
    pub(super) fn figure(self) -> Figure {
        match self {
            Goal::Better(_, figure, _)
            | Goal::NearFloor(figure, _)
            | Goal::AtMost(figure, _)
            | Goal::Always(figure, _) => figure,
        }
    }

    /// The kind of server that the goal compares with.
    pub(super) fn peer(self) -> Option<Kind> {
        match self {
            Goal::Better(peer, ..) => Some(peer),
            Goal::NearFloor(..) => Some(Kind::Floor),
            Goal::AtMost(..) | Goal::Always(..) => None,
        }
    }

    pub(super) fn evaluate(self, results: &Results) -> Verdict {
        let (figure, ours) = (self.figure(), Kind::Vivarium);
        let (goal, spread) = match self {
            Goal::Better(peer, _, times) if figure.more_is_better() => (
                format!("{times}x {}", peer.in_text()),
                results.ratio(ours, peer, figure),
            ),
            Goal::Better(peer, _, times) => (
                format!("{times}x less than {}", peer.in_text()),
                results.ratio(peer, ours, figure),
            ),
            Goal::NearFloor(_, times) => (
                format!("at most {times}x the floor"),
                results.ratio(ours, Kind::Floor, figure),
            ),
            Goal::AtMost(_, limit) => (
                format!("at most {}", figure.show(limit)),
                results.spread(ours, figure),
            ),
            Goal::Always(_, limit) => (
                format!("never above {}", figure.show(limit)),
                results.spread(ours, figure),
            ),
        };
        let evaluated = spread.map(|spread| match self {
            Goal::Better(_, _, times) => (spread.median, spread.median >= times),
            Goal::NearFloor(_, limit) | Goal::AtMost(_, limit) => {
                (spread.median, spread.median <= limit)
            }
            Goal::Always(_, limit) => (spread.max, spread.max <= limit),
        });
        let unit = self.peer().map_or(figure, |_| Figure::Ratio);
        Verdict {
            figure,
            goal,
            outcome: match evaluated {
                Some((_, true)) => Outcome::Met,
                Some((_, false)) => Outcome::Missed,
                None => Outcome::Unknown,
            },
            result: evaluated
                .map(|(value, _)| unit.show(value))
                .unwrap_or_default(),
            range: spread.map(Spread::range).unwrap_or_default(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use Figure::{CpuTime, Disturbed, Memory, Throughput, WriteWait};
    use Kind::{Apache, Other, Vivarium};

    fn results(figure: Figure, values: &[(Kind, &[f64])]) -> Results {
        let rounds = |values: &[f64]| values.iter().map(|it| [(figure, *it)].into()).collect();
        Results(
            values
                .iter()
                .map(|(kind, it)| (*kind, rounds(it)))
                .collect(),
        )
    }

    #[test]
    fn a_goal_is_judged_by_the_median_of_the_ratios() {
        let values: [(_, &[f64]); 2] = [(Vivarium, &[3.0; 3]), (Apache, &[30.0, 60.0, 3.0])];
        let evaluate =
            |figure| Goal::Better(Apache, figure, 10.0).evaluate(&results(figure, &values));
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
        assert_eq!(short(Goal::Always(WriteWait, 200.0)), "MISSED: 250 ms");
    }

    #[test]
    fn more_than_ten_percent_worse_is_a_regression() {
        for (figure, ours, other, is_regression) in [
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
            (Figure::Ratio, 2.0, 1.0, false),
        ] {
            let results = results(figure, &[(Vivarium, &[ours]), (Other, &[other])]);
            let found = results.regression(figure).is_some();
            assert_eq!(found, is_regression, "{figure:?}: {ours} and {other}");
        }
    }
}
