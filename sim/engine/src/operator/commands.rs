//! Runs the state machine of `vivarium members` over a [`Terminal`], which does its I/O, and
//! compares the result with the change that the operator wanted ([`Intent`]).

mod intent;

use self::intent::Intent;
use super::{Operator, note};
use crate::handle::Handle;
use crate::operator::terminal::{Login, Terminal, client_address};
use client_core::ClientRequest;
use ops_core::members::{CONFIG_PATH, Input, Members, Output};
use sim_environment::{Micros, SocketEvent};
use sim_oracles::reconfig::{RequestId, one_line, standing_refusal};
use sim_oracles::rule::Rule;
use sim_oracles::violation::Violation;
use sim_script::bound::Bound;
use std::time::Duration;
use zk_types::{ErrorCode, Instant, Member, Membership, PeerRole, ServerId};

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
    /// The address that is being asked for its status, and the last one that was seen to follow a
    /// leader.
    probed: Option<String>,
    caught_up: Option<String>,
    /// Whether the change was withheld because its new quorum would rely on a damaged disk. It is
    /// then not retried.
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

impl Operator {
    /// Repeats the unfinished command, or starts a new one.
    pub(super) fn start_members_command(&mut self, cx: &mut Handle<'_>) -> Result<(), Violation> {
        if self.commands.running.len() < RUNNING_MAX {
            let repeats = self.rng.percent(70);
            let repeated = self.commands.to_repeat.take_if(|_| repeats);
            let members = cx.ensemble.members();
            let (rng, servers) = (&mut self.rng, cx.ensemble.hosts.len());
            let intent = repeated.unwrap_or_else(|| Intent::draw(rng, &members, servers));
            self.launch(intent, cx)?;
        }
        Ok(())
    }

    pub(super) fn start_two_members_commands(
        &mut self,
        cx: &mut Handle<'_>,
    ) -> Result<(), Violation> {
        self.start_members_command(cx)?;
        self.start_members_command(cx)
    }

    pub(super) fn interrupt_members_command(
        &mut self,
        cx: &mut Handle<'_>,
    ) -> Result<(), Violation> {
        if let Some(run) = self.commands.running.pop() {
            self.interrupt(run, cx);
        }
        Ok(())
    }

    fn interrupt(&mut self, mut run: Run, cx: &mut Handle<'_>) {
        note(format!("interrupts `members {}`", run.intent), cx.env);
        cx.env.count("operator: members interrupted");
        run.terminal.kill(cx.env);
        self.commands.to_repeat = Some(run.intent);
    }

    fn launch(&mut self, intent: Intent, cx: &mut Handle<'_>) -> Result<(), Violation> {
        let (is_healed, tick) = (!cx.env.injects_faults(), cx.env.settings.tick);
        let rng = &mut self.rng;
        let mut servers: Vec<String> = (0..cx.ensemble.hosts.len()).map(client_address).collect();
        if !is_healed && rng.percent(40) {
            servers = vec![servers.swap_remove(rng.index(cx.ensemble.hosts.len()))];
        }
        let login = if rng.percent(4) {
            Login::Ordinary
        } else {
            Login::Super
        };
        let timeout = Duration::from_micros(rng.log_uniform(tick, 32 * tick));
        let (now, servers) = (Instant::from_micros(cx.env.queue.now()), servers.join(","));
        note(format!("runs `members -s {servers} {intent}`"), cx.env);
        match Members::new(now, &intent.command(), &servers, timeout) {
            Ok(machine) => self.commands.running.push(Run {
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

    pub(super) fn drive_commands(
        &mut self,
        inbox: &[SocketEvent],
        cx: &mut Handle<'_>,
    ) -> Result<(), Violation> {
        // Once faults have ended, the operator repeats the unfinished command until it has a
        // result.
        if !cx.env.injects_faults()
            && self.commands.running.is_empty()
            && let Some(intent) = self.commands.to_repeat.take()
        {
            self.launch(intent, cx)?;
        }
        for run in std::mem::take(&mut self.commands.running) {
            self.drive_command(run, inbox, cx)?;
        }
        Ok(())
    }

    fn drive_command(
        &mut self,
        mut run: Run,
        mut inbox: &[SocketEvent],
        cx: &mut Handle<'_>,
    ) -> Result<(), Violation> {
        let now = Instant::from_micros(cx.env.queue.now());
        run.machine.handle(now, Input::Timeout);
        let mut bound = Bound::default();
        loop {
            bound.step();
            if let Some(answer) = run.terminal.poll(std::mem::take(&mut inbox), cx.env) {
                self.observe_answer(&mut run, &answer, cx)?;
                run.machine.handle(now, answer);
            }
            let Some(output) = run.machine.poll_output() else {
                self.commands.running.push(run);
                return Ok(());
            };
            match output {
                Output::Connect(servers) => run.terminal.connect(&servers, &mut self.rng, cx.env),
                Output::ReadConfig => {
                    let path = CONFIG_PATH.to_owned();
                    let sync = ClientRequest::Sync { path: path.clone() };
                    let read = ClientRequest::GetData { path, watch: None };
                    run.terminal.request(vec![sync, read], cx.env);
                }
                Output::Reconfig {
                    joining,
                    leaving,
                    version,
                } => {
                    self.send_reconfig(&mut run, (joining, leaving), version, cx)?;
                    // The worst moment for an interruption: the request is on its way.
                    if cx.env.injects_faults() && self.rng.percent(8) {
                        self.interrupt(run, cx);
                        return Ok(());
                    }
                }
                Output::AskStatus(address) => {
                    run.terminal.ask_status(&address, cx.env);
                    run.probed = Some(address);
                }
                Output::AskEnsemble(address) => run.terminal.ask_ensemble(&address, cx.env),
                Output::Log(text) => note(format!("reads: {text}"), cx.env),
                Output::Listed(_) => {}
                Output::Finished(result) => return self.finish_command(run, result, cx),
                _ => unreachable!("the simulator is built with its version of ops-core"),
            }
        }
    }

    fn observe_answer(
        &mut self,
        run: &mut Run,
        answer: &Input,
        cx: &mut Handle<'_>,
    ) -> Result<(), Violation> {
        let (request, probed) = (run.request.take(), run.probed.take());
        if let (Some(id), Input::Rejected(code)) = (request, answer) {
            // As in Apache, an ensemble with groups accepts only whole lists.
            let has_groups = run.seen.as_ref().is_some_and(|(_, last)| last.has_groups());
            let expected = standing_refusal(&cx.env.settings)
                .or(has_groups.then_some(ErrorCode::BadArguments));
            cx.ensemble
                .reconfigs
                .rejected(id, *code, expected, &cx.env.settings)?;
        }
        let Input::Answered(text) = answer else {
            return Ok(());
        };
        if let Some(id) = request {
            cx.ensemble.reconfigs.accepted(id, text)?;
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
        cx: &mut Handle<'_>,
    ) -> Result<(), Violation> {
        let (first, last) = run.seen.as_ref().expect("a command reads before it writes");
        let next = after_change(last, joining.as_deref(), leaving.as_deref());
        let caught_up = run.caught_up.take();
        for (id, _) in next.voters().filter(|(id, _)| !is_voter(last, *id)) {
            let server = usize::try_from(id.0 - 1).expect("few servers");
            cx.env.count("operator: vote given");
            run.intent.check_vote(id, first)?;
            Rule::CaughtUpVoter.checked();
            if caught_up != Some(client_address(server)) {
                let seen = format!("`members {}` gives server {id} a vote", run.intent);
                return Err(Rule::CaughtUpVoter.violated(seen));
            }
        }
        // A list without voters is rejected, and needs no fault budget.
        if next.voters().next().is_some() && run.terminal.login() == Login::Super {
            if cx
                .ensemble
                .oracles
                .relies_on_hidden_damage(&next, &cx.ensemble.hosts)?
            {
                let now = Instant::from_micros(cx.env.queue.now());
                let reason = format!("the fault budget holds back {}", one_line(&next));
                run.machine.handle(now, Input::Failed(reason));
                run.is_held_back = !cx.env.injects_faults();
                return Ok(());
            }
            run.request = Some(cx.ensemble.reconfigs.sent(last.version(), next));
        }
        let request = ClientRequest::Reconfig {
            joining,
            leaving,
            members: None,
            version,
        };
        run.terminal.request(vec![request], cx.env);
        Ok(())
    }

    fn finish_command(
        &mut self,
        mut run: Run,
        result: Result<String, String>,
        cx: &mut Handle<'_>,
    ) -> Result<(), Violation> {
        run.terminal.close(cx.env);
        match result {
            Ok(output) => {
                cx.env.count("operator: members succeeded");
                note(format!("sees `members {}` succeed", run.intent), cx.env);
                let (first, last) = run.seen.expect("a command reads before it succeeds");
                run.intent.check_result(&first, &last, &output)
            }
            Err(message) => {
                cx.env.count("operator: members failed");
                note(
                    format!("sees `members {}` fail: {message}", run.intent),
                    cx.env,
                );
                if message.starts_with("timed out") && !run.is_held_back {
                    self.commands.to_repeat = Some(run.intent);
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
