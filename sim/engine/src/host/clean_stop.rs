//! Stops a server as the shipped shells do when their process is asked to end.

use super::disk_lanes::LOG_LANE;
use super::{Context, Host, Step};
use replica::io::Input;
use sim_oracles::violation::Violation;
use sim_script::fault::{Crash, CrashKind};
use sim_script::names::server_name;

/// Whether a crash that is planned for an output is a clean stop after that batch.
pub(super) fn is_clean(crash: Crash, cx: &Context<'_>) -> bool {
    cx.settings.stops_cleanly && crash.kind == CrashKind::Process
}

impl Host {
    pub(super) fn take_clean_stop(&mut self, cx: &Context<'_>) -> Option<Crash> {
        let is_due = |(left, crash): &mut (u64, Crash)| *left == 0 && is_clean(*crash, cx);
        Some(self.crash_at_output.take_if(is_due)?.1)
    }

    /// The log's lane runs to its end at once, unless its disk fails or hangs.
    pub(super) fn stop_cleanly(
        &mut self,
        crash: Crash,
        cx: &mut Context<'_>,
    ) -> Result<Step, Violation> {
        // After a mistake with volumes, the simulated disk may not be the one that the process has open.
        if !self.is_active() || self.mistake.is_some() {
            return Ok(Step::Crashes(crash));
        }
        cx.notes.add(
            cx.queue.now(),
            server_name(self.index),
            "stops cleanly".to_owned(),
        );
        cx.oracles.service.dismisses_clients(self.index);
        let mut step = self.handle(Input::ShutDown, cx)?;
        while step == Step::Alive {
            step = match &self.lanes[LOG_LANE].running {
                Some(op) if op.failure.is_none() && !op.is_delayed => {
                    self.on_disk_done(LOG_LANE, cx)?
                }
                _ => Step::Crashes(crash),
            };
        }
        Ok(step)
    }
}
