//! The measured figures, their units, and the goals.

use serde::Serialize;
use std::collections::BTreeMap;

/// A figure of an outcome. The variants are in the order of the columns.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Figure {
    /// Operations per second.
    Throughput,
    /// Processor time of the servers together for an operation, in microseconds.
    ServerTime,
    /// The same of the deciding thread alone.
    DecidingTime,
    /// Latencies in microseconds.
    P50,
    P99,
    P999,
    Max,
    /// From a change until the last watcher was told of it, in milliseconds.
    LastTold,
    /// The longest that a client waited for its writes in any failure, in milliseconds.
    Gap,
    /// The median of the failures' longest waits, in milliseconds.
    MedianGap,
    /// The most waits of over a second that one client had in one failure.
    LongWaits,
    /// Clients that saw an error or a disconnect, summed over the failures.
    Disturbed,
    /// From the start of a process until it answers, in milliseconds.
    Start,
    /// Processor time of all threads during a start, in milliseconds.
    StartWork,
    /// Until a server with an empty disk has caught up with its peers, in milliseconds.
    CatchUp,
    /// Resident bytes per created node or connection.
    BytesEach,
    /// Resident bytes per node after a garbage collection of Java.
    LiveEach,
    /// The largest server, in MiB.
    Resident,
    /// Processor time of the busiest server, in percent of one processor.
    Processor,
    /// Processor time of the load, in percent of one processor. The load has one thread: near a hundred the figures
    /// measure the load and not the servers.
    Load,
    /// The cost under a larger load beside the cost under a smaller load; 1 is no growth.
    Growth,
    /// The 99.9th percentile at the end beside that of the beginning; 1 is none.
    Drift,
    /// What is reached beside what is compared with; 1 is the same.
    Share,
}

/// Figures of one turn.
pub(super) type Figures = BTreeMap<Figure, f64>;

impl Figure {
    /// The head of its column.
    pub(super) fn head(self) -> &'static str {
        match self {
            Figure::Throughput => "per second",
            Figure::ServerTime => "server us",
            Figure::DecidingTime => "deciding us",
            Figure::P50 => "p50 us",
            Figure::P99 => "p99 us",
            Figure::P999 => "p99.9 us",
            Figure::Max => "max us",
            Figure::LastTold => "last told ms",
            Figure::Gap => "gap ms",
            Figure::MedianGap => "median gap ms",
            Figure::LongWaits => "long waits",
            Figure::Disturbed => "clients disturbed",
            Figure::Start => "start ms",
            Figure::StartWork => "processor ms",
            Figure::CatchUp => "catch up ms",
            Figure::BytesEach => "bytes each",
            Figure::LiveEach => "live each",
            Figure::Resident => "MiB",
            Figure::Processor => "processor %",
            Figure::Load => "load %",
            Figure::Growth => "times as much",
            Figure::Drift => "drift of p99.9",
            Figure::Share => "share",
        }
    }

    /// What it is to be better, behind a number and "x".
    fn better(self) -> &'static str {
        match self {
            Figure::Throughput => "more per second",
            Figure::ServerTime | Figure::DecidingTime | Figure::StartWork => "less processor time",
            Figure::P50 => "less in the middle",
            Figure::P99 => "less at the 99th percentile",
            Figure::P999 => "less at 99.9 %",
            Figure::Max => "less at most",
            Figure::LastTold => "sooner the last one told",
            Figure::Gap | Figure::MedianGap => "shorter without an acknowledged write",
            Figure::LongWaits => "fewer long waits",
            Figure::Disturbed => "fewer clients disturbed",
            Figure::Start => "sooner there",
            Figure::CatchUp => "sooner caught up",
            Figure::BytesEach | Figure::LiveEach | Figure::Resident => "less memory",
            Figure::Processor | Figure::Load => "less of a processor",
            Figure::Growth => "less growth",
            Figure::Drift => "less drift",
            Figure::Share => "more of it",
        }
    }

    fn more_is_better(self) -> bool {
        matches!(self, Figure::Throughput | Figure::Share)
    }

    /// How many times better the first is than the second.
    pub(super) fn times_better(self, ours: f64, theirs: f64) -> f64 {
        if self.more_is_better() {
            ours / theirs
        } else {
            theirs / ours
        }
    }

    /// As people read it.
    pub(super) fn shown(self, value: f64) -> String {
        if value >= 100.0 || matches!(self, Figure::LongWaits | Figure::Disturbed) {
            format!("{value:.0}")
        } else if value >= 10.0 {
            format!("{value:.1}")
        } else {
            format!("{value:.2}")
        }
    }
}

/// What has to be reached.
#[derive(Clone, Copy)]
pub(super) enum Goal {
    /// So many times better than Apache ZooKeeper.
    Better(Figure, f64),
    /// At most so many times the floor's figure.
    Floor(Figure, f64),
    /// At most this.
    AtMost(Figure, f64),
    /// At most this value in every turn.
    Always(Figure, f64),
    /// At least this.
    AtLeast(Figure, f64),
}

/// Whether a goal was met, in a sentence.
pub(super) struct Verdict {
    pub(super) sentence: String,
    /// `None` without a figure to compare with.
    pub(super) is_met: Option<bool>,
}

impl Verdict {
    pub(super) fn word(&self) -> &'static str {
        match self.is_met {
            Some(true) => "met",
            Some(false) => "MISSED",
            None => "not judged",
        }
    }
}

/// The middle of several figures, and the least and most of them.
#[derive(Clone, Copy, Debug)]
pub(super) struct Spread {
    pub(super) median: f64,
    pub(super) least: f64,
    pub(super) most: f64,
}

impl Spread {
    pub(super) fn of(mut figures: Vec<f64>) -> Option<Self> {
        figures.sort_by(f64::total_cmp);
        let (least, most) = (*figures.first()?, *figures.last()?);
        let middle = figures.len() / 2;
        let below = figures[(figures.len() - 1) / 2];
        Some(Self {
            median: f64::midpoint(below, figures[middle]),
            least,
            most,
        })
    }
}

impl Goal {
    /// Judges the goal by the figures of `ours`, Apache's server and the floor, turn by turn.
    pub(super) fn judge(self, ours: &[Figures], apache: &[Figures], floor: &[Figures]) -> Verdict {
        let (figure, spread, what) = match self {
            Goal::Better(figure, _) => {
                let better = |ours, theirs| figure.times_better(ours, theirs);
                let what = format!("x {} than Apache", figure.better());
                (figure, ratios(ours, apache, better, figure), what)
            }
            Goal::Floor(figure, _) => {
                let what = format!("x the floor's {}", figure.head());
                let beside = |ours: f64, theirs| ours / theirs;
                (figure, ratios(ours, floor, beside, figure), what)
            }
            Goal::AtMost(figure, _) | Goal::Always(figure, _) | Goal::AtLeast(figure, _) => {
                let all = ours.iter().filter_map(|turn| turn.get(&figure).copied());
                (figure, Spread::of(all.collect()), figure.head().to_owned())
            }
        };
        let bound = match self {
            Goal::Better(_, least) | Goal::AtLeast(_, least) => format!("at least {least}"),
            Goal::Floor(_, most) | Goal::AtMost(_, most) => format!("at most {most}"),
            Goal::Always(_, most) => format!("always at most {most}"),
        };
        let Some(spread) = spread else {
            return Verdict {
                sentence: format!("{what}, {bound}: there is nothing to tell it by"),
                is_met: None,
            };
        };
        let is_met = match self {
            Goal::Better(_, least) | Goal::AtLeast(_, least) => spread.median >= least,
            Goal::Floor(_, most) | Goal::AtMost(_, most) => spread.median <= most,
            Goal::Always(_, most) => spread.most <= most,
        };
        let [median, low, high] =
            [spread.median, spread.least, spread.most].map(|value| figure.shown(value));
        Verdict {
            sentence: format!("{median} {what} ({low} to {high}), {bound}"),
            is_met: Some(is_met),
        }
    }
}

/// One figure beside another's, turn by turn: a machine that is busy for a while is so for both.
fn ratios(
    ours: &[Figures],
    theirs: &[Figures],
    ratio: impl Fn(f64, f64) -> f64,
    figure: Figure,
) -> Option<Spread> {
    let pairs = ours.iter().zip(theirs);
    let all =
        pairs.filter_map(|(ours, theirs)| Some(ratio(*ours.get(&figure)?, *theirs.get(&figure)?)));
    Spread::of(all.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn turns(figure: Figure, values: &[f64]) -> Vec<Figures> {
        values
            .iter()
            .map(|value| Figures::from([(figure, *value)]))
            .collect()
    }

    #[test]
    fn a_goal_is_met_by_the_middle_of_the_turns() {
        let theirs = turns(Figure::ServerTime, &[30.0, 60.0, 3.0]);
        let ours = turns(Figure::ServerTime, &[3.0; 3]);
        let verdict = Goal::Better(Figure::ServerTime, 10.0).judge(&ours, &theirs, &[]);
        assert_eq!(verdict.is_met, Some(true), "{}", verdict.sentence);
        assert!(
            verdict.sentence.starts_with("10.0 x"),
            "{}",
            verdict.sentence
        );
    }

    #[test]
    fn a_goal_is_not_judged_without_whom_it_names() {
        let ours = turns(Figure::ServerTime, &[3.0; 3]);
        let goal = Goal::Floor(Figure::ServerTime, 2.0);
        assert_eq!(goal.judge(&ours, &ours, &[]).is_met, None);
    }

    #[test]
    fn the_middle_of_two_lies_between_them() {
        let spread = Spread::of(vec![4.0, 2.0]).expect("there are two");
        assert!((spread.median - 3.0).abs() < 1e-9);
    }

    #[test]
    fn more_is_better_for_what_is_done_and_less_for_what_it_takes() {
        assert!(Figure::Throughput.times_better(4.0, 2.0) > 1.0);
        assert!(Figure::Gap.times_better(4.0, 2.0) < 1.0);
    }

    #[test]
    fn a_bound_holds_for_the_middle_or_always() {
        let ours = turns(Figure::Gap, &[150.0, 250.0, 120.0]);
        let is_met = |goal: Goal| goal.judge(&ours, &[], &[]).is_met;
        assert_eq!(is_met(Goal::AtMost(Figure::Gap, 200.0)), Some(true));
        assert_eq!(is_met(Goal::Always(Figure::Gap, 200.0)), Some(false));
        assert_eq!(is_met(Goal::AtLeast(Figure::Gap, 200.0)), Some(false));
    }
}
