//! Draws the comparison with peers as an SVG chart of ratios, on a logarithmic scale.

use super::figures::{Metric, Spread};
use super::report::Report;
use std::fmt::{self, Write as _};

/// In pixels: where the ratio 1 is, the width of a factor of ten, and the height of a line.
const ONE: f64 = 500.0;
const DECADE: f64 = 170.0;
const LINE: usize = 19;
const TOP: usize = 52;

struct Bar {
    label: String,
    peer: String,
    ratio: Spread,
}

/// A bar for each peer, in the first headline metric of each benchmark.
pub(super) fn render(report: &Report) -> String {
    let mut bars = Vec::new();
    for row in &report.rows {
        let Some(&metric) = row.headline.first() else {
            continue;
        };
        let mut label = format!("{} ({})", row.name, metric.title());
        for peer in row.products().filter(|product| product.is_peer()) {
            if let Some(ratio) = row.results.advantage(peer, metric) {
                let (label, peer) = (std::mem::take(&mut label), peer.to_string());
                bars.push(Bar { label, peer, ratio });
            }
        }
    }
    let mut svg = String::new();
    draw(&bars, &mut svg).expect("writing to a string cannot fail");
    svg
}

fn x_of(ratio: f64) -> f64 {
    ONE + DECADE * ratio.clamp(0.5, 100.0).log10()
}

fn draw(bars: &[Bar], svg: &mut String) -> fmt::Result {
    let (bottom, height) = (TOP + LINE * bars.len(), TOP + LINE * bars.len() + 10);
    writeln!(
        svg,
        "<svg xmlns='http://www.w3.org/2000/svg' width='980' height='{height}' font-family='sans-serif' font-size='12'>\n\
         <rect width='980' height='{height}' fill='#fff'/>\n\
         <text x='10' y='20' font-size='14'>How many times better Vivarium is: the median of the rounds, and their range</text>"
    )?;
    for tick in [1.0, 3.0, 10.0, 30.0, 100.0] {
        let (x, y) = (x_of(tick), TOP - 10);
        writeln!(
            svg,
            "<path d='M{x:.0} {}V{bottom}' stroke='#ccc'/><text x='{x:.0}' y='{y}' text-anchor='middle'>{tick}x</text>",
            y + 4
        )?;
    }
    for (index, Bar { label, peer, ratio }) in bars.iter().enumerate() {
        let y = TOP + LINE * index + 8;
        let [median, from, to] = [ratio.median, ratio.min, ratio.max].map(x_of);
        let colour = if ratio.median < 1.0 { "#d96" } else { "#6b9" };
        writeln!(
            svg,
            "<text x='10' y='{0}'>{label}</text>\
             <path d='M{ONE} {y}H{median:.0}' stroke='{colour}' stroke-width='13'/>\
             <path d='M{from:.0} {y}H{to:.0}' stroke='#222'/>\
             <text x='{1:.0}' y='{0}'>{2} {peer}</text>",
            y + 4,
            to.max(ONE) + 6.0,
            Metric::Ratio.show(ratio.median)
        )?;
    }
    writeln!(svg, "</svg>")
}
