//! The one who breaks things: when, what, where, and for how long, all as the seed says, and
//! never more than the budget allows. What it does is drawn first, as data, and then done.

mod apply;
mod apply_mishap;
mod beyond;
mod draw;
mod draw_mishap;
mod harm;
mod servers;
mod suggest;

use crate::world::{Event, World};
use sim_core::internal::{ConnNumber, Micros, Node, Port, Rng, Side, Survival};
use sim_oracles::collections::SortedMap;
use sim_oracles::violation::Violation;
use sim_script::draws::Stream;
use sim_script::fault::{Crash, CrashKind, Strike};
use sim_script::settings::Settings;

/// The longest time that something stays broken, in microseconds.
const LONGEST: Micros = 24_000_000;

/// The one who breaks things.
#[derive(Clone, Debug)]
pub(crate) struct Nemesis {
    rng: Rng,
    suggest_rng: Rng,
    /// The faults to be healed, by number; `None` for healed faults.
    active: Vec<Option<ActiveFault>>,
    counters: SortedMap<&'static str, u64>,
    /// Faults that struck.
    struck: u64,
    /// Whether some disk lied, and whether something was done that no server can tell.
    pub(crate) lied: bool,
    pub(crate) has_undetectable_damage: bool,
}

/// Something that can be taken back.
#[derive(Clone, Debug)]
enum ActiveFault {
    Paths(Vec<(Node, Node, Port)>),
    Clog(Node, Node, Port),
    SlowDisk(usize),
    Trouble(usize),
    Fill(usize),
    /// Two servers run with each other's disk.
    Swap(usize, usize),
    /// The links of a server between servers are reset when this is taken back.
    Links(usize),
    Cap(Node, Node, Port),
    Reader(ConnNumber, Side),
    Dials(usize, Port),
    Name(Node, usize),
    SlowCpu(usize),
    FrozenWall(usize),
}

impl Nemesis {
    pub(crate) fn new(seed: u64) -> Self {
        Nemesis {
            rng: Rng::new(seed, Stream::Nemesis, 0),
            suggest_rng: Rng::new(seed, Stream::Nemesis, 2),
            active: Vec::new(),
            counters: SortedMap::new(),
            struck: 0,
            lied: false,
            has_undetectable_damage: false,
        }
    }

    /// When to strike first.
    pub(crate) fn first(&mut self, settings: &Settings) -> Micros {
        // Half of all worlds are left to form an ensemble first.
        let grace = if self.rng.percent(50) {
            settings.tick * 10
        } else {
            0
        };
        grace + self.rng.range(0, settings.fault_interval)
    }

    /// How often each kind of fault struck.
    pub(crate) fn counters(&self) -> &SortedMap<&'static str, u64> {
        &self.counters
    }

    /// Counts something.
    pub(crate) fn count(&mut self, what: &'static str) {
        *self.counters.entry(what).or_default() += 1;
    }

    /// Counts a fault that struck.
    pub(crate) fn struck(&mut self, what: &'static str) {
        self.struck += 1;
        self.count(what);
    }

    /// Whether too few faults struck so far to let the world be.
    pub(crate) fn owes_faults(&self, settings: &Settings) -> bool {
        !settings.faults.is_empty() && self.struck < settings.faults_least
    }

    /// Whether fewer faults struck than the world is to see at least, for the time that has passed.
    fn is_late(&self, now: Micros, settings: &Settings) -> bool {
        self.struck * settings.safety < settings.faults_least * now
    }

    fn duration(&mut self, settings: &Settings) -> Micros {
        // Faults must often outlast the failover timeout, or no silent leader would be replaced.
        if let Some(timeout) = settings.failover_timeout
            && self.rng.percent(40)
        {
            return self.rng.range(timeout, timeout * 4).min(LONGEST);
        }
        let longest = (settings.tick * 24).min(settings.safety / 8).min(LONGEST);
        let shortest = (settings.tick / 4).clamp(1, longest);
        self.rng.log_uniform(shortest, longest)
    }

    fn survival(&mut self, settings: &Settings) -> Survival {
        let torn = if settings.disk.torn {
            Survival::Torn
        } else {
            Survival::Mixed
        };
        self.rng
            .pick(&[Survival::Lost, Survival::Lost, Survival::Mixed, torn, torn])
    }

    fn fate(&mut self, death: CrashKind, settings: &Settings) -> Crash {
        Crash {
            death,
            key: self.rng.next_u64(),
            restart_after: Some(self.duration(settings)),
        }
    }

    fn power_loss(&mut self, settings: &Settings) -> Crash {
        let survival = self.survival(settings);
        self.fate(CrashKind::Power(survival), settings)
    }

    fn death_by_plan(&mut self, settings: &Settings) -> Crash {
        let survival = self.survival(settings);
        let death = if self.rng.percent(30) {
            CrashKind::Process
        } else {
            CrashKind::Power(survival)
        };
        self.fate(death, settings)
    }

    fn keep(&mut self, breakage: ActiveFault) -> usize {
        self.active.push(Some(breakage));
        self.active.len() - 1
    }
}

impl World {
    /// Breaks something, and decides when to come again.
    pub(crate) fn strike(&mut self) -> Result<(), Violation> {
        if self.settings.faults.is_empty() || !self.injects_faults() {
            return Ok(());
        }
        let is_late = self.nemesis.is_late(self.queue.now(), &self.settings);
        let rng = &mut self.nemesis.rng;
        let mean = self.settings.fault_interval;
        let quiet = (mean * 6).min(self.settings.safety / 8);
        let quiet = if rng.percent(10) { quiet } else { 0 };
        let again = if rng.percent(self.settings.together) {
            rng.log_uniform(1_000, self.settings.tick)
        } else {
            rng.range(mean / 4, mean * 2) + quiet
        };
        let weights = self.settings.faults.iter();
        let total: u64 = weights.map(|(_, weight)| u64::from(*weight)).sum();
        let mut left = rng.below(total);
        let chosen = self.settings.faults.iter().find(|(_, weight)| {
            let here = left < u64::from(*weight);
            left = left.saturating_sub(u64::from(*weight));
            here
        });
        let (fault, _) = *chosen.expect("a number below the total falls on an entry");
        let mut label = Some(fault);
        for action in self.draw(fault)? {
            let strike = Strike {
                at: self.queue.now(),
                action,
                fault: label,
            };
            if self.inject(strike)? {
                label = None;
            }
        }
        // Where nothing could be done, or too little was, something is tried soon.
        let again = if label.is_none() && !is_late {
            again
        } else {
            again.min(mean / 4)
        };
        self.queue.after(again, Event::Strike);
        Ok(())
    }
}
