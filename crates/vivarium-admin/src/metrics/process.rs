//! Process metrics, under the standard names of Prometheus client libraries.

use nix::time::{ClockId, clock_gettime};
use replica::{Metric, MetricValue};
use server_metrics::prometheus::Page;
use std::fs;

/// Adds memory, CPU time and descriptors. Systems without `/proc` show no memory.
pub(super) fn describe(metrics: &[Metric], page: &mut Page<'_>) {
    if let Ok(used) = clock_gettime(ClockId::CLOCK_PROCESS_CPUTIME_ID) {
        let seconds = std::time::Duration::from(used).as_secs_f64();
        let help = "Total CPU time in seconds.";
        page.total("process_cpu_seconds_total", help, seconds);
    }
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    for (line, name, help) in [
        (
            "VmRSS:",
            "process_resident_memory_bytes",
            "Resident memory size in bytes.",
        ),
        (
            "VmSize:",
            "process_virtual_memory_bytes",
            "Virtual memory size in bytes.",
        ),
    ] {
        if let Some(bytes) = kibibytes(&status, line) {
            page.gauge(name, help, bytes * 1024.0);
        }
    }
    for (metric, name, help) in [
        (
            "open_file_descriptor_count",
            "process_open_fds",
            "Open file descriptors.",
        ),
        (
            "max_file_descriptor_count",
            "process_max_fds",
            "Maximum number of open file descriptors.",
        ),
    ] {
        let known = metrics.iter().find(|known| known.name == metric);
        if let Some(MetricValue::Gauge(number)) = known.map(|known| &known.value) {
            let number = u32::try_from(*number).unwrap_or(u32::MAX);
            page.gauge(name, help, number.into());
        }
    }
}

fn kibibytes(status: &str, name: &str) -> Option<f64> {
    let line = status.lines().find_map(|line| line.strip_prefix(name))?;
    line.trim().strip_suffix(" kB")?.parse().ok()
}
