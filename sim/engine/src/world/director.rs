//! The source of clients' requests and of strikes against a world: the seed, or a script.

use super::{Event, Phase, World};
use crate::world::context;
use sim_core::internal::{Micros, Rng};
use sim_oracles::violation::Violation;
use sim_script::draws::Stream;
use sim_script::script::{Op, Script};
use std::sync::Arc;

/// The source of clients' requests and of strikes.
#[derive(Clone, Debug)]
pub(crate) enum Director {
    /// The seed.
    Seed,
    /// A script, played so far.
    Script {
        script: Arc<Script>,
        ops: usize,
        strikes: usize,
    },
}

/// How much longer faults go on where too little has happened, and how often at most.
const PROLONGED_BY: Micros = 30_000_000;
const PROLONGED_MAX: u32 = 12;

impl Director {
    pub(crate) fn of(script: Arc<Script>) -> Self {
        Director::Script {
            script,
            ops: 0,
            strikes: 0,
        }
    }
}

impl World {
    /// Makes due what is drawn or written down first.
    pub(crate) fn direct(&mut self) {
        match &self.director {
            Director::Seed => {
                for index in 0..self.clients.len() {
                    let pause = self.clients[index].draw_pause(0, self.settings.think);
                    self.queue.after(pause, Event::Think(index));
                }
                let first = self.nemesis.first(&self.settings);
                self.queue.at(first, Event::Strike);
                if self.settings.deployment.layout
                    != sim_script::settings::deployment::Layout::Plain
                {
                    self.queue.at(self.settings.safety / 10, Event::Deploy);
                }
                if let Some(every) = self.settings.adversary {
                    self.queue.at(every, Event::Suggest);
                }
                if let Some(every) = self.settings.probes {
                    self.queue.at(every, Event::SendProbes);
                }
            }
            Director::Script { .. } => {
                self.await_op();
                self.await_strike();
            }
        }
    }

    /// Lets faults go on for a while where too little was asked for or broken so far. In a script
    /// it is written down how long they go on.
    pub(crate) fn prolong(&mut self) -> bool {
        let is_drawn = matches!(self.director, Director::Seed) && !self.settings.by_hand;
        let answered: u64 = self.clients.iter().map(|client| client.answered).sum();
        let is_enough =
            answered >= self.settings.ops_least && !self.nemesis.owes_faults(&self.settings);
        if !is_drawn || is_enough || self.prolonged == PROLONGED_MAX {
            return false;
        }
        self.prolonged += 1;
        self.settings.safety += PROLONGED_BY;
        self.queue.at(self.settings.safety, Event::Look);
        true
    }

    /// Whether things may be broken, and clients work.
    pub(crate) fn injects_faults(&self) -> bool {
        self.phase == Phase::Faults
    }

    /// A client thinks of something to ask for.
    pub(crate) fn think(&mut self, index: usize) -> Result<(), Violation> {
        let now = self.queue.now();
        if self.play_on(index)? {
            let pause = self.clients[index].draw_pause(now, self.settings.think);
            self.queue.after(pause, Event::Think(index));
            return Ok(());
        }
        if !self.injects_faults() {
            return Ok(());
        }
        let client = &mut self.clients[index];
        let pause = client.draw_pause(now, self.settings.think);
        self.queue.after(pause, Event::Think(index));
        for ask in client.draw(now, &self.settings) {
            self.obey(Op {
                at: self.queue.now(),
                client: index,
                ask,
            })?;
        }
        Ok(())
    }

    /// The next fault is due. Where clients send bursts, it waits until their requests are somewhere on their way.
    pub(crate) fn strike_after_burst(&mut self) -> Result<(), Violation> {
        let has_burst = std::mem::take(&mut self.has_burst);
        if self.settings.burst == 0 || has_burst || !self.injects_faults() {
            return self.strike();
        }
        let at = self.queue.now();
        for client in 0..self.clients.len() {
            for ask in self.clients[client].draw_burst(&self.settings) {
                self.obey(Op { at, client, ask })?;
            }
        }
        let commit = 4 * self.settings.net.latency_max + self.settings.disk.sync.1;
        let pause = Rng::new(self.noise.seed(), Stream::Burst, at).below(commit);
        self.has_burst = true;
        self.queue.after(1 + pause, Event::Strike);
        Ok(())
    }

    /// Lets a client ask for something, unless it cannot.
    pub(crate) fn obey(&mut self, op: Op) -> Result<(), Violation> {
        if self.migration.as_ref().is_some_and(|it| !it.allows(&op)) {
            return Ok(());
        }
        let client = self.clients.get_mut(op.client);
        let Some(client) = client.filter(|client| client.can_ask()) else {
            return Ok(());
        };
        client.obey(&op.ask, &mut self.taps, context!(self))?;
        self.ops.push(op);
        self.flush()
    }

    fn await_op(&mut self) {
        if let Director::Script { script, ops, .. } = &self.director
            && let Some(op) = script.ops.get(*ops)
        {
            self.queue.at(op.at, Event::ScriptedOp);
        }
    }

    fn await_strike(&mut self) {
        if let Director::Script {
            script, strikes, ..
        } = &self.director
            && let Some(strike) = script.strikes.get(*strikes)
        {
            self.queue.at(strike.at, Event::ScriptedStrike);
        }
    }

    /// What the script asks for next.
    pub(crate) fn scripted_op(&mut self) -> Result<(), Violation> {
        let breakable = self.injects_faults();
        let Director::Script { script, ops, .. } = &mut self.director else {
            return Ok(());
        };
        let op = script.ops[*ops].clone();
        *ops += 1;
        self.await_op();
        if breakable { self.obey(op) } else { Ok(()) }
    }

    /// What the script does next.
    pub(crate) fn scripted_strike(&mut self) -> Result<(), Violation> {
        let breakable = self.injects_faults();
        let Director::Script {
            script, strikes, ..
        } = &mut self.director
        else {
            return Ok(());
        };
        let strike = script.strikes[*strikes].clone();
        *strikes += 1;
        self.await_strike();
        if breakable {
            self.inject(strike)?;
        }
        Ok(())
    }

    /// The run so far, as a script to play again.
    pub(crate) fn script(&self) -> Script {
        Script {
            seed: self.noise.seed(),
            profile: self.profile,
            knobs: self.settings.clone(),
            ops: self.ops.iter().cloned().collect(),
            strikes: self.strikes.iter().cloned().collect(),
            noise: self.noise.rules(),
        }
    }
}
