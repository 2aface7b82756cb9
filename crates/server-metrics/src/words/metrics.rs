//! `mntr`: one line for each number.

use crate::java::decimal;
use crate::metric::{Distribution, Metric, MetricValue};
use alloc::format;
use alloc::string::String;
use core::fmt::{Display, Write};

/// Every metric of the table.
pub(super) fn all(metrics: &[Metric]) -> String {
    let mut lines = Lines(String::new());
    for metric in metrics {
        let name = metric.name;
        match &metric.value {
            MetricValue::Text(text) => lines.put("", name, text),
            MetricValue::Gauge(number) => lines.put("", name, number),
            MetricValue::Decimal(number, digits) => lines.put("", name, decimal(*number, *digits)),
            MetricValue::Counter(count) => lines.put("", name, count),
            MetricValue::Distribution(of) => lines.distribution(name, of),
            MetricValue::DistributionByKey(all) => {
                for (key, of) in all {
                    lines.distribution(&format!("{key}_{name}"), of);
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
    fn put(&mut self, before: &str, name: &str, value: impl Display) {
        let _ = writeln!(self.0, "zk_{before}{name}\t{value}");
    }

    fn by_node<N: Display>(&mut self, name: &str, numbers: &[(String, N)]) {
        for (node, number) in numbers {
            let _ = writeln!(self.0, "zk_{node}_{name}\t{number}");
        }
    }

    fn distribution(&mut self, name: &str, of: &Distribution) {
        let mean = of.sum.saturating_mul(10_000).checked_div(of.count);
        self.put("avg_", name, decimal(mean.unwrap_or(0), 4));
        self.put("min_", name, of.min);
        self.put("max_", name, of.max);
        self.put("cnt_", name, of.count);
        self.put("sum_", name, of.sum);
        for (permille, value) in &of.permilles {
            let share = if permille % 10 == 0 {
                permille / 10
            } else {
                *permille
            };
            self.put(&format!("p{share}_"), name, value);
        }
    }
}
