//! Renders the results of `simulate fleet`, a timed search of many seeds, as a self-contained HTML
//! page.

use super::failures::Failure;
use super::statistics::{Counter, PACE_SECONDS, Statistics};
use super::summary::Summary;
use crate::failure;
use html_escape::encode_double_quoted_attribute as escaped;
use sim::{FaultKind, Verdict};
use std::fmt::Write as _;

const STYLE: &str = "\
:root { color-scheme: light dark; --pale: color-mix(in srgb, currentColor 55%, transparent); \
--line: color-mix(in srgb, currentColor 15%, transparent); }
body { font: 15px/1.5 system-ui, sans-serif; max-width: 62rem; margin: 2rem auto; padding: 0 1rem; }
h1 { font-size: 1.5rem; margin-bottom: 0; } h2 { font-size: 1.1rem; margin-top: 2.2rem; }
p.pale, td.pale { color: var(--pale); }
table { border-collapse: collapse; width: 100%; font-variant-numeric: tabular-nums; }
th, td { text-align: left; padding: .25rem .8rem .25rem 0; border-bottom: 1px solid var(--line); \
vertical-align: top; }
td.number, th.number { text-align: right; }
.ok { color: #18794e; } .missed { color: #c62a2f; } .failed h2 { color: #c62a2f; }
@media (prefers-color-scheme: dark) { .ok { color: #4cc38a; } .missed, .failed h2 { color: #ff6369; } }
pre { background: var(--line); padding: .7rem 1rem; border-radius: .4rem; overflow-x: auto; }
svg { width: 100%; } svg text { fill: currentColor; font-size: 13px; }
svg path { fill: none; stroke: var(--pale); } polyline { fill: none; stroke: #0091ff; stroke-width: 1.5; }
.columns { columns: 2; column-gap: 3rem; } .columns table { break-inside: auto; }
@media (max-width: 45rem) { .columns { columns: 1; } }
";

pub(super) fn page(summary: &Summary<'_>) -> String {
    let mut page = format!(
        "<!doctype html>\n<html lang=\"en\"><head><meta charset=\"utf-8\">\n\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n\
         <title>Fleet: {}</title>\n<style>\n{STYLE}</style></head><body>\n",
        escaped(&verdict(summary))
    );
    heading(&mut page, summary);
    for failure in &summary.findings.failures {
        failure_section(&mut page, failure, &summary.mutant_option());
    }
    if let Some(command) = summary.command() {
        let command = escaped(&command);
        append(
            &mut page,
            format_args!(
                "<h2>Repeat this search</h2>\n<p>Run this at the same commit:</p>\n<pre>{command}</pre>\n"
            ),
        );
    }
    rule_table(&mut page, summary);
    let probes = summary.findings.counts.probes.text();
    let probes = escaped(&probes);
    append(
        &mut page,
        format_args!("<h2>Probes</h2>\n<pre>{probes}</pre>\n"),
    );
    if let Some(statistics) = summary.statistics() {
        throughput_chart(&mut page, statistics);
        recovery(&mut page, statistics);
        counters(&mut page, statistics);
    }
    page.push_str("</body></html>\n");
    page
}

fn verdict(summary: &Summary<'_>) -> String {
    match summary.findings.failures.len() {
        0 => summary.shortcoming().unwrap_or("nothing failed").to_owned(),
        1 => "one failure".to_owned(),
        kinds => format!("{kinds} failures"),
    }
}

fn heading(page: &mut String, summary: &Summary<'_>) {
    let has_passed = summary.verdict() == Verdict::Pass;
    append(
        page,
        format_args!(
            "<h1 class=\"{}\">{}</h1>\n<pre>{}\n{}</pre>\n",
            if has_passed { "ok" } else { "missed" },
            verdict(summary),
            escaped(&summary.headline()),
            summary.findings.counts.profile_table(),
        ),
    );
}

fn rule_table(page: &mut String, summary: &Summary<'_>) {
    append(
        page,
        format_args!(
            "<h2>Rules</h2>\n<p>{}</p>\n<table><tr><th></th><th class=\"number\">checked</th>\
             <th class=\"number\">excused</th><th>reasons</th></tr>\n",
            escaped(&summary.never_checked_text())
        ),
    );
    for row in summary.findings.counts.rules.rows() {
        let reasons: Vec<String> = row
            .reasons
            .iter()
            .map(|(reason, count)| format!("{count} {}", escaped(reason)))
            .collect();
        append(
            page,
            format_args!(
                "<tr><td class=\"{}\">{} {}</td><td class=\"number\">{}</td>\
                 <td class=\"number\">{}</td><td class=\"pale\">{}</td></tr>\n",
                if row.checked == 0 { "missed" } else { "" },
                escaped(&row.id),
                escaped(&row.name),
                row.checked,
                row.excused,
                reasons.join("<br>")
            ),
        );
    }
    page.push_str("</table>\n");
}

/// A failure, with the commands that repeat and shrink its run.
fn failure_section(page: &mut String, failure: &Failure, mutant_option: &str) {
    append(
        page,
        format_args!(
            "<section class=\"failed\"><h2>{}</h2>\n<p>{}; {} events in its shortest \
             run. Seeds: {}.</p>\n<p class=\"pale\">{}</p>\n<pre>{}</pre>\n<pre>{}\n{}</pre>\
             </section>\n",
            escaped(&failure.rule),
            if failure.times == 1 {
                "Once".to_owned()
            } else {
                format!("{} times", failure.times)
            },
            failure.events,
            escaped(&failure.seeds()),
            escaped(&failure.signature),
            escaped(&failure::details(&failure.story)),
            escaped(&(failure.command() + mutant_option)),
            escaped(&(failure.shrink_command() + mutant_option))
        ),
    );
}

/// Charts the runs per second over the elapsed time. The plot is 900 by 100 units, at (70, 20).
fn throughput_chart(page: &mut String, statistics: &Statistics) {
    let (seconds, interval) = (
        statistics.elapsed.as_secs_f64().max(1.0),
        PACE_SECONDS as f64,
    );
    let step = |(at, runs): (usize, &u64)| {
        let from = at as f64 * interval;
        let to = (from + interval).min(seconds);
        // The last interval is shorter. One of almost no length would make a spike.
        (from, to, *runs as f64 / (to - from).max(1.0))
    };
    let steps = Vec::from_iter(statistics.pace.iter().enumerate().map(step));
    let top = steps.iter().map(|it| it.2).fold(1.0, f64::max);
    let mut points = String::new();
    for (from, to, rate) in steps {
        for time in [from, to] {
            let (x, y) = (70.0 + 900.0 * time / seconds, 120.0 - 100.0 * rate / top);
            write!(points, "{x:.1},{y:.1} ").expect("writing to a string cannot fail");
        }
    }
    let runs = statistics.totals.runs;
    append(
        page,
        format_args!(
            "<h2>Runs per second</h2>\n<p>{:.1} on average. From here on, the figures cover the {runs} runs in \
             the {seconds:.0} s since the search was last started or resumed.</p>\n\
             <svg viewBox=\"0 0 980 145\" role=\"img\" \
             aria-label=\"runs per second over {seconds:.0} seconds, {top:.1} at most\">\
             <path d=\"M65 20H70V125M65 120H970V125\"/>\
             <text x=\"60\" y=\"24\" text-anchor=\"end\">{top:.1}/s</text>\
             <text x=\"60\" y=\"124\" text-anchor=\"end\">0/s</text>\
             <text x=\"70\" y=\"140\" text-anchor=\"middle\">0 s</text>\
             <text x=\"970\" y=\"140\" text-anchor=\"end\">{seconds:.0} s elapsed</text>\
             <polyline points=\"{points}\"/></svg>\n",
            runs as f64 / seconds,
        ),
    );
}

fn recovery(page: &mut String, statistics: &Statistics) {
    page.push_str("<h2>Recovery, in ticks after the last fault</h2>\n<table>\n");
    for (stage, found) in statistics.totals.recoveries.distributions() {
        append(
            page,
            format_args!("<tr><td>{stage}</td><td>{found}</td></tr>\n"),
        );
    }
    page.push_str("</table>\n");
}

fn counters(page: &mut String, statistics: &Statistics) {
    let mut sums = statistics.counters.clone();
    let mut faults = String::new();
    for name in FaultKind::names() {
        counter_row(&mut faults, name, sums.remove(name).unwrap_or_default());
    }
    let mut others = String::new();
    for (name, counter) in sums {
        counter_row(&mut others, name, counter);
    }
    let head = "<tr><th></th><th class=\"number\">times</th><th class=\"number\">runs</th></tr>";
    for (title, lines) in [("Faults", faults), ("Other events", others)] {
        append(
            page,
            format_args!(
                "<h2>{title}</h2>\n<div class=\"columns\"><table>{head}\n{lines}</table></div>\n"
            ),
        );
    }
}

fn counter_row(lines: &mut String, name: &str, counter: Counter) {
    let class = if counter.times == 0 { "missed" } else { "" };
    append(
        lines,
        format_args!(
            "<tr><td class=\"{class}\">{}</td><td class=\"number\">{}</td>\
             <td class=\"number\">{}</td></tr>\n",
            escaped(name),
            counter.times,
            counter.runs
        ),
    );
}

fn append(page: &mut String, html: core::fmt::Arguments<'_>) {
    page.write_fmt(html)
        .expect("writing to a string cannot fail");
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fleet::findings::{Findings, Search};
    use crate::fleet::probes::Reached;
    use crate::fleet::summary::Source;
    use sim::{Options, Report};
    use std::time::Duration;

    #[test]
    fn the_chart_has_axes_and_scales_its_last_interval() {
        let statistics = Statistics {
            pace: vec![60, 15],
            elapsed: Duration::from_secs(9),
            ..Statistics::default()
        };
        let mut page = String::new();
        throughput_chart(&mut page, &statistics);
        assert!(
            page.contains("\"70.0,20.0 670.0,20.0 670.0,70.0 970.0,70.0 \""),
            "{page}"
        );
        assert!(
            page.contains(">10.0/s<") && page.contains(">9 s elapsed<"),
            "{page}"
        );
    }

    #[test]
    fn the_page_is_self_contained_and_shows_the_commit_and_the_commands() {
        let mut findings = Findings::new(7, Search::default(), "abc, changed".to_owned());
        let report = Report::of_harness(&Options::seed(7), "<b>&");
        findings.add(&report, &Reached::new(), 1.0);
        let page = page(&Summary {
            findings: &findings,
            source: Source::Search(&Statistics::default(), &[]),
        });
        assert!(page.contains("Commit: abc, changed"));
        assert!(page.contains("cargo xtask simulate --seed 7 --profile swarm"));
        assert!(page.contains("cargo xtask simulate shrink --seed 7"));
        assert!(page.contains("&lt;b&gt;&amp;") && !page.contains("<b>"));
        assert!(!page.contains("://") && !page.contains("<script"));
    }
}
