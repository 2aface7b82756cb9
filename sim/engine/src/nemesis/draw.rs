//! Draws the arguments that many faults share: targets, durations and crashes.
//!
//! Half of all durations are drawn around a timeout (failover, `syncLimit`, `initLimit` or session),
//! and the rest in ticks. In four runs of five, the first fault follows within about a tick of the
//! first leader; in the others it may hit the bootstrap.

use crate::ensemble::Ensemble;
use crate::event::{Aim, Event};
use crate::handle::Handle;
use crate::net::Net;
use sim_environment::{Micros, Rng, Survival};
use sim_script::fault::{Crash, CrashKind, Fault};
use sim_script::names::{ConnName, Machine};
use sim_script::settings::Settings;
use std::ops::Range;

pub(super) struct Draw<'d> {
    pub(super) rng: &'d mut Rng,
    pub(super) settings: &'d Settings,
    /// Mutable because the oracles cache what they read from disks. Drawing does not change the
    /// run.
    pub(super) ensemble: &'d mut Ensemble,
    pub(super) net: &'d Net,
    /// Faults to inject later, with their delays.
    pub(super) follow_ups: Vec<(Micros, Fault)>,
    requests: Vec<(Micros, Event)>,
}

impl<'d> Draw<'d> {
    pub(super) fn new(rng: &'d mut Rng, cx: &'d mut Handle<'_>) -> Self {
        Draw {
            rng,
            settings: &cx.env.settings,
            ensemble: cx.ensemble,
            net: &cx.env.net,
            follow_ups: Vec::new(),
            requests: Vec::new(),
        }
    }

    /// Injects a fault after a delay in this range.
    pub(super) fn later(&mut self, delay: Range<Micros>, fault: Fault) {
        let delay = self.rng.range(delay.start, delay.end).max(1);
        self.follow_ups.push((delay, fault));
    }

    /// Lets a client send requests for a znode after a delay in this range.
    pub(super) fn send(&mut self, delay: Range<Micros>, client: usize, aim: Aim, path: &str) {
        let delay = self.rng.range(delay.start, delay.end).max(1);
        let event = Event::SendAimed(client, aim, path.into());
        self.requests.push((delay, event));
    }

    /// The later faults and requests, with their delays.
    pub(super) fn take_events(&mut self) -> impl Iterator<Item = (Micros, Event)> + use<> {
        let faults = std::mem::take(&mut self.follow_ups).into_iter();
        let faults = faults.map(|(delay, fault)| (delay, Event::FollowUp(Box::new(fault))));
        faults.chain(std::mem::take(&mut self.requests))
    }

    /// About the longest that a write takes without faults.
    pub(super) fn commit_time(&self) -> Micros {
        4 * self.settings.net.latency_max + self.settings.disk.sync.1
    }

    pub(super) fn server(&mut self) -> usize {
        self.rng.index(self.settings.servers)
    }

    pub(super) fn other_server(&mut self, server: usize) -> usize {
        let servers = self.settings.servers;
        (server + 1 + self.rng.index(servers - 1)) % servers
    }

    pub(super) fn running_server(&mut self) -> Option<usize> {
        self.any(&self.ensemble.running())
    }

    /// A server or a client.
    pub(super) fn machine(&mut self) -> Machine {
        self.rng.pick(self.machines())
    }

    /// The servers, and then the clients.
    pub(super) fn machines(&self) -> &'d [Machine] {
        &self.net.machines()[..self.settings.servers + self.settings.clients]
    }

    pub(super) fn open_conns(&self, is_wanted: fn(&ConnName) -> bool) -> Vec<ConnName> {
        let open = self.net.open().into_iter();
        open.filter_map(|conn| self.net.name(conn))
            .filter(is_wanted)
            .collect()
    }

    pub(super) fn conn(&mut self, is_wanted: fn(&ConnName) -> bool) -> Option<ConnName> {
        self.any(&self.open_conns(is_wanted))
    }

    pub(super) fn any<T: Clone>(&mut self, choices: &[T]) -> Option<T> {
        (!choices.is_empty()).then(|| choices[self.rng.index(choices.len())].clone())
    }

    pub(super) fn uniform<T: TryFrom<u64, Error: std::fmt::Debug>>(
        &mut self,
        low: u64,
        high: u64,
    ) -> T {
        T::try_from(self.rng.range(low, high)).expect("the bounds fit")
    }

    pub(super) fn log_uniform<T: TryFrom<u64, Error: std::fmt::Debug>>(
        &mut self,
        low: u64,
        high: u64,
    ) -> T {
        T::try_from(self.rng.log_uniform(low, high)).expect("the bounds fit")
    }

    /// Half of all durations are near or beyond a timeout, where servers and clients react. Longer
    /// timeouts are drawn less often, because they use up more of a run.
    pub(super) fn duration(&mut self) -> Micros {
        let (settings, tick) = (self.settings, self.settings.tick);
        let timeout = match self.rng.below(100) {
            0..50 => return self.log_uniform(tick / 20, tick * 6),
            50..80 => return self.beyond_leader_timeout(),
            80..92 => tick * u64::from(settings.sync_limit),
            92..97 => tick * u64::from(settings.init_limit),
            _ => settings.session_timeout.1,
        };
        self.uniform(timeout * 9 / 10, timeout * 3 / 2)
    }

    /// Long enough for followers to give up on a silent leader.
    pub(super) fn beyond_leader_timeout(&mut self) -> Micros {
        let sync_timeout = self.settings.tick * u64::from(self.settings.sync_limit);
        match self.settings.failover_timeout {
            Some(timeout) => self.log_uniform(timeout, timeout * 6),
            None => self.uniform(sync_timeout, sync_timeout * 2),
        }
    }

    pub(super) fn crash(&mut self, kind: CrashKind) -> Crash {
        Crash {
            kind,
            key: self.rng.next_u64(),
            restart_after: Some(self.duration()),
        }
    }

    pub(super) fn power_loss(&mut self) -> Crash {
        let survival = self.survival();
        self.crash(CrashKind::Power(survival))
    }

    /// A process crash or a power loss.
    pub(super) fn any_crash(&mut self) -> Crash {
        let power_loss = CrashKind::Power(self.survival());
        let kind = if self.rng.percent(30) {
            CrashKind::Process
        } else {
            power_loss
        };
        self.crash(kind)
    }

    fn survival(&mut self) -> Survival {
        let worst = if self.settings.disk.torn {
            Survival::Torn
        } else {
            Survival::Mixed
        };
        self.rng.pick(&[
            Survival::Lost,
            Survival::Lost,
            Survival::Mixed,
            worst,
            worst,
        ])
    }
}
