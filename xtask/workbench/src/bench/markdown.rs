//! Renders benchmark results as the Markdown table in `docs/benchmarks.md`.

use super::figures::Metric;
use super::goals::Verdict;
use super::programs::Product;
use super::report::{Report, Row};
use std::collections::BTreeSet;

/// The command, the machine, and one table of medians.
pub(super) fn render(report: &Report) -> String {
    let ((_, command), about) = report.about.split_first().expect("there is a command");
    let about: Vec<_> = about
        .iter()
        .map(|(name, value)| format!("{name}: {value}."))
        .collect();
    let mut text = format!("```sh\n{command}\n```\n\n{}\n\n", about.join("\n"));

    let products: BTreeSet<Product> = report.rows.iter().flat_map(Row::products).collect();
    let heads = products.iter().map(|product| {
        if *product == Product::Baseline {
            format!("`{}`", report.other)
        } else {
            product.to_string()
        }
    });
    text += &line(["Workload", "Measure"], heads, ["Goal", "Result"]);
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
        spread.map_or_else(String::new, |spread| metric.show(spread.median))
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
