//! Runs a benchmark: warms the servers up, and lets them take turns.

use super::Bench;
use super::case::{Case, Load, Method, Turn};
use super::cluster::{Cluster, Length};
use super::goals::Results;
use super::programs::Kind;
use super::report::Row;
use anyhow::Result;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

/// A JVM is warm once this many runs in a row have not improved it by more than [`IMPROVEMENT`].
pub(super) const STABLE_RUNS: u32 = 3;
const IMPROVEMENT: f64 = 0.03;
const WARM_UPS_MAX: u32 = 20;

/// Running servers that consecutive loads share.
#[derive(Default)]
pub(super) struct Shared<'b> {
    servers: usize,
    /// By kind and `zoo.cfg` lines.
    clusters: BTreeMap<(Kind, &'static str), Cluster<'b>>,
    /// The mixes that each kind has been warmed up with.
    warm: BTreeSet<(Kind, &'static str)>,
}

/// Measures all rounds of a benchmark.
pub(super) fn measure<'b>(bench: &'b Bench, shared: &mut Shared<'b>, case: &Case) -> Result<Row> {
    let kinds = case.kinds.iter().copied();
    let kinds = kinds.filter(|kind| bench.programs.has(*kind));
    let mut turns: Vec<(Kind, Turn<'_>)> = Vec::new();
    match &case.method {
        Method::Load(servers, load) => {
            let mut ready = Vec::new();
            for kind in kinds {
                let key = skip_failed_peer(kind, shared.prepare(bench, kind, *servers, load))?;
                ready.extend(key);
            }
            for key in ready {
                let cluster = &shared.clusters[&key];
                let turn = move || Ok(cluster.measure(load, bench.length())?.figures());
                turns.push((key.0, Box::new(turn)));
            }
        }
        Method::Custom(setup) => {
            *shared = Shared::default();
            for kind in kinds {
                let turn = skip_failed_peer(kind, setup(bench, kind))?;
                turns.extend(turn.map(|turn| (kind, turn)));
            }
        }
    }
    take_turns(case, turns)
}

impl<'b> Shared<'b> {
    /// Starts servers for a load unless they run already, warms them up, and returns their key.
    fn prepare(
        &mut self,
        bench: &'b Bench,
        kind: Kind,
        servers: usize,
        load: &Load,
    ) -> Result<(Kind, &'static str)> {
        if self.servers != servers {
            *self = Shared::default();
            self.servers = servers;
        }
        let lines = if kind == Kind::Etcd {
            ""
        } else {
            load.settings()
        };
        let cluster = match self.clusters.entry((kind, lines)) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => entry.insert(bench.start(kind, servers, lines)?),
        };
        cluster.check_settings(lines)?;
        // Java has already compiled the code for a mix that it has seen.
        let is_new = self.warm.insert((kind, load.mix));
        warm_up(bench, cluster, load, if is_new { STABLE_RUNS } else { 1 })?;
        Ok((kind, lines))
    }
}

/// Runs a load until the servers stop improving.
pub(super) fn warm_up(
    bench: &Bench,
    cluster: &Cluster<'_>,
    load: &Load,
    stable_runs: u32,
) -> Result<()> {
    let longest = if cluster.kind().is_java() { 1_000 } else { 200 };
    let length = Length {
        warm_up: 0,
        counted: bench.ms.min(longest),
    };
    until_stable(cluster.kind(), stable_runs, || {
        let measured = cluster.measure(load, length)?;
        Ok([1.0 / measured.per_second, measured.server_us])
    })
}

/// Repeats `run` until neither of its two costs falls any more. Only Java needs more than one run.
pub(super) fn until_stable(
    kind: Kind,
    stable_runs: u32,
    mut run: impl FnMut() -> Result<[f64; 2]>,
) -> Result<()> {
    let mut best = run()?;
    let mut stable = 0;
    for _ in 0..WARM_UPS_MAX {
        if !kind.is_java() || stable == stable_runs {
            break;
        }
        stable += 1;
        for (best, now) in best.iter_mut().zip(run()?) {
            if now < *best * (1.0 - IMPROVEMENT) {
                stable = 0;
            }
            *best = best.min(now);
        }
    }
    Ok(())
}

/// A peer that fails is left out of later rounds.
fn take_turns(case: &Case, mut turns: Vec<(Kind, Turn<'_>)>) -> Result<Row> {
    let mut results = Results::default();
    for round in 0..case.rounds.max(case.rounds_if_missed) {
        if round == case.rounds {
            let row = Row::new(case, results);
            if row.problems().next().is_none() {
                return Ok(row);
            }
            results = row.results;
        }
        let mut remaining = Vec::new();
        for (kind, mut turn) in turns {
            if let Some(figures) = skip_failed_peer(kind, turn())? {
                results.0.entry(kind).or_default().push(figures);
                remaining.push((kind, turn));
            }
        }
        // Disk work left over from one turn can slow down the next, so the order alternates.
        remaining.reverse();
        turns = remaining;
    }
    Ok(Row::new(case, results))
}

/// Only a failure of Vivarium itself ends the benchmark.
fn skip_failed_peer<T>(kind: Kind, outcome: Result<T>) -> Result<Option<T>> {
    match outcome {
        Err(error) if kind != Kind::Vivarium => {
            eprintln!("bench: skipping {}: {error:#}", kind.in_text());
            Ok(None)
        }
        outcome => outcome.map(Some),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bench::case::READS;
    use crate::bench::figures::Figure::CpuTime;
    use crate::bench::goals::Goal;

    #[test]
    fn a_miss_is_judged_again_on_all_rounds() {
        let case = Case::load("reads", 1, Load::of(1, 1, READS));
        let mut case = case.goals(&[Goal::AtMost(CpuTime, 5.0)]);
        case.rounds_if_missed = 7;
        for (values, rounds, misses) in [
            ([1, 9, 1, 9, 9, 9, 9], 3, 0),
            ([9, 9, 1, 1, 1, 1, 9], 7, 0),
            ([9, 9, 9, 1, 1, 1, 9], 7, 1),
        ] {
            let mut values = values.into_iter().map(f64::from);
            let turn: Turn<'_> = Box::new(move || Ok([(CpuTime, values.next().unwrap())].into()));
            let row = take_turns(&case, vec![(Kind::Vivarium, turn)]).unwrap();
            assert_eq!(row.results.0[&Kind::Vivarium].len(), rounds);
            assert_eq!(row.problems().count(), misses);
        }
    }
}
