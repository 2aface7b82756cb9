//! Draws the faults of the profile `degraded`. Once everybody is served, disks and links become
//! slow for good. Incidents follow one after another, and always leave a quorum of sound voters.

use super::Nemesis;
use super::draw::Draw;
use crate::environment::Effect;
use crate::event::Event;
use crate::handle::Handle;
use crate::workload::Workload;
use sim_environment::{Micros, SECOND, Side};
use sim_oracles::availability::Slowness;
use sim_oracles::violation::Violation;
use sim_script::fault::{Crash, Fault, LoadKind, Partition};
use sim_script::names::Machine;
use sim_script::script::Ask;
use zab_core::Role;

/// The client that uploads. The one before it has the ordinary workload, and the rest only ping.
const UPLOADER: usize = 1;
const FIRST_IDLE: usize = 2;
const VALUE_BYTES: u64 = LoadKind::VALUE_BYTES as u64;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Incident {
    /// A server is cut off for a while, or for good, goes deaf, or dies.
    Outage,
    ReplacedDisk,
    Burst,
    Move,
    NewSession,
    FrozenClients,
    TricklingClient,
}

#[derive(Clone, Debug)]
pub(super) struct Plan {
    /// A random subset, so that no incident always hides the effect of another.
    incidents: Vec<Incident>,
    /// The uploads in a burst.
    burst: u16,
    /// The servers that have had an outage, and when the last one ends.
    unsound: Vec<(usize, Micros)>,
    /// The clients from this one on are frozen or trickling.
    first_slow_client: usize,
}

impl Nemesis {
    pub(crate) fn draw_degradation(
        &mut self,
        workload: &Workload,
        cx: &mut Handle<'_>,
    ) -> Result<(), Violation> {
        let (now, settings) = (cx.env.queue.now(), &cx.env.settings);
        let (tick, sync_timeout) = (settings.tick, settings.longest_sync_timeout());
        let is_served = workload.clients.iter().all(|it| it.is_established());
        if self.degradation.is_none() && !is_served {
            cx.env.queue.after(tick, Event::DrawFault);
            return Ok(());
        }
        let pause = self.rng.range(tick, 2 * sync_timeout);
        cx.env.queue.after(pause, Event::DrawFault);
        let draw = &mut Draw::new(&mut self.rng, cx);
        let rest = draw.settings.faults_end - now;
        let mut closing = None;
        let faults = match &mut self.degradation {
            None => {
                let (plan, faults) = Plan::new(rest, draw);
                self.degradation = Some(plan);
                faults
            }
            Some(plan) => match draw.any(&plan.incidents) {
                Some(Incident::Outage) => plan.outage(now, rest, draw),
                Some(Incident::ReplacedDisk) => plan.replace_disk(draw)?,
                Some(Incident::Burst) if workload.clients[UPLOADER].is_idle() => {
                    vec![load(UPLOADER..UPLOADER + 1, LoadKind::Uploads, plan.burst)]
                }
                Some(Incident::Move) => Vec::from_iter(plan.idle_client(draw).map(|client| {
                    let server = draw.server();
                    Fault::Point { client, server }
                })),
                Some(Incident::NewSession) => {
                    closing = plan.idle_client(draw);
                    Vec::new()
                }
                Some(Incident::FrozenClients) => plan.freeze(rest, workload, draw),
                Some(Incident::TricklingClient) => plan.trickle(rest, draw),
                Some(Incident::Burst) | None => Vec::new(),
            },
        };
        for (delay, fault) in std::mem::take(&mut draw.follow_ups) {
            cx.env.queue.after(delay, Event::FollowUp(Box::new(fault)));
        }
        cx.env
            .effects
            .extend(faults.into_iter().map(Effect::Inject));
        let close = |client| Effect::Submit {
            client,
            ask: Ask::Close,
        };
        cx.env.effects.extend(closing.map(close));
        Ok(())
    }
}

impl Plan {
    /// Divides the longest commit among slow syncs, long round trips and capped links.
    fn new(duration: Micros, draw: &mut Draw<'_>) -> (Plan, Vec<Fault>) {
        use Incident::{
            Burst, FrozenClients, Move, NewSession, Outage, ReplacedDisk, TricklingClient,
        };
        let settings = draw.settings;
        let mut incidents = vec![
            Outage,
            Outage,
            ReplacedDisk,
            Move,
            NewSession,
            FrozenClients,
            TricklingClient,
        ];
        incidents.retain(|_| draw.rng.percent(35));
        let shares = [(); 3].map(|()| draw.rng.pick(&[0, 0, 1, 2]));
        let unit = Slowness::commit_time_max(settings) * draw.rng.pick(&[50, 80, 100])
            / 100
            / shares.iter().sum::<u64>().max(1);
        let [syncs, round_trips, bursts] = shares.map(|share| share * unit);
        let round_trip = Slowness::round_trip_max(settings).min(round_trips / 2);
        let burst: u16 = draw.log_uniform(10, 400);
        let mut faults = vec![load(UPLOADER..UPLOADER + 1, LoadKind::Uploads, 1)];
        let percent = draw.rng.pick(&[50, 100, 100]);
        for server in (0..settings.servers).filter(|_| draw.rng.percent(percent)) {
            faults.extend((syncs > 0).then_some(Fault::SlowSyncs {
                server,
                time: syncs / 2,
                duration,
            }));
            faults.extend((round_trip > 0).then_some(Fault::DelayLinks {
                server,
                delay: round_trip / 2,
                duration,
            }));
            faults.extend((bursts > 0).then(|| Fault::ThrottleLinks {
                server,
                rate: (u64::from(burst) * VALUE_BYTES * SECOND).div_ceil(bursts),
                duration,
            }));
        }
        incidents.extend((bursts > 0).then_some(Burst));
        let plan = Plan {
            incidents,
            burst,
            unsound: Vec::new(),
            first_slow_client: settings.clients,
        };
        (plan, faults)
    }

    /// Whether the other voters are a quorum that is sound and has caught up.
    fn can_spare(&self, server: usize, draw: &Draw<'_>) -> bool {
        let voters = draw.settings.voters();
        let is_sound = |other: &usize| {
            let role = draw.ensemble.role(*other);
            *other != server
                && self.unsound.iter().all(|(unsound, _)| unsound != other)
                && matches!(role, Some(Role::Leading { .. } | Role::Following { .. }))
        };
        2 * (0..voters).filter(is_sound).count() > voters
    }

    fn outage(&mut self, now: Micros, rest: Micros, draw: &mut Draw<'_>) -> Vec<Fault> {
        let any = draw.server();
        let leader = draw.ensemble.leader();
        let server = leader.filter(|_| draw.rng.percent(30)).unwrap_or(any);
        let is_out = |(other, until): &(usize, Micros)| *other == server && *until > now;
        if !self.can_spare(server, draw) || self.unsound.iter().any(is_out) {
            return Vec::new();
        }
        let block = |partition, duration| Fault::Partition {
            partition,
            duration,
        };
        let sync_timeout = draw.settings.timing(server).sync_timeout();
        let stall = draw.uniform(sync_timeout / 3, 2 * sync_timeout);
        let (duration, faults) = match draw.rng.below(6) {
            0 => (rest, vec![block(Partition::Isolate(server), rest)]),
            1 => {
                let to = Machine::Server(server);
                let peers = (0..draw.settings.servers).filter(|peer| *peer != server);
                let deafen = |from| block(Partition::OneWay { from, to }, rest);
                (rest, peers.map(Machine::Server).map(deafen).collect())
            }
            2 | 3 => {
                let crash = Crash {
                    restart_after: None,
                    ..draw.any_crash()
                };
                (rest, vec![Fault::Crash { server, crash }])
            }
            _ => (stall, vec![block(Partition::Isolate(server), stall)]),
        };
        self.unsound.push((server, now + duration));
        faults
    }

    /// Wipes a disk, or restarts a server with an unreadable sector.
    fn replace_disk(&self, draw: &mut Draw<'_>) -> Result<Vec<Fault>, Violation> {
        let server = draw.server();
        if !self.can_spare(server, draw) || self.unsound.iter().any(|(it, _)| *it == server) {
            return Ok(Vec::new());
        }
        let crash = draw.power_loss().back_after(draw.settings.tick);
        let host = &draw.ensemble.hosts[server];
        let sectors = draw.ensemble.oracles.proven_sectors(server, host)?;
        let sector = draw.any(&sectors).filter(|_| draw.rng.percent(30));
        Ok(vec![match sector {
            Some((file, offset)) => Fault::BreakSector {
                server,
                file: file.name,
                offset,
                crash: Some(crash),
            },
            None => Fault::Wipe { server, crash },
        }])
    }

    fn idle_client(&self, draw: &mut Draw<'_>) -> Option<usize> {
        draw.any(&Vec::from_iter(FIRST_IDLE..self.first_slow_client))
    }

    /// Clients ask for many values, and then neither read nor send, like those of a hung machine.
    fn freeze(&mut self, duration: Micros, workload: &Workload, draw: &mut Draw<'_>) -> Vec<Fault> {
        let end = self.first_slow_client;
        self.first_slow_client -= (end - FIRST_IDLE) * 3 / 4;
        let clients = self.first_slow_client..end;
        if clients.is_empty() {
            return Vec::new();
        }
        let count = draw.log_uniform(5, 40);
        let mut faults = vec![load(clients.clone(), LoadKind::Downloads, count)];
        for client in clients {
            let conn = workload.clients[client].conn();
            let stall = |conn| Fault::StallReader {
                conn,
                side: Side::Dialler,
                duration,
            };
            faults.extend(conn.and_then(|conn| draw.net.name(conn)).map(stall));
            faults.push(Fault::PauseClient { client, duration });
        }
        faults
    }

    /// A client asks for more than it can take in the whole run, and gets several replies per
    /// timeout.
    fn trickle(&mut self, duration: Micros, draw: &mut Draw<'_>) -> Vec<Fault> {
        self.incidents.retain(|it| *it != Incident::TricklingClient);
        let client = self.first_slow_client - 1;
        let Some(placement) = draw
            .settings
            .placement(client)
            .filter(|_| client >= FIRST_IDLE)
        else {
            return Vec::new();
        };
        self.first_slow_client = client;
        // Its backlog would outlast the recovery.
        let disconnect = Fault::Disconnect {
            first: client,
            last: client,
            duration: 2,
        };
        draw.follow_ups.push((duration - 1, disconnect));
        let replies: u64 = draw.log_uniform(4, 30);
        vec![
            Fault::Throttle {
                machine: Machine::Client(client),
                rate: replies * VALUE_BYTES * SECOND / placement.timeout,
                duration,
            },
            load(client..client + 1, LoadKind::Downloads, 900),
        ]
    }
}

fn load(clients: std::ops::Range<usize>, kind: LoadKind, count: u16) -> Fault {
    Fault::Load {
        first: clients.start,
        last: clients.end - 1,
        kind,
        count,
    }
}
