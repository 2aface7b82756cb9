//! `vivarium members`: runs [`Members`] machines, and compares what they do with what the operator meant.

mod intent;

use self::intent::Intent;
use crate::operator::reconfig_oracle::{RequestId, one_line};
use crate::operator::terminal::{Login, Terminal, client_address};
use crate::world::World;
use client_core::ClientRequest;
use ops_core::members::{CONFIG_PATH, Input, Members, Output};
use sim_core::internal::{Micros, SocketEvent};
use sim_oracles::rule::Rule;
use sim_oracles::violation::Violation;
use std::time::Duration;
use zk_types::{Instant, Member, Membership, PeerRole, ServerId};

const RUNNING_MAX: usize = 3;

/// The commands that run, and the last one that was interrupted or timed out.
#[derive(Clone, Debug, Default)]
pub(super) struct Commands {
    running: Vec<Run>,
    to_repeat: Option<Intent>,
}

#[derive(Clone, Debug)]
struct Run {
    intent: Intent,
    machine: Members,
    terminal: Terminal,
    /// The members as the command saw them first and last.
    seen: Option<(Membership, Membership)>,
    /// The reconfiguration that awaits its answer.
    request: Option<RequestId>,
    /// The address that is being asked for its status, and the last one that was seen to follow a leader.
    probed: Option<String>,
    caught_up: Option<String>,
    /// Whether the fault budget forbids its change, which may last for the rest of the run.
    is_held_back: bool,
}

impl Commands {
    pub(super) fn unfinished(&self) -> Option<&'static str> {
        (!self.running.is_empty() || self.to_repeat.is_some()).then_some("a members command")
    }

    pub(super) fn deadline(&self) -> Option<Micros> {
        let deadlines = self.running.iter().flat_map(|run| {
            let machine = run.machine.next_deadline().map(Instant::as_micros);
            [machine, run.terminal.deadline()]
        });
        deadlines.flatten().min()
    }
}

impl World {
    /// Repeats the unfinished command, or starts a new one.
    pub(super) fn start_members_command(&mut self) -> Result<(), Violation> {
        if self.operator.commands.running.len() < RUNNING_MAX {
            let repeats = self.operator.rng.percent(70);
            let repeated = self.operator.commands.to_repeat.take_if(|_| repeats);
            let members = self.members_in_force();
            let (rng, servers) = (&mut self.operator.rng, self.hosts.len());
            let intent = repeated.unwrap_or_else(|| Intent::draw(rng, &members, servers));
            self.launch(intent)?;
        }
        Ok(())
    }

    pub(super) fn start_two_members_commands(&mut self) -> Result<(), Violation> {
        self.start_members_command()?;
        self.start_members_command()
    }

    pub(super) fn interrupt_members_command(&mut self) -> Result<(), Violation> {
        if let Some(run) = self.operator.commands.running.pop() {
            self.interrupt(run);
        }
        Ok(())
    }

    fn interrupt(&mut self, mut run: Run) {
        self.note_operator(format!("interrupts `members {}`", run.intent));
        self.nemesis.count("operator: members interrupted");
        run.terminal.kill(self);
        self.operator.commands.to_repeat = Some(run.intent);
    }

    fn launch(&mut self, intent: Intent) -> Result<(), Violation> {
        let (is_healed, tick) = (!self.injects_faults(), self.settings.tick);
        let rng = &mut self.operator.rng;
        let mut servers: Vec<String> = (0..self.hosts.len()).map(client_address).collect();
        if !is_healed && rng.percent(40) {
            servers = vec![servers.swap_remove(rng.index(self.hosts.len()))];
        }
        let login = if rng.percent(4) {
            Login::Ordinary
        } else {
            Login::Super
        };
        let timeout = Duration::from_micros(rng.log_uniform(tick, 32 * tick));
        let (now, servers) = (Instant::from_micros(self.queue.now()), servers.join(","));
        self.note_operator(format!("runs `members -s {servers} {intent}`"));
        match Members::new(now, &intent.command(), &servers, timeout) {
            Ok(machine) => self.operator.commands.running.push(Run {
                intent,
                machine,
                terminal: Terminal::new(login),
                seen: None,
                request: None,
                probed: None,
                caught_up: None,
                is_held_back: false,
            }),
            Err(message) => intent.check_malformed(&message)?,
        }
        Ok(())
    }

    pub(super) fn drive_commands(&mut self, inbox: &[SocketEvent]) -> Result<(), Violation> {
        // Once faults have ended, the operator repeats the unfinished command until it has a result.
        if !self.injects_faults()
            && self.operator.commands.running.is_empty()
            && let Some(intent) = self.operator.commands.to_repeat.take()
        {
            self.launch(intent)?;
        }
        for run in std::mem::take(&mut self.operator.commands.running) {
            self.drive_command(run, inbox)?;
        }
        Ok(())
    }

    fn drive_command(&mut self, mut run: Run, mut inbox: &[SocketEvent]) -> Result<(), Violation> {
        let now = Instant::from_micros(self.queue.now());
        run.machine.handle(now, Input::Timeout);
        loop {
            if let Some(answer) = run.terminal.poll(std::mem::take(&mut inbox), self) {
                self.observe_answer(&mut run, &answer)?;
                run.machine.handle(now, answer);
            }
            let Some(output) = run.machine.poll_output() else {
                self.operator.commands.running.push(run);
                return Ok(());
            };
            match output {
                Output::Connect(servers) => run.terminal.connect(&servers, self),
                Output::ReadConfig => {
                    let path = CONFIG_PATH.to_owned();
                    let sync = ClientRequest::Sync { path: path.clone() };
                    let read = ClientRequest::GetData { path, watch: None };
                    run.terminal.request(vec![sync, read], self);
                }
                Output::Reconfig {
                    joining,
                    leaving,
                    version,
                } => {
                    self.send_reconfig(&mut run, (joining, leaving), version)?;
                    // The worst moment for an interruption: the request is on its way.
                    if self.injects_faults() && self.operator.rng.percent(8) {
                        self.interrupt(run);
                        return Ok(());
                    }
                }
                Output::AskStatus(address) => {
                    run.terminal.ask_status(&address, self);
                    run.probed = Some(address);
                }
                Output::AskEnsemble(address) => run.terminal.ask_ensemble(&address, self),
                Output::Log(text) => self.note_operator(format!("is told: {text}")),
                Output::Listed(_) => {}
                Output::Finished(result) => return self.finish_command(run, result),
                _ => unreachable!("the simulator is built with its version of ops-core"),
            }
        }
    }

    fn observe_answer(&mut self, run: &mut Run, answer: &Input) -> Result<(), Violation> {
        let (request, probed) = (run.request.take(), run.probed.take());
        if let (Some(id), Input::Rejected(_)) = (request, answer) {
            self.operator.oracle.rejected(id);
        }
        let Input::Answered(text) = answer else {
            return Ok(());
        };
        if let Some(id) = request {
            self.operator.oracle.accepted(id, text)?;
        }
        if probed.is_some() {
            let follows = |mode| text.contains(&format!("Mode: {mode}"));
            run.caught_up =
                probed.filter(|_| ["observer", "follower", "leader"].into_iter().any(follows));
        } else if let Some(members) = Membership::parse(text).ok().filter(|all| !all.is_empty()) {
            let first = run.seen.take().map_or(members.clone(), |(first, _)| first);
            run.seen = Some((first, members));
        }
        Ok(())
    }

    fn send_reconfig(
        &mut self,
        run: &mut Run,
        (joining, leaving): (Option<String>, Option<String>),
        version: Option<i64>,
    ) -> Result<(), Violation> {
        let (first, last) = run.seen.as_ref().expect("a command reads before it writes");
        let next = after_change(last, joining.as_deref(), leaving.as_deref());
        let caught_up = run.caught_up.take();
        for (id, _) in next.voters().filter(|(id, _)| !is_voter(last, *id)) {
            let server = usize::try_from(id.0 - 1).expect("few servers");
            self.nemesis.count("operator: vote given");
            run.intent.check_vote(id, first)?;
            if caught_up != Some(client_address(server)) {
                let seen = format!("`members {}` gives server {id} a vote", run.intent);
                return Err(Rule::CaughtUpVoter.violated(seen));
            }
        }
        // A list without voters is rejected, and needs no fault budget.
        if next.voters().next().is_some() && run.terminal.login() == Login::Super {
            if !self.oracles.may_decide(&next, &self.hosts)? {
                let now = Instant::from_micros(self.queue.now());
                let reason = format!("the fault budget holds back {}", one_line(&next));
                run.machine.handle(now, Input::Failed(reason));
                run.is_held_back = !self.injects_faults();
                return Ok(());
            }
            run.request = Some(self.operator.oracle.sent(last.version(), next));
        }
        let request = ClientRequest::Reconfig {
            joining,
            leaving,
            members: None,
            version,
        };
        run.terminal.request(vec![request], self);
        Ok(())
    }

    fn finish_command(
        &mut self,
        mut run: Run,
        result: Result<String, String>,
    ) -> Result<(), Violation> {
        run.terminal.close(self);
        match result {
            Ok(output) => {
                self.nemesis.count("operator: members succeeded");
                self.note_operator(format!("sees `members {}` succeed", run.intent));
                let (first, last) = run.seen.expect("a command reads before it succeeds");
                run.intent.check_result(&first, &last, &output)
            }
            Err(message) => {
                self.nemesis.count("operator: members failed");
                self.note_operator(format!("sees `members {}` fail: {message}", run.intent));
                if message.starts_with("timed out") && !run.is_held_back {
                    self.operator.commands.to_repeat = Some(run.intent);
                }
                Ok(())
            }
        }
    }
}

fn is_voter(members: &Membership, id: ServerId) -> bool {
    role_of(members, id) == Some(PeerRole::Participant)
}

fn role_of(members: &Membership, id: ServerId) -> Option<PeerRole> {
    members.get(id).map(|member: &Member| member.role)
}

/// The members after an incremental change.
fn after_change(members: &Membership, joining: Option<&str>, leaving: Option<&str>) -> Membership {
    let stays = |(id, _): &(ServerId, &Member)| leaving != Some(&id.to_string());
    let lines = members.iter().filter(stays);
    let lines: String = lines
        .map(|(id, member)| format!("server.{id}={member}\n"))
        .collect();
    // Of two lines for one server, the later one counts.
    Membership::parse(&(lines + joining.unwrap_or_default())).expect("the lines are well formed")
}
