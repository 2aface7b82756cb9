//! Makes several terms in a row fail just after a minority has stored something. Histories then
//! diverge by whole epochs, and in more than one place.

use super::Nemesis;
use super::draw::Draw;
use crate::event::Event;
use crate::handle::Handle;
use sim_environment::{Micros, Port};
use sim_script::fault::{Fault, Partition};
use zab_core::{Role, Summary};
use zk_types::{Epoch, probe};

/// The terms that are still to fail.
#[derive(Clone, Debug)]
pub(super) struct FailingTerms {
    left: u64,
    /// The epoch that failed last.
    failed: Epoch,
    /// When the next term fails.
    moment: Moment,
    /// Whether the next election goes to the server with the oldest log.
    elects_stale: bool,
}

#[derive(Clone, Copy, Debug)]
enum Moment {
    EpochChosen,
    MarkerAtLeader,
    MarkerAtFollower,
    Proposal,
}

impl Moment {
    /// The epoch that is at this moment at a server, if any.
    fn epoch_at(self, server: &Summary) -> Option<Epoch> {
        let logged = server.last.epoch();
        match (self, server.role) {
            (Moment::EpochChosen, Role::LeadingPrepare { epoch }) => epoch,
            (Moment::MarkerAtLeader, Role::LeadingPrepare { epoch }) => {
                epoch.filter(|it| *it == logged)
            }
            (Moment::MarkerAtFollower, Role::FollowingPrepare { .. }) => {
                Some(server.accepted).filter(|it| *it == logged)
            }
            (_, Role::Leading { epoch }) => (server.last > server.committed).then_some(epoch),
            _ => None,
        }
    }
}

impl FailingTerms {
    fn after(failed: Epoch, left: u64, draw: &mut Draw<'_>) -> Option<FailingTerms> {
        let moment = match draw.rng.below(10) {
            0 => Moment::EpochChosen,
            1..7 => Moment::MarkerAtLeader,
            7 => Moment::MarkerAtFollower,
            _ => Moment::Proposal,
        };
        (left > 0).then_some(FailingTerms {
            left,
            failed,
            moment,
            elects_stale: draw.rng.percent(20),
        })
    }
}

/// Ends the current term, and plans the end of the next ones.
pub(super) fn begin(plan: &mut Option<FailingTerms>, draw: &mut Draw<'_>) -> Option<Vec<Fault>> {
    let leader = draw.ensemble.leader()?;
    let epoch = draw.ensemble.hosts[leader].replica()?.summary().accepted;
    *plan = FailingTerms::after(epoch, draw.log_uniform(2, 9), draw);
    Some(cut_off(leader, draw))
}

/// Separates a minority with this server from the others, for about as long as they need for one or
/// two elections. Its return then meets the failure of a later term.
fn cut_off(server: usize, draw: &mut Draw<'_>) -> Vec<Fault> {
    let settings = draw.settings;
    let mut minority = vec![server];
    for _ in 1..draw
        .rng
        .range(1, (settings.voters() as u64).saturating_sub(1).max(2) / 2)
    {
        minority.push(draw.other_server(server));
    }
    let is_inside = |server: Option<usize>| server.is_some_and(|it| minority.contains(&it));
    let others = (0..settings.servers).filter(|it| !is_inside(Some(*it)));
    let pairs = others.flat_map(|other| minority.iter().map(move |it| (*it, other)));
    let partition = Partition::Pairs(pairs.collect());

    // Without a reset, the leader goes on logging requests until a timeout.
    let mut links = draw.open_conns(|conn| conn.port == Port::Quorum);
    links.retain(|it| is_inside(it.from.server()) != is_inside(it.to.server()));
    let steps = 8 * (settings.disk.sync.1 + settings.net.latency_max);
    let election = settings.tick.min(200_000) + steps;
    let mut duration: Micros = draw.log_uniform(election, election * 4);
    if draw.rng.percent(15) {
        links.clear();
        duration += draw.beyond_leader_timeout();
    }
    if draw.rng.percent(15) {
        draw.later(0..duration, Fault::RequestSnapshot { server });
    }
    if draw.rng.percent(30) {
        let crash = draw.any_crash().back_after(duration);
        draw.later(0..steps, Fault::Crash { server, crash });
    }
    let resets = links.into_iter().map(|conn| Fault::Reset { conn });
    let partition = Fault::Partition {
        partition,
        duration,
    };
    [partition].into_iter().chain(resets).collect()
}

/// Makes the looking servers elect the one with the oldest log, once there is a choice.
fn elect_stale(draw: &Draw<'_>) -> Vec<Fault> {
    let ensemble = &*draw.ensemble;
    let looking = Vec::from_iter((0..ensemble.hosts.len()).filter(|it| ensemble.is_looking(*it)));
    let last = |server: &usize| Some(ensemble.hosts[*server].replica()?.summary().last);
    let stalest = looking.iter().copied().min_by_key(last);
    let is_stale = |server: &usize| looking.iter().any(|other| last(other) > last(server));
    let Some(leader) = stalest.filter(is_stale) else {
        return Vec::new();
    };
    let suggest = |server| Fault::Suggest { server, leader };
    looking.into_iter().map(suggest).collect()
}

impl Nemesis {
    /// Call this after each step of a server.
    pub(crate) fn follow_terms(&mut self, server: usize, cx: &mut Handle<'_>) {
        let Some((plan, replica)) =
            (self.failing_terms.as_mut()).zip(cx.ensemble.hosts[server].replica())
        else {
            return;
        };
        let summary = replica.summary();
        let draw = &mut Draw::new(&mut self.aiming_rng, cx);
        let epoch = plan.moment.epoch_at(&summary);
        let faults = if let Some(epoch) = epoch.filter(|it| *it > plan.failed) {
            probe!("another-term-fails");
            self.failing_terms = FailingTerms::after(epoch, plan.left - 1, draw);
            cut_off(server, draw)
        } else if plan.elects_stale && summary.role == Role::Looking {
            let suggestions = elect_stale(draw);
            plan.elects_stale = suggestions.is_empty();
            suggestions
        } else {
            return;
        };
        let at_once = faults.into_iter().map(|fault| (1, fault));
        for (delay, fault) in at_once.chain(std::mem::take(&mut draw.follow_ups)) {
            cx.env.queue.after(delay, Event::FollowUp(Box::new(fault)));
        }
    }
}
