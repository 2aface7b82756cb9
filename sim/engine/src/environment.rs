//! The time, the network and the records that all actors and ensembles of a run share.

use crate::event::Event;
use crate::net::Net;
use crate::playback::Playback;
use sim_environment::{Micros, Noise, Queue};
use sim_model::wire::Tap;
use sim_script::fault::Fault;
use sim_script::names::Machine;
use sim_script::options::Tracing;
use sim_script::script::Ask;
use sim_script::settings::Settings;
use sim_trace::hash::TraceHash;
use sim_trace::notes::Notes;
use std::collections::{BTreeMap, VecDeque};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    /// Faults are injected.
    Faults,
    /// All faults are healed, and service must return by the deadline.
    Healed {
        until: Micros,
    },
    /// Clients send no more requests, and everything in flight arrives.
    Quiet {
        until: Micros,
    },
    Over,
}

/// A request from one actor to another. The event loop carries it out when the sender's step is
/// over.
#[derive(Clone, Debug)]
pub(crate) enum Effect {
    Inject(Fault),
    Submit { client: usize, ask: Ask },
    Disconnect { client: usize },
    StopMalformedTraffic,
}

#[derive(Clone)]
pub(crate) struct Environment {
    pub(crate) settings: Settings,
    pub(crate) noise: Noise,
    pub(crate) phase: Phase,
    pub(crate) queue: Queue<Event>,
    pub(crate) net: Net,
    /// When the last bytes that a healed fault has delayed will leave their sender.
    pub(crate) delayed_until: Micros,
    pub(crate) effects: VecDeque<Effect>,
    /// The traffic of all client connections.
    pub(crate) taps: Vec<Tap>,
    pub(crate) trace_hash: TraceHash,
    pub(crate) notes: Notes,
    pub(crate) counters: BTreeMap<&'static str, u64>,
    /// Present if the run plays a scenario.
    pub(crate) playback: Option<Box<Playback>>,
}

impl Environment {
    pub(crate) fn new(
        settings: Settings,
        noise: Noise,
        machines: Vec<Machine>,
        trace: Tracing,
    ) -> Self {
        Environment {
            phase: Phase::Faults,
            queue: Queue::new(noise.clone()),
            net: Net::new(noise.clone(), machines, settings.net.clone()),
            delayed_until: 0,
            effects: VecDeque::new(),
            taps: Vec::new(),
            trace_hash: TraceHash::default(),
            notes: Notes::new(trace, settings.servers, settings.clients),
            counters: BTreeMap::new(),
            playback: None,
            settings,
            noise,
        }
    }

    pub(crate) fn injects_faults(&self) -> bool {
        self.phase == Phase::Faults
    }

    pub(crate) fn inject(&mut self, fault: Fault) {
        self.effects.push_back(Effect::Inject(fault));
    }

    /// Reports that the fault that is being applied has no effect after all.
    pub(crate) fn miss(&mut self, why: &str) {
        if let Some(playback) = &mut self.playback {
            playback.miss = Some(why.to_owned());
        }
    }

    /// Increments a counter of the run's report.
    pub(crate) fn count(&mut self, counter: &'static str) {
        *self.counters.entry(counter).or_default() += 1;
    }

    /// Adds a line to the event log that a failed run prints.
    pub(crate) fn note(&mut self, who: &str, text: String) {
        self.notes.add(self.queue.now(), who.to_owned(), text);
    }
}
