//! Draws crashes within a recovery, from the operations that this very recovery will perform.

use super::Nemesis;
use super::draw::Draw;
use crate::event::Event;
use crate::handle::Handle;
use sim_script::fault::{Fault, FaultKind};

impl Nemesis {
    /// Interrupts the next recovery of each server that is down.
    pub(crate) fn interrupt_recoveries(&mut self, cx: &mut Handle<'_>) {
        for server in 0..cx.ensemble.hosts.len() {
            self.interrupt_recovery(server, cx);
        }
    }

    /// A crash amid a server's own work, or with damage to its files, leaves the most to repair. So
    /// a run that interrupts recoveries also does so after some of its other crashes.
    pub(crate) fn on_crash(&mut self, server: usize, cx: &mut Handle<'_>) {
        if cx.env.settings.has_fault(FaultKind::CrashInRecovery) && self.aiming_rng.percent(40) {
            self.interrupt_recovery(server, cx);
        }
    }

    fn interrupt_recovery(&mut self, server: usize, cx: &mut Handle<'_>) {
        if cx.ensemble.is_running(server) {
            return;
        }
        let points = cx.ensemble.hosts[server].recovery_crash_points(&cx.env.settings);
        let draw = &mut Draw::new(&mut self.aiming_rng, cx);
        let Some(operations) = draw.any(&points) else {
            return;
        };
        let downtime = draw.log_uniform(1_000, draw.settings.tick * 2);
        let fault = Fault::CrashInRecovery {
            server,
            operations,
            crash: draw.any_crash().back_after(downtime),
        };
        cx.env.queue.after(1, Event::FollowUp(Box::new(fault)));
    }
}
