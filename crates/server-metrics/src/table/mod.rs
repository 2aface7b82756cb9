//! The table of metrics, which `mntr` and the other exporters print. Each row has a name, a unit, a
//! description and a value.
//!
//! Source: `operations.md` §8, for names and kinds.

mod counters;
mod ensemble;
mod gauges;
mod memory;
mod pipeline;
mod process;
mod timings;

pub use process::ProcessCounts;
pub(crate) use timings::durations;

use crate::Report;
use crate::metric::Metric;
use crate::server::Server;
use alloc::vec::Vec;

/// All metrics, in the order of `mntr`.
///
/// Many monitoring scripts read only the first 2,048 bytes. As in Apache, the ensemble's metrics
/// are within them.
pub(crate) fn metrics(report: &Report, server: &Server<'_>) -> Vec<Metric> {
    let mut rows = brief_metrics(report, server);
    rows.extend(ensemble::availability(&report.availability));
    rows.extend(memory::memory(server));
    rows.extend(gauges::quotas(server));
    rows.extend(counters::counters(report, server));
    rows.extend(timings::summaries(report, server));
    rows.extend(pipeline::stages(report, server));
    rows.retain(|row| server.may_list_root || !row.names_znodes());
    rows
}

pub(crate) fn brief_metrics(report: &Report, server: &Server<'_>) -> Vec<Metric> {
    let mut rows = Vec::from(gauges::identity(server));
    if !server.is_standalone() {
        rows.push(ensemble::peer_state(server));
    }
    rows.extend(gauges::traffic(report, server));
    rows.extend(gauges::contents(server));
    if !server.is_standalone() {
        rows.extend(ensemble::gauges(report, server));
    }
    rows
}
