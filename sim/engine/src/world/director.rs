//! Decides where a run's client operations and faults come from: they are drawn from the seed, or
//! replayed from a script.

use super::{Event, Handle, World, lend};
use crate::event::Aim;
use crate::host::context;
use crate::playback::Awaited;
use sim_environment::Rng;
use sim_oracles::violation::Violation;
use sim_script::bound::Bound;
use sim_script::draws::Stream;
use sim_script::fault::{Fault, FaultKind};
use sim_script::script::{Ask, Line, Op, Script};
use std::sync::Arc;

#[derive(Clone, Debug)]
pub(crate) enum Director {
    Seed,
    /// A script, and how many of its operations and faults have been played.
    Script {
        script: Arc<Script>,
        ops: usize,
        faults: usize,
    },
}

impl Director {
    pub(crate) fn of(script: Arc<Script>) -> Self {
        Director::Script {
            script,
            ops: 0,
            faults: 0,
        }
    }
}

impl World {
    pub(crate) fn schedule_first_actions(&mut self) {
        match &self.director {
            Director::Seed => {
                for index in 0..self.workload.clients.len() {
                    let pause =
                        self.workload.clients[index].draw_pause(0, self.env.settings.think_time);
                    self.env.queue.after(pause, Event::DrawRequests(index));
                }
                self.nemesis.begin(&mut self.env);
                self.schedule_swelling();
                if let Some(every) = self.env.settings.probes {
                    self.env.queue.at(every, Event::SendProbes);
                }
            }
            Director::Script { .. } => {
                self.schedule_scripted_op();
                self.schedule_scripted_fault();
            }
        }
    }

    pub(crate) fn draw_requests(&mut self, index: usize) -> Result<(), Violation> {
        let now = self.env.queue.now();
        if self.workload.advance_recipe(index, self.env.phase) {
            let mut bound = Bound::default();
            while let Some(ask) = self.workload.next_recipe_request(index) {
                bound.step();
                self.submit(index, ask)?;
                if self.env.injects_faults() {
                    let client = &self.workload.clients[index];
                    self.nemesis.interrupt_request(client, lend!(self));
                }
            }
            let pause = self.workload.clients[index].draw_pause(now, self.env.settings.think_time);
            self.env.queue.after(pause, Event::DrawRequests(index));
            return Ok(());
        }
        if !self.env.injects_faults() {
            return Ok(());
        }
        let client = &mut self.workload.clients[index];
        let pause = client.draw_pause(now, self.env.settings.think_time);
        self.env.queue.after(pause, Event::DrawRequests(index));
        for ask in client.draw(now, &self.env.settings) {
            let ask = self.resize(index, ask);
            self.submit(index, ask)?;
        }
        Ok(())
    }

    /// Injects the next fault. In a run with bursts, one call sends a burst of requests, and the
    /// next injects the fault while they are in flight.
    pub(crate) fn draw_fault(&mut self) -> Result<(), Violation> {
        if self.env.settings.crowd.is_some() {
            self.nemesis.draw_overload(&self.workload, lend!(self));
            return Ok(());
        }
        if self.env.settings.degraded.is_some() {
            return self.nemesis.draw_degradation(&self.workload, lend!(self));
        }
        if self.nemesis.try_postpone(lend!(self)) {
            return Ok(());
        }
        let has_burst = std::mem::take(&mut self.has_burst);
        if self.env.settings.burst == 0 || has_burst {
            let kind = self.nemesis.draw_kind(&self.env);
            let was_injected = self.inject_kind(kind)?;
            self.nemesis.schedule_next(was_injected, &mut self.env);
            return Ok(());
        }
        let at = self.env.queue.now();
        self.send_burst()?;
        let commit_latency = 4 * self.env.settings.net.latency_max + self.env.settings.disk.sync.1;
        let pause = Rng::new(self.env.noise.seed(), Stream::Burst, at).below(commit_latency);
        self.has_burst = true;
        self.env.queue.after(1 + pause, Event::DrawFault);
        Ok(())
    }

    pub(super) fn send_burst(&mut self) -> Result<(), Violation> {
        for client in 0..self.workload.clients.len() {
            for ask in self.workload.clients[client].draw_burst(&self.env.settings) {
                let ask = self.resize(client, ask);
                self.submit(client, ask)?;
            }
        }
        Ok(())
    }

    pub(super) fn send_aimed(
        &mut self,
        client: usize,
        aim: Aim,
        path: &str,
    ) -> Result<(), Violation> {
        for ask in self.workload.clients[client].draw_aimed(aim, path, &self.env.settings) {
            self.submit(client, ask)?;
        }
        Ok(())
    }

    /// Draws the faults of one kind. Returns whether any of them was injected.
    pub(crate) fn inject_kind(&mut self, kind: FaultKind) -> Result<bool, Violation> {
        let mut uncounted = Some(kind);
        for fault in self.nemesis.draw(kind, &self.workload, lend!(self))? {
            if self.inject(&fault, uncounted)? {
                uncounted = None;
            }
        }
        Ok(uncounted.is_none())
    }

    /// Gives a client an operation, unless it cannot take one now.
    pub(crate) fn submit(&mut self, client: usize, ask: Ask) -> Result<(), Violation> {
        let op = self.op_now(client, ask);
        if self.refusal_of(&op).is_some() {
            return Ok(());
        }
        self.workload.clients[client].submit(&op.ask, &mut self.env.taps, context!(self))?;
        self.ops.push(op);
        self.flush()
    }

    fn op_now(&self, client: usize, ask: Ask) -> Op {
        Op {
            at: self.env.queue.now(),
            client,
            ask,
            line: Line::default(),
        }
    }

    /// Why the client cannot take this operation now.
    fn refusal_of(&self, op: &Op) -> Option<&'static str> {
        if self.migration.as_ref().is_some_and(|it| !it.allows(op)) {
            return Some("the Apache servers of the migration do not support the request");
        }
        match self.workload.clients.get(op.client) {
            None => Some("there is no such client"),
            Some(client) if !client.has_session() => {
                Some("the client's session had ended, and its next one had not begun")
            }
            Some(client) if !client.can_submit() => Some("the client was paused"),
            Some(_) => None,
        }
    }

    /// Submits a scripted request, and tells a scenario what became of it.
    pub(crate) fn play_request(
        &mut self,
        client: usize,
        ask: &Ask,
        line: &Line,
    ) -> Result<(), Violation> {
        // The pause between two sessions is random, so a scenario cannot plan around it.
        if self.env.playback.is_some()
            && !line.is_optional
            && let Some(client) = self.workload.clients.get_mut(client)
            && !client.has_session()
        {
            client.on_event(client.new_session(), &mut self.env.taps, context!(self))?;
        }
        let op = self.op_now(client, ask.clone());
        let refusal = self.refusal_of(&op);
        if let Some(playback) = &mut self.env.playback {
            let transcript = &mut self.env.notes.transcript;
            playback.on_turn(transcript, line);
            match refusal {
                Some(why) => playback.skip(transcript, op.at, line, why),
                None => playback.on_submitted(
                    transcript,
                    self.workload.clients[client].next_ticket(),
                    Op {
                        line: line.clone(),
                        ..op
                    },
                ),
            }
        }
        self.submit(client, ask.clone())
    }

    /// Injects a scripted fault, and tells a scenario what became of it.
    pub(crate) fn play_fault(
        &mut self,
        fault: &Fault,
        kind: Option<FaultKind>,
        line: &Line,
    ) -> Result<(), Violation> {
        let Some(playback) = &mut self.env.playback else {
            return self.inject(fault, kind).map(drop);
        };
        playback.miss = None;
        if !matches!(fault, Fault::Point { .. }) {
            playback.on_turn(&self.env.notes.transcript, line);
        }
        let (running, open) = (self.ensemble.running(), self.env.net.open());
        let injected = self.try_inject(fault, kind)?;
        let awaited = Awaited::by(fault, &running, &open, &self.ensemble.hosts, &self.env);
        let playback = self.env.playback.as_mut().expect("it was seen above");
        let miss = playback.miss.take();
        match injected.err().or(miss.as_deref()) {
            Some(why) => playback.skip(
                &mut self.env.notes.transcript,
                self.env.queue.now(),
                line,
                why,
            ),
            None => playback
                .awaited
                .extend(awaited.map(|it| (it, line.clone()))),
        }
        Ok(())
    }

    /// How many of the script's operations and faults have had their turn.
    pub(crate) fn played(&self) -> (usize, usize) {
        match self.director {
            Director::Seed => (0, 0),
            Director::Script { ops, faults, .. } => (ops, faults),
        }
    }

    fn schedule_scripted_op(&mut self) {
        if let Director::Script { script, ops, .. } = &self.director
            && let Some(op) = script.ops.get(*ops)
        {
            self.env.queue.at(op.at, Event::ScriptedOp);
        }
    }

    fn schedule_scripted_fault(&mut self) {
        if let Director::Script { script, faults, .. } = &self.director
            && let Some(injection) = script.faults.get(*faults)
        {
            self.env.queue.at(injection.at, Event::ScriptedFault);
        }
    }

    pub(crate) fn play_scripted_op(&mut self) -> Result<(), Violation> {
        let Director::Script { script, ops, .. } = &mut self.director else {
            return Ok(());
        };
        let op = script.ops[*ops].clone();
        *ops += 1;
        self.schedule_scripted_op();
        self.play_request(op.client, &op.ask, &op.line)
    }

    pub(crate) fn play_scripted_fault(&mut self) -> Result<(), Violation> {
        let Director::Script { script, faults, .. } = &mut self.director else {
            return Ok(());
        };
        let injection = script.faults[*faults].clone();
        *faults += 1;
        self.schedule_scripted_fault();
        self.play_fault(&injection.fault, injection.kind, &injection.line)
    }

    /// The run so far, as a script to play again.
    pub(crate) fn script(&self) -> Script {
        Script {
            seed: self.env.noise.seed(),
            profile: self.profile,
            knobs: self.env.settings.clone(),
            ops: self.ops.iter().cloned().collect(),
            faults: self.injector.log.iter().cloned().collect(),
            noise: self.env.noise.rules(),
        }
    }
}
