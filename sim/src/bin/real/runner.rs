//! Runs a scenario on real servers: passes requests to the clients, and faults to the launcher, a
//! separate process that controls the servers and the proxies between them.

use super::client::{Capture, ClientEvent, RealClient};
use super::clock::Clock;
use super::ending::{Failure, logs_of, paths};
use super::launcher::{Launcher, Layout};
use super::monitor::{Mode, Monitor};
use sim::real::{Direction, Evidence, Leadership, Operation, Plan, Target, durable};
use sim::{Fact, Line, Micros};
use std::collections::BTreeMap;
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// The scheduled end of a fault.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Repair {
    Start(usize),
    Continue(usize),
    Unblock(usize),
}

pub(crate) struct Outcome {
    pub(crate) evidence: Evidence,
    /// A failure that the evidence does not show.
    pub(crate) failure: Option<Failure>,
}

pub(crate) struct Runner {
    pub(crate) plan: Plan,
    pub(crate) target: Target,
    pub(crate) launcher: Launcher,
    pub(crate) layout: Layout,
    pub(crate) clock: Clock,
    pub(crate) monitor: Monitor,
    pub(crate) clients: Vec<RealClient>,
    pub(crate) capture: Capture,
    /// Whether each server has a process.
    pub(crate) is_running: Vec<bool>,
    is_paused: Vec<bool>,
    /// Servers that lost their data and have not served since, with the time of the loss.
    wiped_at: BTreeMap<usize, Micros>,
    /// The blocked directions of each partition. `Repair::Unblock` holds an index into this list.
    partitions: Vec<Vec<Direction>>,
    repairs: Vec<(Micros, Repair)>,
    leaders: BTreeMap<u32, Leadership>,
    modes: Vec<Option<Mode>>,
    /// The skipped lines and wrong replies that fail the scenario.
    complaints: Vec<String>,
    /// Off for a seed, and during the final probes, whose requests are not shown either.
    pub(crate) shows_watch_events: bool,
    is_verbose: bool,
}

impl Runner {
    /// Starts the servers; time begins when all servers serve.
    pub(crate) fn new(
        plan: Plan,
        target: Target,
        mut launcher: Launcher,
        is_verbose: bool,
    ) -> Result<Self, String> {
        // An additional client per server inspects the server at the end.
        let layout = launcher.prepare(&plan, plan.clients + plan.servers)?;
        let clock = Clock::start();
        let client = |index: usize| {
            let proxies = layout.clients[index].iter().copied().enumerate().collect();
            RealClient::new(index, proxies, plan.session_timeout)
        };
        Ok(Runner {
            monitor: Monitor::start(&layout.servers, clock),
            clients: (0..plan.clients).map(client).collect(),
            capture: Capture::default(),
            is_running: vec![true; plan.servers],
            is_paused: vec![false; plan.servers],
            wiped_at: BTreeMap::new(),
            partitions: Vec::new(),
            repairs: Vec::new(),
            leaders: BTreeMap::new(),
            complaints: Vec::new(),
            shows_watch_events: plan.timed.iter().all(|(.., line)| line.number > 0),
            modes: vec![None; plan.servers],
            plan,
            target,
            launcher,
            layout,
            clock,
            is_verbose,
        })
    }

    pub(crate) fn run(mut self) -> Result<Outcome, String> {
        let timed = std::mem::take(&mut self.plan.timed);
        // These come from `when` lines: they run in order, each as soon as its condition is true.
        let anchored = std::mem::take(&mut self.plan.anchored);
        let operations = timed.iter().map(|(_, operation, _)| operation);
        let paths = paths(operations.chain(anchored.iter().map(|(_, operation, _)| operation)));
        let (mut timed, mut anchored) = (timed.iter().peekable(), anchored.iter().peekable());
        // A client that first dialled another server than `point` names would leave a session there.
        while let Some((_, operation, line)) = timed.next_if(|it| it.0 == 0) {
            self.play(operation, line)?;
        }
        let mut now = self.clock.now();
        for client in &mut self.clients {
            client.start(now, &mut self.capture);
        }
        while now < self.plan.ends {
            now = self.poll()?;
            let ends = self.plan.ends;
            while let Some((_, operation, line)) = timed.next_if(|it| it.0 <= now.min(ends)) {
                self.play(operation, line)?;
            }
            while let Some((fact, operation, line)) = anchored.peek()
                && self.is_true(fact)?
            {
                self.play(operation, line)?;
                anchored.next();
            }
        }
        for (.., line) in timed {
            self.skip(line, "it does not come before `faults end`");
        }
        if let Some((fact, ..)) = anchored.peek() {
            let why = format!("`{fact}` never held while the faults lasted");
            for (.., line) in anchored {
                self.skip(line, &why);
            }
        }
        self.heal()?;
        let mut failure = self.check_recovery(&paths)?;
        self.check_replies();
        if failure.is_none() && !self.complaints.is_empty() {
            failure = Some(Failure::scenario(self.complaints.join("\n")));
        }
        self.finish(failure)
    }

    /// Runs after the recovery, so that a late reply can be told from a missing one.
    fn check_replies(&mut self) {
        for (index, client) in self.clients.iter().enumerate() {
            for request in client.requests.values() {
                if request.reply.is_none() {
                    self.log(&format!("c{} {} -> no reply", index + 1, request.text));
                }
                let failed_set_up = request.failed_set_up(index, &self.plan.expected_lines);
                self.complaints.extend(failed_set_up);
                self.complaints.extend(request.complaint(self.plan.ends));
            }
        }
    }

    fn finish(mut self, failure: Option<Failure>) -> Result<Outcome, String> {
        for client in &self.clients {
            client.mark_open(&mut self.capture);
        }
        let ended = self.clock.now();
        let died = self.launcher.exited()?;
        for server in 0..self.plan.servers {
            if self.is_running[server] {
                self.launcher.control("kill", server)?;
            }
        }
        let failure = died.map(Failure::server).or(failure);
        let homes = self.layout.homes.iter();
        let evidence = Evidence {
            target: self.target,
            tick: self.plan.tick,
            began_ms: self.clock.began_ms(),
            ended,
            conversations: self.capture.conversations,
            logs: homes.map(|home| logs_of(home)).collect(),
            leaders: self.leaders.into_values().collect(),
        };
        Ok(Outcome { evidence, failure })
    }

    /// Waits briefly, polls the clients and servers, and ends the faults that are due. Returns
    /// the time up to which that is done.
    pub(crate) fn poll(&mut self) -> Result<Micros, String> {
        self.clock.wait(POLL_INTERVAL);
        let now = self.clock.now();
        for client in &mut self.clients {
            client.poll(now, &mut self.capture);
        }
        self.log_client_events();
        self.record_modes();
        let scheduled = std::mem::take(&mut self.repairs);
        for (at, repair) in scheduled {
            if at > now {
                self.repairs.push((at, repair));
                continue;
            }
            self.repair(repair)?;
        }
        Ok(now)
    }

    fn repair(&mut self, repair: Repair) -> Result<(), String> {
        match repair {
            Repair::Start(server) => {
                self.log(&format!("s{} starts", server + 1));
                self.launcher.control("start", server)?;
                self.is_running[server] = true;
            }
            Repair::Continue(server) => {
                if self.is_paused[server] && self.is_running[server] {
                    self.launcher.control("cont", server)?;
                }
                self.is_paused[server] = false;
            }
            Repair::Unblock(number) => {
                self.partitions[number].clear();
                self.launcher.block(&self.partitions.concat())?;
            }
        }
        Ok(())
    }

    /// Records changes of mode, and the leader of each epoch.
    fn record_modes(&mut self) {
        for server in 0..self.plan.servers {
            let view = self.monitor.view(server);
            let serves = view.serves.filter(|_| self.is_running[server]);
            if let Some((mode, zxid)) = serves {
                let epoch = u32::try_from(zxid >> 32).unwrap_or(u32::MAX);
                if mode != Mode::Follower && epoch > 0 {
                    self.leaders.entry(epoch).or_insert(Leadership {
                        epoch,
                        server,
                        since: self.clock.now(),
                    });
                }
                let wiped_at = self.wiped_at.get(&server);
                if wiped_at.is_some_and(|since| view.polled_at > *since) {
                    self.wiped_at.remove(&server);
                }
            }
            let mode = serves.map(|(mode, _)| mode);
            if self.modes[server] != mode {
                self.modes[server] = mode;
                let text = match mode {
                    Some(Mode::Leader) => "leads",
                    Some(Mode::Follower) => "follows",
                    Some(Mode::Standalone) => "serves alone",
                    None => "is not serving",
                };
                self.log(&format!("s{} {text}", server + 1));
            }
        }
    }

    fn is_true(&self, fact: &Fact) -> Result<bool, String> {
        let mode = |server: usize| {
            let view = self.monitor.view(server);
            let serves = view.serves.filter(|_| self.is_running[server]);
            serves.map(|(mode, _)| mode)
        };
        Ok(match *fact {
            Fact::Durable { server, zxid } => {
                let files = logs_of(&self.layout.homes[server]);
                durable(self.target, &files) >= zxid
            }
            Fact::Applied { server, zxid } => {
                let serves = self.monitor.view(server).serves;
                serves.is_some_and(|(_, applied)| applied >= zxid.0)
            }
            Fact::Leads(server) => matches!(mode(server), Some(Mode::Leader | Mode::Standalone)),
            Fact::Follows(server) => mode(server) == Some(Mode::Follower),
            Fact::Looks(server) => {
                let view = self.monitor.view(server);
                self.is_running[server] && view.is_reachable && view.serves.is_none()
            }
            Fact::IsDown(server) => !self.is_running[server],
            Fact::Connected(client) => self.clients[client].is_connected(),
            Fact::Answered { client, count } => self.clients[client].answered >= count,
            Fact::Sees {
                client,
                ref event,
                count,
            } => self.clients[client]
                .seen
                .get(event)
                .is_some_and(|seen| *seen >= count),
        })
    }

    fn play(&mut self, operation: &Operation, line: &Line) -> Result<(), String> {
        match self.refusal_of(operation) {
            Some(why) => self.skip(line, why),
            None => self.perform(operation, line)?,
        }
        Ok(())
    }

    fn skip(&mut self, line: &Line, why: &str) {
        // The actions of a seed have no lines.
        if line.number > 0 {
            self.log(&format!("skipped line {}, because {why}", line.number));
        }
        self.complaints.extend(line.complaint(why));
    }

    /// Why the operation cannot happen now.
    fn refusal_of(&self, operation: &Operation) -> Option<&'static str> {
        match *operation {
            Operation::Ask { client, .. } => (!self.clients[client].can_execute(self.clock.now()))
                .then_some("the client was paused, or between two sessions"),
            // As in simulation, at most a minority may have lost its data.
            Operation::Kill {
                server,
                wipes: true,
                ..
            } => {
                let wiped = self.wiped_at.len() + usize::from(!self.wiped_at.contains_key(&server));
                (wiped > (self.plan.servers - 1) / 2)
                    .then_some("too many servers had lost their data")
            }
            Operation::Kill { server, .. } | Operation::Pause { server, .. }
                if !self.is_running[server] =>
            {
                Some("the server was down")
            }
            Operation::Pause { server, .. } => {
                self.is_paused[server].then_some("the server was paused already")
            }
            Operation::Disconnect { ref clients, .. } => (clients.is_empty()
                || *clients.end() >= self.plan.clients)
                .then_some("there are no such clients"),
            Operation::Kill { .. }
            | Operation::PauseClient { .. }
            | Operation::Point { .. }
            | Operation::Block { .. } => None,
        }
    }

    fn perform(&mut self, operation: &Operation, line: &Line) -> Result<(), String> {
        let now = self.clock.now();
        match operation {
            Operation::Ask { client, ask } => {
                self.clients[*client].execute(ask, line, now, &mut self.capture);
            }
            Operation::Kill {
                server,
                wipes,
                back,
            } => self.kill(*server, *wipes, *back)?,
            Operation::Pause { server, length } => {
                self.log(&format!("s{} is paused", server + 1));
                self.launcher.control("stop", *server)?;
                self.is_paused[*server] = true;
                self.repairs.push((now + length, Repair::Continue(*server)));
            }
            Operation::PauseClient { client, length } => {
                self.log(&format!("c{} is paused", client + 1));
                self.clients[*client].pause_until(now + length);
            }
            Operation::Point { client, server } => {
                self.log(&format!("c{} is pointed at s{}", client + 1, server + 1));
                self.clients[*client].point_at(Some(*server), now, &mut self.capture);
            }
            Operation::Disconnect { clients, length } => {
                for client in clients.clone() {
                    self.log(&format!("c{} is disconnected and paused", client + 1));
                    self.clients[client].cut();
                    self.clients[client].pause_until(now + length);
                }
            }
            Operation::Block { ways, length } => {
                self.log(&format!("{} directions are blocked", ways.len()));
                self.repairs
                    .push((now + length, Repair::Unblock(self.partitions.len())));
                self.partitions.push(ways.clone());
                self.launcher.block(&self.partitions.concat())?;
            }
        }
        Ok(())
    }

    fn kill(&mut self, server: usize, wipes: bool, back: Option<Micros>) -> Result<(), String> {
        let now = self.clock.now();
        let name = format!("s{}", server + 1);
        if self.is_running[server] {
            self.log(&format!("{name} is killed"));
            self.launcher.control("kill", server)?;
            self.is_running[server] = false;
            self.is_paused[server] = false;
        }
        if wipes {
            self.log(&format!("{name} loses its data"));
            self.launcher.control("wipe", server)?;
            self.wiped_at.insert(server, now);
        }
        if let Some(back) = back {
            self.repairs
                .retain(|(_, repair)| *repair != Repair::Start(server));
            self.repairs.push((now + back, Repair::Start(server)));
        }
        Ok(())
    }

    /// Ends all faults.
    fn heal(&mut self) -> Result<(), String> {
        self.log("all healed");
        self.repairs.clear();
        self.partitions.clear();
        self.launcher.block(&[])?;
        for server in 0..self.plan.servers {
            if !self.is_running[server] {
                self.repair(Repair::Start(server))?;
            }
            self.repair(Repair::Continue(server))?;
        }
        for client in &mut self.clients {
            client.pause_until(0);
            client.point_at(None, self.clock.now(), &mut self.capture);
        }
        Ok(())
    }

    fn log_client_events(&mut self) {
        for index in 0..self.plan.clients {
            for event in std::mem::take(&mut self.clients[index].events) {
                let text = match event {
                    ClientEvent::Watch(_) if !self.shows_watch_events => continue,
                    ClientEvent::Text(text) | ClientEvent::Watch(text) => text,
                };
                self.log(&format!("c{} {text}", index + 1));
            }
        }
    }

    pub(crate) fn log(&self, text: &str) {
        if self.is_verbose {
            let now = self.clock.now();
            println!("{:4}.{:06} {text}", now / 1_000_000, now % 1_000_000);
        }
    }
}
