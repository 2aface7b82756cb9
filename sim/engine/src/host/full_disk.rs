//! Checks that a server with a full disk stops if, and only if, its log is stuck and other voters
//! can go on without it.

use super::Host;
use super::disk_lanes::LOG_LANE;
use super::text::op_text;
use sim_oracles::rule::Rule;
use sim_oracles::violation::Violation;
use wal::DiskOp;

impl Host {
    /// The server asks to be stopped.
    pub(super) fn check_stop_for_space(&self) -> Result<(), Violation> {
        Rule::FullDiskStop.checked();
        let what = if !self.has_peer_voters() {
            "stops for a full disk, although the ensemble has no second voter"
        } else if self.replica().is_some_and(|it| it.migration().is_some()) {
            Rule::FullDiskStop.excused("because a cutover writes the log's base without ZAB");
            return Ok(());
        } else if !self.has_log_work() {
            "stops for a full disk, although its log has nothing to write"
        } else {
            return Ok(());
        };
        Err(Rule::FullDiskStop.violated_by(self.index, what))
    }

    /// The log still waits for space, and the server does nothing to free any.
    pub(super) fn check_wait_for_space(&self, blocked: &DiskOp) -> Result<(), Violation> {
        Rule::FullDiskStop.checked();
        if !self.has_peer_voters() {
            return Ok(());
        }
        let what = format!(
            "keeps running, although its log is stuck: there is no space to {}",
            op_text(blocked)
        );
        Err(Rule::FullDiskStop.violated_by(self.index, &what))
    }

    fn has_peer_voters(&self) -> bool {
        self.replica()
            .is_some_and(|it| it.members().voters().count() > 1)
    }

    pub(super) fn has_log_work(&self) -> bool {
        let is_completion = |it| matches!(it, &super::Waiting::Disk { .. });
        self.replica().is_some_and(|it| !it.summary().settled)
            || self.lanes[LOG_LANE].running.is_some()
            || self.inbox.iter().any(is_completion)
    }
}
