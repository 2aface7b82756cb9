//! Formats the response to `mntr`, with one `zk_<name>\t<value>` line for each number.

use crate::java::decimal;
use crate::metric::{Distribution, Metric, MetricValue};
use alloc::format;
use alloc::string::String;
use core::fmt::{Display, Write};

pub(super) fn all(metrics: &[Metric]) -> String {
    let mut lines = Lines(String::new());
    for metric in metrics {
        let name = metric.name;
        match &metric.value {
            MetricValue::Text(text) => lines.put("", name, text),
            MetricValue::Gauge(number) => lines.put("", name, number),
            MetricValue::Decimal(number, digits) => lines.put("", name, decimal(*number, *digits)),
            MetricValue::Counter(count) => lines.put("", name, count),
            MetricValue::Distribution(summary) => lines.distribution(name, summary),
            MetricValue::DistributionByKey(all) => {
                for (key, summary) in all {
                    lines.distribution(&format!("{key}_{name}"), summary);
                }
            }
            // Apache's `mntr` has no histograms, and monitoring tools depend on its format.
            MetricValue::Durations(_) => {}
            MetricValue::GaugeByNode(numbers) => lines.by_node(name, numbers),
            MetricValue::CounterByNode(counts) => lines.by_node(name, counts),
        }
    }
    lines.0
}

struct Lines(String);

impl Lines {
    fn put(&mut self, prefix: &str, name: &str, value: impl Display) {
        let _ = writeln!(self.0, "zk_{prefix}{name}\t{value}");
    }

    fn by_node<N: Display>(&mut self, name: &str, numbers: &[(String, N)]) {
        for (node, number) in numbers {
            let _ = writeln!(self.0, "zk_{node}_{name}\t{number}");
        }
    }

    fn distribution(&mut self, name: &str, summary: &Distribution) {
        let mean = summary
            .sum
            .saturating_mul(10_000)
            .checked_div(summary.count);
        self.put("avg_", name, decimal(mean.unwrap_or(0), 4));
        self.put("min_", name, summary.min);
        self.put("max_", name, summary.max);
        self.put("cnt_", name, summary.count);
        self.put("sum_", name, summary.sum);
        for (permille, value) in &summary.permilles {
            let percentile = if permille % 10 == 0 {
                permille / 10
            } else {
                *permille
            };
            self.put(&format!("p{percentile}_"), name, value);
        }
    }
}
