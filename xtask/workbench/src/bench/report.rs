//! Collects benchmark results, prints them, and writes the report files.

use super::case::{Case, Method};
use super::figures::{Metric, Metrics};
use super::goals::{Outcome, Results, Verdict};
use super::programs::Product;
use super::{chart, markdown, page};
use crate::process::target;
use anyhow::{Context, Result};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::time::Duration;

/// The results of one benchmark.
pub(super) struct Row {
    pub(super) name: String,
    pub(super) results: Results,
    /// The metrics that go into the comparison with peers.
    pub(super) headline: &'static [Metric],
    /// The metrics that go into the table of all results, and are compared with the baseline.
    pub(super) main_metrics: BTreeSet<Metric>,
    /// One for each goal, and one for each regression.
    pub(super) verdicts: Vec<Verdict>,
}

impl Row {
    pub(super) fn new(case: &Case, results: Results) -> Row {
        let mut main_metrics: BTreeSet<_> = case.goals.iter().map(|goal| goal.metric()).collect();
        match case.method {
            Method::Load(..) => {
                main_metrics.extend([Metric::Throughput, Metric::CpuTime]);
                // etcd has another load generator, which leaves the servers less CPU time.
                if results.0.contains_key(&Product::Etcd) {
                    main_metrics.insert(Metric::LoadCpuShare);
                }
            }
            Method::Custom(_) => main_metrics.extend(metrics_in(&results)),
        }
        let goals = case.goals.iter().map(|goal| goal.evaluate(&results));
        let regressions = main_metrics.iter().filter_map(|it| results.regression(*it));
        Row {
            name: case.name.clone(),
            headline: case.headline,
            verdicts: goals.chain(regressions).collect(),
            main_metrics,
            results,
        }
    }

    pub(super) fn products(&self) -> impl Iterator<Item = Product> {
        self.results.0.keys().copied()
    }

    pub(super) fn metrics(&self) -> BTreeSet<Metric> {
        metrics_in(&self.results)
    }

    /// The median and the range.
    pub(super) fn cell(&self, product: Product, metric: Metric) -> String {
        let spread = self.results.spread(product, metric);
        spread.map_or_default(|it| metric.show(it.median) + &it.range())
    }

    /// A line for each missed goal and each regression.
    pub(super) fn problems(&self) -> impl Iterator<Item = String> {
        let missed = self
            .verdicts
            .iter()
            .filter(|it| it.outcome == Outcome::Missed);
        missed.map(|verdict| format!("{}: {}", self.name, verdict.sentence()))
    }

    pub(super) fn print(&self, took: Duration) {
        println!("{} (took {} s)", self.name, took.as_secs());
        let line = |title: &str, cell: &dyn Fn(Product) -> String| {
            let cells = self
                .products()
                .map(|product| format!("  {:<34}", cell(product)));
            println!("  {title:<22}{}", cells.collect::<String>().trim_end());
        };
        line("", &|product| product.to_string());
        for metric in self.metrics() {
            line(metric.title(), &|product| self.cell(product, metric));
        }
        for verdict in &self.verdicts {
            println!("  {}", verdict.sentence());
        }
        println!();
    }

    fn json(&self) -> Value {
        let goal = |verdict: &Verdict| {
            let is_met = verdict.outcome == Outcome::Met;
            let is_met = (verdict.outcome != Outcome::Unknown).then_some(is_met);
            json!({"goal": verdict.sentence(), "met": is_met})
        };
        let goals: Vec<Value> = self.verdicts.iter().map(goal).collect();
        json!({"name": self.name, "rounds": self.results.0, "goals": goals})
    }
}

fn metrics_in(results: &Results) -> BTreeSet<Metric> {
    let rounds = results.0.values().flatten();
    rounds.flat_map(Metrics::keys).copied().collect()
}

pub(super) struct Report {
    /// The command, the machine and the versions.
    pub(super) about: Vec<(&'static str, String)>,
    /// The name of the baseline.
    pub(super) other: String,
    pub(super) rows: Vec<Row>,
}

impl Report {
    pub(super) fn json(&self) -> Result<String> {
        let about: BTreeMap<_, _> = self.about.iter().cloned().collect();
        let rows: Vec<Value> = self.rows.iter().map(Row::json).collect();
        let all = json!({"about": about, "rows": rows});
        Ok(serde_json::to_string_pretty(&all)?)
    }

    /// Writes the Markdown table, the HTML page, the JSON and the chart, and says where they are.
    pub(super) fn write(&self, is_full: bool) -> Result<String> {
        let folder = target().join("bench");
        fs::create_dir_all(&folder)?;
        let names = if is_full {
            ["results.md", "report.html", "bench.json", "chart.svg"]
        } else {
            ["some.md", "some.html", "some.json", "some.svg"]
        };
        let texts = [
            markdown::render(self),
            page::render(self),
            self.json()?,
            chart::render(self),
        ];
        for (name, text) in names.iter().zip(texts) {
            let path = folder.join(name);
            fs::write(&path, text).with_context(|| format!("cannot write {}", path.display()))?;
        }
        Ok(format!("{} in {}", names.join(", "), folder.display()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bench::case::{Load, WRITES};
    use crate::bench::goals::Goal;

    fn report() -> Report {
        let case = Case::load("writes", 3, Load::of(30, 1, WRITES)).goals(&[
            Goal::Better(Product::Apache, Metric::Throughput, 3.0),
            Goal::AtMost(Metric::P99, 5_000.0),
        ]);
        let round = |per_second, cpu_time| {
            vec![Metrics::from([
                (Metric::Throughput, per_second),
                (Metric::CpuTime, cpu_time),
                (Metric::P50, 1_000.0),
                (Metric::P99, 4_000.0),
            ])]
        };
        let results = Results(BTreeMap::from([
            (Product::Vivarium, round(13_100.0, 60.0)),
            (Product::Baseline, round(13_000.0, 50.0)),
        ]));
        Report {
            about: vec![
                ("Command", "cargo xtask bench".into()),
                ("Memory", "24 GiB".into()),
            ],
            other: "old".to_owned(),
            rows: vec![Row::new(&case, results)],
        }
    }

    #[test]
    fn the_markdown_table_has_the_main_figures_their_goals_and_regressions() {
        let expected = "\
```sh
cargo xtask bench
```

Memory: 24 GiB.

## All results

| Workload | Measure | Vivarium | `old` | Goal | Result |
| --- | --- | ---: | ---: | --- | --- |
| writes, three servers, 30 x 1 | operations/s | 13,100 | 13,000 | 3x Apache | not compared |
| | CPU time | 60 µs | 50 µs | within 10% of the other build | MISSED: 1.2x |
| | p99 latency | 4,000 µs | 4,000 µs | at most 5,000 µs | met: 4,000 µs |
";
        assert_eq!(markdown::render(&report()), expected);
    }

    #[test]
    fn the_comparison_has_only_peers_with_ratios_and_ranges() {
        let case = Case::load("writes", 1, Load::of(1, 1, WRITES)).headline(&[Metric::CpuTime]);
        let rounds = |times: [f64; 3]| times.map(|it| [(Metric::CpuTime, it)].into()).to_vec();
        let results = Results(BTreeMap::from([
            (Product::Vivarium, rounds([2.0, 4.0, 6.0])),
            (Product::Baseline, rounds([4.0; 3])),
            (Product::Apache, rounds([12.0; 3])),
            (Product::Etcd, rounds([1.0, 2.0, 3.0])),
            (Product::Floor, rounds([1.0; 3])),
        ]));
        let rows = vec![Row::new(&case, results)];
        let report = Report { rows, ..report() };
        let (text, chart) = (markdown::render(&report), chart::render(&report));
        assert!(chart.contains(">3x Apache<") && chart.contains(">0.5x etcd<"));
        let expected = "\
| writes, 1 x 1 | CPU time | 4 µs (2 to 6) | Apache | 12 µs | 3x (2 to 6) |
| | | | etcd | 2 µs (1 to 3) | 0.5x |

";
        assert!(text.contains(expected), "{text}");
    }

    #[test]
    fn the_page_has_every_verdict_and_only_misses_are_problems() {
        let report = report();
        let page = page::render(&report);
        for text in ["met: 4,000 µs", "MISSED: 1.2x", "not compared"] {
            assert!(page.contains(text), "{text}: {page}");
        }
        assert_eq!(report.rows[0].problems().count(), 1);
    }
}
