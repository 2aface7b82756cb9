//! Checks that a server with a full disk stops if, and only if, its log is stuck and other voters
//! can go on without it.

use super::disk_lanes::{LOG_LANE, lane_index};
use super::text::op_text;
use super::{Host, Waiting, catch_panic};
use replica::io::{Input, Output};
use sim_environment::Micros;
use sim_oracles::rule::Rule;
use sim_oracles::violation::Violation;
use std::collections::VecDeque;
use wal::{Directory, DiskOp, Lane};

impl Host {
    /// The server asks to be stopped, because this directory is full.
    pub(super) fn check_stop_for_space(
        &self,
        full: Directory,
        now: Micros,
    ) -> Result<(), Violation> {
        Rule::FullDiskStop.checked();
        let what = if !self.has_peer_voters() {
            "stops for a full disk, although the ensemble has no second voter"
        } else if self.log_lacks_space
            || full == Directory::Data && self.awaits_base()
            || !catch_panic(self.index, || self.log_settles_beside(full, now))?
        {
            return Ok(());
        } else {
            "stops for a full disk, although its log does not wait for space"
        };
        Err(Rule::FullDiskStop.violated_by(self.index, what))
    }

    /// A migrating server's first snapshot is the cutover's, and its log can only begin after that.
    fn awaits_base(&self) -> bool {
        self.replica()
            .is_some_and(|it| it.migration().is_some() && it.newest_snapshot().is_none())
    }

    /// Whether a copy of the server gets its whole log written while the background work in the
    /// full directory stands still. If not, the log waits for that work: for a segment, a snapshot,
    /// an install or files that are being set aside.
    fn log_settles_beside(&self, full: Directory, now: Micros) -> bool {
        let mut replica = self.replica.clone().expect("it asks to be stopped");
        let mut disk = self.disk.clone();
        let mut is_blocked = self.lanes.each_ref().map(|lane| {
            let running = lane.running.as_ref();
            running.is_some_and(|it| it.failure.is_some())
        });
        is_blocked[lane_index(Lane::Background(full))] = true;
        let (mut done, mut tasks) = (VecDeque::new(), VecDeque::new());
        for waiting in &self.inbox {
            if let Waiting::Disk { lane, id, bytes } = waiting
                && !is_blocked[*lane]
            {
                done.push_back((*id, bytes.clone()));
            }
        }
        for (lane, _) in self.lanes.iter().zip(is_blocked).filter(|it| !it.1) {
            if let Some(running) = &lane.running {
                let bytes = disk.finish_task(&running.task, disk.last_write());
                done.extend(running.task.id.map(|id| (id, bytes)));
            }
            tasks.extend(lane.waiting.iter().cloned());
        }
        let (local, wall) = (self.clock.local(now), self.clock.wall(now));
        let mut has_ended_batch = false;
        loop {
            while let Some(output) = replica.poll() {
                if let Output::Disk(task) = output {
                    tasks.push_back(task);
                }
            }
            if replica.summary().settled {
                return true;
            }
            for task in tasks.drain(..) {
                let is_blocked = &mut is_blocked[lane_index(task.lane)];
                *is_blocked = *is_blocked || disk.begin_task(&task).is_err();
                if !*is_blocked {
                    let bytes = disk.finish_task(&task, disk.last_write());
                    done.extend(task.id.map(|id| (id, bytes)));
                }
            }
            let input = match done.pop_front() {
                Some((id, bytes)) => Input::DiskDone { id, bytes },
                None if has_ended_batch => return false,
                None => Input::BatchEnd,
            };
            has_ended_batch = matches!(input, Input::BatchEnd);
            replica.step(local, wall, input);
        }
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
        let is_completion = |it| matches!(it, &Waiting::Disk { .. });
        self.replica().is_some_and(|it| !it.summary().settled)
            || self.lanes[LOG_LANE].running.is_some()
            || self.inbox.iter().any(is_completion)
    }
}
