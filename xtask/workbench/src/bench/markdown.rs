//! Renders benchmark results as Markdown.

use super::figures::Metric;
use super::goals::Verdict;
use super::programs::Product;
use super::report::{Report, Row};
use std::collections::BTreeSet;
use std::mem;

/// The command, the machine, the comparison for `docs/benchmarks.md`, and all results.
pub(super) fn render(report: &Report) -> String {
    let ((_, command), about) = report.about.split_first().expect("there is a command");
    let about: Vec<_> = about
        .iter()
        .map(|(name, value)| format!("{name}: {value}."))
        .collect();
    let (about, comparison, all) = (about.join("\n"), comparison(report), all_results(report));
    format!("```sh\n{command}\n```\n\n{about}\n\n{comparison}## All results\n\n{all}")
}

/// A table of the headline metrics, or nothing if no peer has any.
fn comparison(report: &Report) -> String {
    let lines: String = report.rows.iter().map(peer_lines).collect();
    if lines.is_empty() {
        return lines;
    }
    format!(
        "Each figure is the median of the rounds, with their range in parentheses. \
         A ratio above 1 means that Vivarium is better.\n\n\
         | Workload | Measure | Vivarium | Peer | Peer's result | Ratio |\n\
         | --- | --- | ---: | --- | ---: | ---: |\n\
         {lines}\n"
    )
}

/// A line for each headline metric and peer. Cells that would repeat the line above are empty.
fn peer_lines(row: &Row) -> String {
    let mut text = String::new();
    let mut name = row.name.as_str();
    for &metric in row.headline {
        let (mut title, mut ours) = (metric.title(), row.cell(Product::Vivarium, metric));
        for peer in row.products().filter(|product| product.is_peer()) {
            let ratio = row.results.advantage(peer, metric);
            let ratio = ratio.map(|it| Metric::Ratio.show(it.median) + &it.range());
            text += &line(
                [mem::take(&mut name), mem::take(&mut title)],
                [mem::take(&mut ours), peer.to_string()].into_iter(),
                [&row.cell(peer, metric), &ratio.unwrap_or_default()],
            );
        }
    }
    text
}

/// A table of medians, goals and regressions.
fn all_results(report: &Report) -> String {
    let products: BTreeSet<Product> = report.rows.iter().flat_map(Row::products).collect();
    let heads = products.iter().map(|product| {
        if *product == Product::Baseline {
            format!("`{}`", report.other)
        } else {
            product.to_string()
        }
    });
    let mut text = line(["Workload", "Measure"], heads, ["Goal", "Result"]);
    let alignments = products.iter().map(|_| "---:".to_owned());
    text += &line(["---"; 2], alignments, ["---"; 2]);
    for row in &report.rows {
        for (index, metric) in row.main_metrics.iter().enumerate() {
            let name = if index == 0 { &row.name } else { "" };
            text += &metric_line(name, row, *metric, &products);
        }
    }
    text
}

fn metric_line(name: &str, row: &Row, metric: Metric, products: &BTreeSet<Product>) -> String {
    let medians = products.iter().map(|product| {
        let spread = row.results.spread(*product, metric);
        spread.map_or_default(|spread| metric.show(spread.median))
    });
    let column = |cell: fn(&Verdict) -> String| {
        let verdicts = row.verdicts.iter().filter(|it| it.metric == metric);
        verdicts.map(cell).collect::<Vec<_>>().join("; ")
    };
    let (goals, results) = (column(|it| it.goal.clone()), column(Verdict::short));
    line([name, metric.title()], medians, [&goals, &results])
}

fn line(first: [&str; 2], middle: impl Iterator<Item = String>, last: [&str; 2]) -> String {
    let [first, last] = [first, last].map(|cells| cells.map(str::to_owned));
    let cells = first.into_iter().chain(middle).chain(last);
    let cells = cells.map(|cell| format!(" {cell} |").replace("  ", " "));
    format!("|{}\n", cells.collect::<String>())
}
