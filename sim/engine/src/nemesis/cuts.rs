//! Draws faults that separate two frames of one step: the receiver gets the first, and never the
//! second. A rare pair of frames is separated about as often as a common one.

use super::Nemesis;
use super::draw::Draw;
use crate::event::Event;
use crate::handle::Handle;
use crate::net::{Boundary, Pair};
use sim_environment::{Micros, Port, Side};
use sim_script::fault::Fault;
use sim_script::names::ConnName;
use std::collections::BTreeMap;
use zk_types::probe;

/// For clients' and for peers' connections. More would leave too little time to get anywhere.
const CUTS_MAX: [u32; 2] = [10, 5];

#[derive(Clone, Debug, Default)]
pub(super) struct Cuts {
    /// How often each pair has had its chance, and when it gets the next.
    chances: BTreeMap<Pair, (u32, Micros)>,
    counts: [u32; 2],
}

impl Nemesis {
    /// A pair of frames has at most one chance in a tick, and each is smaller than the one before.
    /// So a rare pair is separated about as often as a common one.
    pub(crate) fn cut_between_frames(&mut self, boundary: Boundary, cx: &mut Handle<'_>) {
        let (now, settings) = (cx.env.queue.now(), &cx.env.settings);
        let Pair { port, sender, .. } = boundary.pair;
        let class = usize::from(port != Port::Client);
        if self.awaits_service || self.cuts.counts[class] == CUTS_MAX[class] {
            return;
        }
        let (chances, next) = self.cuts.chances.entry(boundary.pair).or_default();
        if now < *next {
            return;
        }
        (*chances, *next) = (*chances + 1, now + settings.tick);
        let per_million = settings.frame_cuts_percent.saturating_mul(10_000) / *chances;
        // Peers have several times as many pairs.
        if !self.aiming_rng.chance(per_million >> class) {
            return;
        }
        let in_flight = cx.env.net.bytes_in_flight(boundary.conn, sender);
        let (Some(conn), Some(bytes @ 1..)) = (
            cx.env.net.name(boundary.conn),
            in_flight.checked_sub(boundary.bytes_after),
        ) else {
            return;
        };
        match port {
            Port::Client => probe!("cut-between-client-frames"),
            Port::Election | Port::Quorum => probe!("cut-between-peer-frames"),
        }
        self.cuts.counts[class] += 1;
        let draw = &mut Draw::new(&mut self.aiming_rng, cx);
        let cut = cut(conn, sender, bytes, draw);
        let follow_ups = std::mem::take(&mut draw.follow_ups);
        for (delay, fault) in [(1, cut)].into_iter().chain(follow_ups) {
            cx.env.queue.after(delay, Event::FollowUp(Box::new(fault)));
        }
    }
}

fn cut(conn: ConnName, side: Side, bytes: usize, draw: &mut Draw<'_>) -> Fault {
    if draw.rng.percent(50) {
        return Fault::ResetAfter { conn, side, bytes };
    }
    // The receiver has time to act on what it got, and its answers still arrive.
    let (tick, latency) = (draw.settings.tick, draw.settings.net.latency_max);
    let round_trip = 2 * latency + draw.settings.disk.sync.1;
    let sender = [conn.from, conn.to][side.index()].server();
    let end = match sender.filter(|_| draw.rng.percent(30)) {
        // Then no later connection brings the rest either.
        Some(server) => Fault::Crash {
            server,
            crash: (draw.any_crash()).back_after(draw.log_uniform(tick / 10, tick * 2)),
        },
        None => Fault::Reset { conn },
    };
    draw.later(latency..2 * round_trip, end);
    Fault::BlackholeAfter { conn, side, bytes }
}
