//! Takes clients away from their servers at the moments that leave them the most to catch up on.

use super::Nemesis;
use super::draw::Draw;
use crate::event::{Aim, Event};
use crate::handle::Handle;
use crate::workload::client::SimClient;
use sim_environment::{Micros, Side};
use sim_script::fault::{CrashKind, Fault};
use zk_types::probe;

impl Nemesis {
    /// Begins an absence if a client is served, and schedules the next.
    pub(crate) fn begin_absence(&mut self, clients: &[SimClient], cx: &mut Handle<'_>) {
        let draw = &mut Draw::new(&mut self.absence_rng, cx);
        let (client, settings) = (&clients[draw.rng.index(clients.len())], draw.settings);
        let pause = if client.is_established() && client.can_submit() {
            absence(client, draw) + draw.uniform::<Micros>(1, settings.faults_end / 3 + 1)
        } else {
            settings.tick / 2
        };
        let follow_ups = draw.take_events();
        for (delay, event) in follow_ups.chain([(pause, Event::BeginAbsence)]) {
            cx.env.queue.after(delay, event);
        }
    }

    /// Sometimes loses the request that a recipe has just sent, or its reply. A recipe has a way
    /// back from each of its steps, which other faults seldom hit.
    pub(crate) fn interrupt_request(&mut self, client: &SimClient, cx: &mut Handle<'_>) {
        let rng = &mut self.absence_rng;
        if rng.percent(cx.env.settings.interrupted_percent)
            && client.is_established()
            && let Some(conn) = client.conn().and_then(|it| cx.env.net.name(it))
        {
            let side = rng.pick(&[Side::Dialler, Side::Accepter, Side::Accepter]);
            let fault = match side {
                Side::Dialler => Fault::Reset { conn },
                Side::Accepter => Fault::ResetAfter {
                    conn,
                    side,
                    bytes: 1,
                },
            };
            cx.env.queue.after(1, Event::FollowUp(Box::new(fault)));
        }
    }
}

/// A client sets every kind of watch on a znode and its child, and leaves while the others change
/// both. Returns when it is back.
fn absence(client: &SimClient, draw: &mut Draw<'_>) -> Micros {
    probe!("watcher-leaves");
    let (commit, index) = (draw.commit_time(), client.index);
    let leaves = draw.uniform::<Micros>(commit * 2, commit * 4);
    let longest = (draw.settings.session_timeout.0 / 2).max(commit * 4);
    let duration = draw.log_uniform::<Micros>(commit * 4, longest);
    let (half_way, returns) = (leaves + duration / 2, leaves + duration);
    let (first, last) = (index, index);
    let fault = Fault::Disconnect {
        first,
        last,
        duration,
    };
    draw.later(leaves..leaves, fault);
    if draw.rng.percent(15) {
        forget_history(half_way, returns, draw);
    }
    if let Some(recipe) = &client.recipe {
        // The other clients' recipes make the changes.
        let path = draw.rng.pick(recipe.kind().paths());
        draw.send(0..commit, index, Aim::Watch, path);
        return returns;
    }
    let path = draw.rng.pick(&["/away0", "/away1", "/k0"]);
    let others = draw.settings.clients.max(2) - 1;
    let other = |draw: &mut Draw<'_>| (index + 1 + draw.rng.index(others)) % draw.settings.clients;
    let aim = draw
        .rng
        .pick(&[Aim::Fill, Aim::Fill, Aim::Own, Aim::Change]);
    let writer = other(draw);
    draw.send(0..1, writer, aim, path);
    draw.send(commit..commit * 2, index, Aim::Watch, path);
    // The first events may be on their way when the client leaves, and the last when it returns.
    let mut times = vec![leaves - commit..half_way; draw.rng.index(4)];
    times.extend([
        returns - commit..returns + commit,
        returns..returns + commit * 4,
    ]);
    for time in times {
        let aim = draw
            .rng
            .pick(&[Aim::Change, Aim::Change, Aim::Fill, Aim::Churn]);
        let writer = other(draw);
        draw.send(time, writer, aim, path);
    }
    draw.send(returns..returns + commit * 3, index, Aim::Unwatch, path);
    returns
}

/// A server that restarts from a snapshot cannot replay the changes before it.
fn forget_history(half_way: Micros, returns: Micros, draw: &mut Draw<'_>) {
    for server in 0..draw.settings.servers {
        if draw.rng.percent(80) {
            draw.later(half_way..half_way, Fault::RequestSnapshot { server });
            let downtime = draw.log_uniform(1, draw.settings.tick / 4);
            let crash = draw.crash(CrashKind::Process).back_after(downtime);
            let time = half_way.midpoint(returns)..returns;
            draw.later(time, Fault::Crash { server, crash });
        }
    }
}
