//! Makes the leader's timers meet pending writes. A timer decides by the applied tree, so its
//! transaction may follow writes that it has not seen, and precede writes that must see it.

use super::draw::Draw;
use super::{Nemesis, aimed};
use crate::event::{Aim, Event};
use crate::handle::Handle;
use crate::host::Timer;
use crate::workload::client::SimClient;
use sim_environment::Micros;
use sim_model::model::split;
use sim_script::fault::Fault;
use zk_types::probe;

/// Long runs have many timers, and other things to do.
const MEETINGS_MAX: u32 = 8;

#[derive(Clone, Debug, Default)]
pub(super) struct Meetings {
    count: u32,
    /// The timers up to this time have had their chance.
    considered: Micros,
    has_silenced_a_client: bool,
}

impl Nemesis {
    /// Looks at the leader's timers twice a tick, and just before each.
    pub(crate) fn follow_timers(&mut self, clients: &[SimClient], cx: &mut Handle<'_>) {
        if self.meetings.count == MEETINGS_MAX {
            return;
        }
        let now = cx.env.queue.now();
        let draw = &mut Draw::new(&mut self.timer_rng, cx);
        let mut pause = draw.settings.tick / 2;
        let lead = draw.commit_time().min(pause);
        if let Some(leader) = draw.ensemble.leader() {
            let mut timers = draw.ensemble.hosts[leader].timers();
            // The znodes of other kinds of client are theirs alone.
            let is_ordinary = |session| clients.iter().any(|it| it.session() == session);
            timers.retain(|it| it.due > self.meetings.considered.max(now));
            timers.retain(|it| it.session.is_none_or(is_ordinary));
            let next = timers.iter().map(|it| it.due - now).min();
            if next.is_some_and(|delay| delay <= lead) {
                timers.retain(|it| it.due <= now + lead);
                self.meetings.considered = now + lead;
                self.meetings.count += u32::from(meet(&timers, leader, now, clients, draw));
                pause = lead;
            } else {
                pause = next.map_or(pause, |delay| pause.min(delay - lead));
                self.meetings.give_timers_work(draw);
            }
        }
        let follow_ups = draw.take_events();
        for (delay, event) in follow_ups.chain([(pause, Event::FollowTimers)]) {
            cx.env.queue.after(delay, event);
        }
    }
}

impl Meetings {
    fn give_timers_work(&mut self, draw: &mut Draw<'_>) {
        if !draw.rng.percent(30) {
            return;
        }
        let client = draw.rng.index(draw.settings.clients);
        let path = format!("/due{}", draw.rng.below(3));
        if self.has_silenced_a_client || !draw.rng.percent(25) {
            return draw.send(0..1, client, Aim::Doom, &path);
        }
        self.has_silenced_a_client = true;
        draw.send(0..1, client, Aim::Own, &path);
        let (commit, settings) = (draw.commit_time(), draw.settings);
        let duration = settings.session_timeout.1 + 3 * settings.tick;
        draw.later(2..commit * 3, Fault::PauseClient { client, duration });
    }
}

/// Returns false if the timers have nothing to delete.
fn meet(
    timers: &[Timer],
    leader: usize,
    now: Micros,
    clients: &[SimClient],
    draw: &mut Draw<'_>,
) -> bool {
    let commit = draw.commit_time();
    let mut has_met = false;
    for timer in timers {
        let (paths, delay) = (
            draw.ensemble.hosts[leader].znodes_of(*timer),
            timer.due - now,
        );
        if paths.is_empty() {
            continue;
        }
        if !std::mem::replace(&mut has_met, true) {
            hold_commits(delay, leader, draw);
        }
        let mut owners = clients.iter();
        if let Some(owner) = owners.find(|it| Some(it.session()) == timer.session) {
            probe!("requests-meet-an-expiry");
            // A shorter pause ends the owner's long one, at the last moment or too late.
            let (client, duration) = (owner.index, draw.uniform(1, delay + 2 * commit));
            draw.later(0..1, Fault::PauseClient { client, duration });
        } else {
            probe!("requests-meet-a-scan");
        }
        for _ in 0..draw.rng.range(2, 4) {
            let path = &paths[draw.rng.index(paths.len())];
            let parent = split(path).map(|(parent, _)| parent);
            let parent = parent.filter(|it| *it != "/" && !it.starts_with("/zookeeper"));
            let path = parent.filter(|_| draw.rng.percent(30)).unwrap_or(path);
            let client = draw.rng.index(clients.len());
            let latest = draw.rng.pick(&[delay / 2, delay, delay + commit]);
            draw.send(2..latest + 2, client, Aim::Change, path);
        }
    }
    has_met
}

/// Sometimes the leader loses its role before the timer's transaction commits.
fn hold_commits(delay: Micros, leader: usize, draw: &mut Draw<'_>) {
    let duration = delay + draw.uniform::<Micros>(1, draw.commit_time() * 2);
    if draw.rng.percent(80) {
        for server in 0..draw.settings.servers {
            draw.later(0..1, Fault::StallDisk { server, duration });
        }
    }
    if draw.rng.percent(6) {
        for fault in aimed::faults(leader, draw) {
            draw.later(delay..duration, fault);
        }
    }
}
