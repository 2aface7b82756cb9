//! Draws a fault for a server at which something short-lived has just begun.

use super::Nemesis;
use super::draw::Draw;
use crate::event::Event;
use crate::handle::Handle;
use sim_environment::Port;
use sim_script::fault::{Fault, InProgress, Partition};
use sim_script::names::Machine;

/// More would leave the ensemble too little time to get anywhere.
const FAULTS_MAX: u32 = 4;

impl Nemesis {
    pub(crate) fn aim(&mut self, server: usize, state: InProgress, cx: &mut Handle<'_>) {
        // A run has one bootstrap and few promotions, but often many snapshots and long
        // transactions.
        let percent = match state {
            InProgress::Snapshot | InProgress::SlicedTransaction => 10,
            InProgress::Bootstrap
            | InProgress::SnapshotTransfer
            | InProgress::Restore
            | InProgress::Promotion => 40,
        };
        if self.aimed_faults == FAULTS_MAX
            || !cx.env.settings.targets.contains(&state)
            || !self.aiming_rng.percent(percent)
        {
            return;
        }
        self.aimed_faults += 1;
        let draw = &mut Draw::new(&mut self.aiming_rng, cx);
        let faults = faults(server, draw);
        let delay = match state {
            InProgress::SlicedTransaction => 1,
            _ => draw.log_uniform(1, draw.settings.disk.sync.1),
        };
        for fault in faults {
            cx.env.queue.after(delay, Event::FollowUp(Box::new(fault)));
        }
    }
}

pub(super) fn faults(server: usize, draw: &mut Draw<'_>) -> Vec<Fault> {
    let duration = draw.duration();
    let fault = match draw.rng.below(8) {
        0 => Fault::Crash {
            server,
            crash: draw.any_crash(),
        },
        1 | 2 => Fault::CrashAtOutput {
            server,
            outputs: draw.log_uniform(1, 30),
            crash: draw.any_crash(),
        },
        3 => Fault::Partition {
            partition: Partition::Isolate(server),
            duration,
        },
        4 => Fault::StallDisk { server, duration },
        5 => Fault::Crash {
            server: draw.ensemble.leader().unwrap_or(server),
            crash: draw.any_crash(),
        },
        choice => {
            // It loses its clients, or its role, and goes on with what it was doing.
            let port = if choice == 6 {
                Port::Client
            } else {
                Port::Quorum
            };
            let mut conns = draw.open_conns(|_| true);
            conns.retain(|it| {
                it.port == port && [it.from, it.to].contains(&Machine::Server(server))
            });
            return Vec::from_iter(conns.into_iter().map(|conn| Fault::Reset { conn }));
        }
    };
    vec![fault]
}
