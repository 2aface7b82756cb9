//! The nemesis decides which faults happen when. It draws them as data, and the [`Injector`]
//! applies them, so a script can take the place of the nemesis.
//!
//! Each family of faults has one module that draws, applies and heals its faults.

#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "each module handles one family of faults"
)]

mod absences;
mod aimed;
mod clients;
mod crowd;
mod cuts;
mod damage;
mod degraded;
mod disks;
mod draw;
mod edges;
mod holds;
mod injector;
mod loss;
mod members;
mod mistakes;
mod network;
mod processes;
mod recoveries;
mod sessions;
mod sizes;
mod terms;
mod timers;

use self::draw::Draw;
pub(crate) use self::edges::Edge;
pub(crate) use self::injector::{Injector, Possible};
pub(crate) use self::sessions::Strike;
use crate::environment::Environment;
use crate::event::Event;
use crate::handle::Handle;
use crate::workload::Workload;
use sim_environment::Rng;
use sim_oracles::violation::Violation;
use sim_script::draws::Stream;
use sim_script::fault::{Family, Fault, FaultKind};
use sim_script::settings::deployment::Layout;

#[derive(Clone, Debug)]
pub(crate) struct Nemesis {
    rng: Rng,
    suggestion_rng: Rng,
    address_rng: Rng,
    aiming_rng: Rng,
    timer_rng: Rng,
    absence_rng: Rng,
    meetings: timers::Meetings,
    aimed_faults: u32,
    edge_faults: u32,
    session_faults: u32,
    size_faults: u32,
    cuts: cuts::Cuts,
    /// Whether the first fault waits until the ensemble serves. Otherwise it may hit the bootstrap.
    awaits_service: bool,
    /// `None` until the faults of the profile `degraded` have begun.
    degradation: Option<degraded::Plan>,
    failing_terms: Option<terms::FailingTerms>,
}

impl Nemesis {
    pub(crate) fn new(seed: u64) -> Self {
        Nemesis {
            rng: Rng::new(seed, Stream::Nemesis, 0),
            suggestion_rng: Rng::new(seed, Stream::Nemesis, 2),
            address_rng: Rng::new(seed, Stream::Nemesis, 0xdea),
            aiming_rng: Rng::new(seed, Stream::Nemesis, 3),
            timer_rng: Rng::new(seed, Stream::Nemesis, 0x71e),
            absence_rng: Rng::new(seed, Stream::Nemesis, 0xab5),
            meetings: timers::Meetings::default(),
            aimed_faults: 0,
            edge_faults: 0,
            session_faults: 0,
            size_faults: 0,
            cuts: cuts::Cuts::default(),
            awaits_service: false,
            degradation: None,
            failing_terms: None,
        }
    }

    pub(crate) fn begin(&mut self, env: &mut Environment) {
        let settings = &env.settings;
        self.awaits_service = self.rng.percent(80);
        env.net.bursts = (settings.frame_cuts_percent > 0).then(Default::default);
        if !settings.faults.is_empty() || settings.has_load() {
            env.queue
                .at(self.rng.below(settings.tick), Event::DrawFault);
        }
        if settings.deployment.layout != Layout::Plain {
            env.queue
                .at(settings.faults_end / 10, Event::ChangeAddresses);
        }
        if let Some((time, storm)) = clients::slow_readers(&mut self.absence_rng, settings) {
            env.queue.at(time, Event::FollowUp(Box::new(storm)));
        }
        if settings.meets_timers {
            env.queue.at(settings.tick / 2, Event::FollowTimers);
        }
        if settings.has_absences {
            env.queue.at(settings.tick, Event::BeginAbsence);
        }
        if let Some(interval) = settings.adversary {
            env.queue.at(interval, Event::Suggest);
        }
    }

    /// Picks one of the run's kinds of fault, by weight.
    pub(crate) fn draw_kind(&mut self, env: &Environment) -> FaultKind {
        let faults = &env.settings.faults;
        let weights = Vec::from_iter(faults.iter().map(|(_, weight)| u64::from(*weight)));
        let (kind, _) = faults[weighted_index(&mut self.rng, &weights)];
        kind
    }

    /// Draws the faults that make up a kind; none if the run has no target for it now.
    pub(crate) fn draw(
        &mut self,
        kind: FaultKind,
        workload: &Workload,
        cx: &mut Handle<'_>,
    ) -> Result<Vec<Fault>, Violation> {
        let now = cx.env.queue.now();
        let draw = &mut Draw::new(&mut self.rng, cx);
        if draw.settings.servers < kind.servers_min() {
            return Ok(Vec::new());
        }
        let faults = match kind.family() {
            Family::Processes => processes::draw(kind, draw),
            Family::Network if kind == FaultKind::FailingTerms => {
                terms::begin(&mut self.failing_terms, draw)
            }
            Family::Network => network::draw(kind, draw),
            Family::Disks => disks::draw(kind, draw)?,
            Family::Mistakes => Some(mistakes::draw(kind, draw)),
            Family::Members => members::draw(kind, draw),
            Family::Clients => clients::draw(kind, workload.recipe_holder(now), draw),
            Family::Neighbours => unreachable!("the family has no kinds"),
        };
        for (delay, fault) in std::mem::take(&mut draw.follow_ups) {
            cx.env.queue.after(delay, Event::FollowUp(Box::new(fault)));
        }
        Ok(faults.unwrap_or_default())
    }

    /// Postpones the first fault until a leader serves, for at most half of the time for faults.
    pub(crate) fn try_postpone(&mut self, cx: &mut Handle<'_>) -> bool {
        if !self.awaits_service {
            return false;
        }
        let settings = &cx.env.settings;
        self.awaits_service =
            cx.ensemble.leader().is_none() && cx.env.queue.now() < settings.faults_end / 2;
        // Clients need a moment to connect to the new ensemble.
        let longest = if self.awaits_service {
            settings.tick / 4
        } else {
            settings.tick
        };
        cx.env
            .queue
            .after(self.rng.range(1, longest), Event::DrawFault);
        true
    }

    /// Schedules the next draw. Faults come in clusters, with an occasional pause for the ensemble
    /// to recover in.
    pub(crate) fn schedule_next(&mut self, was_injected: bool, env: &mut Environment) {
        let (rng, settings) = (&mut self.rng, &env.settings);
        let mean = settings.fault_interval;
        let delay = if !was_injected {
            mean / 4
        } else if rng.percent(settings.grouped_faults_percent) {
            rng.log_uniform(1_000, settings.tick)
        } else if rng.percent(10) {
            mean + rng.range(settings.tick, settings.tick * 4)
        } else {
            rng.range(mean / 4, mean * 2)
        };
        env.queue.after(delay.max(1), Event::DrawFault);
    }

    /// Suggests a leader to some looking servers. An election is only a hint, so safety must not
    /// depend on its result.
    pub(crate) fn suggest_leader(&mut self, cx: &mut Handle<'_>) {
        let Some(interval) = cx.env.settings.adversary else {
            return;
        };
        let (rng, servers) = (&mut self.suggestion_rng, cx.ensemble.hosts.len());
        let looking: Vec<usize> = (0..servers)
            .filter(|server| cx.ensemble.is_looking(*server))
            .collect();
        cx.env
            .queue
            .after(rng.range(interval / 4, interval * 2), Event::Suggest);
        let leader = if looking.is_empty() || rng.percent(30) {
            rng.index(servers)
        } else {
            rng.pick(&looking)
        };
        let share = rng.pick(&[100, 100, 50, 20]);
        for server in looking.into_iter().filter(|_| rng.percent(share)) {
            cx.env.inject(Fault::Suggest { server, leader });
        }
    }

    /// Makes the next change that the run's address layout calls for.
    pub(crate) fn change_addresses(&mut self, cx: &mut Handle<'_>) {
        let (rng, length) = (&mut self.address_rng, cx.env.settings.faults_end);
        cx.env
            .queue
            .after(rng.range(length / 40, length / 4), Event::ChangeAddresses);
        let server = rng.index(cx.ensemble.hosts.len());
        let fault = match cx.env.settings.deployment.layout {
            Layout::Plain | Layout::TwoNetworks | Layout::Firewall => return,
            Layout::Grown if cx.ensemble.members().voters().count() > 1 => return,
            // The operator of that profile adds the members.
            Layout::Grown if cx.env.settings.has_scripted_faults => return,
            Layout::Grown => Fault::Reconfig {
                roles: vec![sim_script::fault::MemberRole::Voter(1); cx.ensemble.hosts.len()],
            },
            Layout::Names | Layout::Nat => Fault::LoseName { server },
            Layout::Wildcards => Fault::RestateMembers,
            Layout::MovingPorts => Fault::ChangePorts {
                quorum: rng.pick(&[2888, 2890, 2891]),
            },
            Layout::Move if cx.ensemble.deployment.moved.is_some() => Fault::CorrectAddresses,
            Layout::Copy | Layout::Move if rng.percent(50) => Fault::RestateMembers,
            Layout::Copy => Fault::MoveAll,
            Layout::Move => Fault::Move { server },
        };
        cx.env.inject(fault);
    }
}

/// Draws an index, with a probability proportional to its weight.
pub(crate) fn weighted_index(rng: &mut Rng, weights: &[u64]) -> usize {
    let mut left = rng.below(weights.iter().sum());
    for (index, weight) in weights.iter().enumerate() {
        if left < *weight {
            return index;
        }
        left -= weight;
    }
    unreachable!("a number below the total falls on an entry")
}
