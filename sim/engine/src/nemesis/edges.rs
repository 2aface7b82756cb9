//! Draws faults for the edges of a step of replication, where one server knows more than the others.

use super::draw::Draw;
use super::{Nemesis, aimed};
use crate::event::Event;
use crate::handle::Handle;
use sim_script::fault::{Fault, Partition};

/// More would leave the ensemble too little time to get anywhere.
const FAULTS_MAX: u32 = 6;

/// What a server has just done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Edge {
    /// It has a record on disk that it does not know to be committed.
    Logged,
    /// It leads, and has committed a record. No other server knows that yet.
    Committed,
    /// The same two, for a change of members.
    ChangeLogged,
    ChangeCommitted,
    /// It leads a new epoch, of which the former leader may know nothing.
    Established,
    Truncated,
    /// It has replaced its log with a snapshot.
    Installed,
}

impl Nemesis {
    pub(crate) fn strike_edge(&mut self, server: usize, edge: Edge, cx: &mut Handle<'_>) {
        let percent = match edge {
            Edge::Logged | Edge::Committed => 1,
            Edge::ChangeLogged | Edge::Established => 10,
            Edge::ChangeCommitted | Edge::Truncated | Edge::Installed => 70,
        };
        let strikes = self.edge_faults < FAULTS_MAX && self.aiming_rng.percent(percent);
        if strikes || !matches!(edge, Edge::Logged | Edge::Committed) {
            cx.env.queue.after(1, Event::SendWitnesses);
        }
        if !strikes {
            return;
        }
        self.edge_faults += 1;
        let draw = &mut Draw::new(&mut self.aiming_rng, cx);
        let at_once = faults(server, draw).into_iter().map(|fault| (1, fault));
        for (delay, fault) in at_once.chain(std::mem::take(&mut draw.follow_ups)) {
            cx.env.queue.after(delay, Event::FollowUp(Box::new(fault)));
        }
    }
}

/// Most of these keep the other servers from learning what this one knows.
fn faults(server: usize, draw: &mut Draw<'_>) -> Vec<Fault> {
    let (tick, sync) = (draw.settings.tick, draw.settings.disk.sync.1);
    let brief_outage = |server, draw: &mut Draw<'_>| Fault::Crash {
        server,
        crash: draw
            .any_crash()
            .back_after(draw.log_uniform(tick / 10, tick * 3)),
    };
    let faults = match draw.rng.below(6) {
        0 => return aimed::faults(server, draw),
        1 => return vec![brief_outage(server, draw)],
        2 | 3 => vec![Fault::Partition {
            partition: Partition::Isolate(server),
            duration: draw.beyond_leader_timeout(),
        }],
        _ => {
            let others = (0..draw.settings.servers).filter(|it| *it != server);
            others.map(|other| brief_outage(other, draw)).collect()
        }
    };
    if draw.rng.percent(60) {
        // It then knows only what has reached its files.
        let restart = brief_outage(server, draw);
        draw.later(0..sync * 6 + tick / 20, restart);
    }
    faults
}
