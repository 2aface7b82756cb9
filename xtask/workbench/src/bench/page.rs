//! Renders benchmark results as an HTML page, with bar charts for the main metrics.

use super::figures::Metric;
use super::goals::Outcome;
use super::report::{Report, Row};
use std::fmt::{self, Write as _};

/// The longest bar, in pixels.
const BAR: f64 = 360.0;

const HEAD: &str = "<!doctype html><meta charset=utf-8><title>Vivarium benchmarks</title><style>\
     body{font:15px system-ui;max-width:75em;margin:2em auto}table{border-collapse:collapse}\
     td,th{padding:.2em .8em;text-align:left}\
     .bar{display:block;height:.8em;background:#4a7}.Apache{background:#c63}\
     .etcd{background:#48c}.raft-rs{background:#a6c}.openraft,.okaywal,.zookeeper-client{background:#ca3}.Floor{background:#999}\
     .range{display:block;height:2px;background:#222}.missed{color:#b00}</style>\
     <h1>Vivarium benchmarks</h1>\
     <p>A bar is the median of the rounds, and the line below it is their range.";

pub(super) fn render(report: &Report) -> String {
    let mut page = HEAD.to_owned();
    body(report, &mut page).expect("writing to a string cannot fail");
    page
}

fn body(report: &Report, page: &mut String) -> fmt::Result {
    page.push_str("<table>");
    for (name, value) in &report.about {
        let value = html_escape::encode_text(value);
        write!(page, "<tr><td>{name}<td>{value}")?;
    }
    page.push_str("</table>");
    report.rows.iter().try_for_each(|row| section(row, page))
}

fn section(row: &Row, page: &mut String) -> fmt::Result {
    write!(page, "<h2>{}</h2><table><tr><th>", row.name)?;
    for product in row.products() {
        write!(page, "<th>{product}")?;
    }
    for metric in row.metrics() {
        write!(page, "<tr><td>{}", metric.title())?;
        for product in row.products() {
            write!(page, "<td>{}", row.cell(product, metric))?;
        }
    }
    page.push_str("</table>");
    for metric in &row.main_metrics {
        bars(row, *metric, page)?;
    }
    for verdict in &row.verdicts {
        let is_missed = verdict.outcome == Outcome::Missed;
        let class = if is_missed { " class=missed" } else { "" };
        write!(page, "<p{class}>{}", verdict.sentence())?;
    }
    Ok(())
}

fn bars(row: &Row, metric: Metric, page: &mut String) -> fmt::Result {
    let spreads: Vec<_> = row
        .products()
        .filter_map(|product| Some((product, row.results.spread(product, metric)?)))
        .collect();
    let largest = spreads
        .iter()
        .map(|(_, spread)| spread.max)
        .fold(f64::MIN_POSITIVE, f64::max);
    write!(page, "<table><tr><th colspan=3>{}", metric.title())?;
    for (product, spread) in spreads {
        let [median, from, to] =
            [spread.median, spread.min, spread.max].map(|value| value / largest * BAR);
        write!(
            page,
            "<tr><td>{product}<td><i class='bar {product}' style='width:{median:.0}px'></i><i class=range \
             style='margin-left:{from:.0}px;width:{:.0}px'></i><td>{}",
            to - from,
            metric.show(spread.median)
        )?;
    }
    page.push_str("</table>");
    Ok(())
}
