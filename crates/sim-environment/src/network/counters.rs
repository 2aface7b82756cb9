//! Counts network faults, so that tests can check that they occur.

use super::LatencyModel;
use std::collections::BTreeMap;

#[derive(Clone, Debug, Default)]
pub(super) struct Counters {
    pub(super) by_model: [u64; LatencyModel::ALL.len()],
    pub(super) late: u64,
    pub(super) rechunked: u64,
    pub(super) single_bytes: u64,
    pub(super) coalesced: u64,
    pub(super) after_close: u64,
    pub(super) held_by_reader: u64,
    pub(super) capped: u64,
    pub(super) backlog_full: u64,
    pub(super) swallowed: u64,
    pub(super) refused: u64,
    pub(super) ignored: u64,
    pub(super) unresolved: u64,
    pub(super) misresolved: u64,
}

impl Counters {
    /// The faults that occurred, by name. A latency model that was used counts once.
    pub(super) fn named(&self) -> BTreeMap<&'static str, u64> {
        let models = LatencyModel::ALL.iter().zip(self.by_model);
        let others = [
            ("late bytes", self.late),
            ("re-chunked", self.rechunked),
            ("single bytes", self.single_bytes),
            ("coalesced", self.coalesced),
            ("bytes of a closed end", self.after_close),
            ("bytes held by their reader", self.held_by_reader),
            ("bytes behind a bandwidth cap", self.capped),
            ("accept backlog full", self.backlog_full),
            ("bytes swallowed", self.swallowed),
            ("dials refused", self.refused),
            ("dials ignored", self.ignored),
            ("names not resolved", self.unresolved),
            ("names that led elsewhere", self.misresolved),
        ];
        models
            .map(|(model, count)| (model.name(), count.min(1)))
            .chain(others)
            .filter(|(_, count)| *count > 0)
            .collect()
    }
}
