//! A simulated administrator, who changes members, takes backups and restores them while faults
//! happen, and sometimes makes mistakes. The commands are the real `ops-core` state machines. Only
//! the `operator` profile uses it.

mod backup;
mod backup_oracle;
mod commands;
mod refound;
mod requests;
mod template;
mod terminal;
mod undo;

use self::backup::Backups;
use self::commands::Commands;
use self::requests::RawRequest;
use crate::environment::Environment;
use crate::event::Event;
use crate::handle::Handle;
use crate::nemesis::weighted_index;
use sim_environment::{Micros, Rng, START_WALL_MS, SocketEvent};
use sim_oracles::violation::Violation;
use sim_script::draws::Stream;
use zk_types::ServerId;
use zk_types::WallTime;

#[derive(Clone, Debug)]
pub(crate) struct Operator {
    rng: Rng,
    /// When the next action starts.
    acts_at: Micros,
    /// The earliest [`Event::Operator`] in the queue.
    wakes_at: Option<Micros>,
    /// Events on its connections that it has yet to handle.
    inbox: Vec<SocketEvent>,
    commands: Commands,
    requests: Vec<RawRequest>,
    backups: Backups,
    reinstall: Option<template::Reinstall>,
}

type Action = fn(&mut Operator, &mut Handle<'_>) -> Result<(), Violation>;

/// The actions and their weights.
const ACTIONS: [(u64, Action); 13] = [
    (24, Operator::start_members_command),
    (6, Operator::start_two_members_commands),
    (5, Operator::interrupt_members_command),
    (5, Operator::send_valid_reconfigs),
    (14, Operator::send_invalid_reconfig),
    (8, Operator::start_backup),
    (8, Operator::back_up_a_past_moment),
    (8, Operator::delete_subtree),
    (16, Operator::start_restore),
    (3, Operator::interrupt_restore),
    (10, Operator::start_from_old_template),
    (4, Operator::refound_a_copy),
    (2, Operator::lose_majority_and_refound),
];

impl Operator {
    pub(crate) fn new(seed: u64) -> Operator {
        Operator {
            rng: Rng::new(seed, Stream::Operator, 0),
            acts_at: 0,
            wakes_at: None,
            inbox: Vec::new(),
            commands: Commands::default(),
            requests: Vec::new(),
            backups: Backups::default(),
            reinstall: None,
        }
    }

    pub(crate) fn receive(&mut self, event: SocketEvent) {
        self.inbox.push(event);
    }

    pub(crate) fn has_input(&self) -> bool {
        !self.inbox.is_empty()
    }

    /// What the operator has yet to finish.
    pub(crate) fn unfinished(&self) -> Option<String> {
        let request = (!self.requests.is_empty()).then_some("a reconfig request");
        let what = request.or(self.commands.unfinished());
        let what = what.or(self.backups.unfinished())?;
        Some(format!("the operator has not finished {what}"))
    }

    fn draw_action(&mut self) -> Action {
        let weights = ACTIONS.map(|(weight, _)| weight);
        let (_, action) = ACTIONS[weighted_index(&mut self.rng, &weights)];
        action
    }

    /// Checks the servers' member lists, and starts a random action if one is due.
    pub(crate) fn act(&mut self, cx: &mut Handle<'_>) -> Result<(), Violation> {
        for (server, host) in cx.ensemble.hosts.iter().enumerate() {
            if let Some((current, pending)) = host.replica().map(|replica| replica.known_members())
            {
                cx.ensemble
                    .reconfigs
                    .check(server, current, pending, &cx.env.settings)?;
            }
        }
        let now = cx.env.queue.now();
        if cx.env.injects_faults() && now >= self.acts_at {
            let mean = cx.env.settings.faults_end / 30;
            self.acts_at = now + self.rng.range(1, 2 * mean);
            self.draw_action()(self, cx)?;
        }
        Ok(())
    }

    /// Advances everything that is in progress.
    pub(crate) fn drive(&mut self, cx: &mut Handle<'_>) -> Result<(), Violation> {
        let inbox = std::mem::take(&mut self.inbox);
        self.finish_reinstall(cx);
        self.drive_commands(&inbox, cx)?;
        self.drive_requests(&inbox, cx)?;
        self.drive_backups(cx)
    }

    pub(crate) fn set_timer(&mut self, cx: &mut Handle<'_>) {
        let now = cx.env.queue.now();
        let acts_at = cx.env.injects_faults().then_some(self.acts_at);

        let requests = self.requests.iter().map(RawRequest::deadline);
        let others = [
            acts_at,
            self.commands.deadline(),
            self.backups.deadline(now),
        ];
        let Some(due) = requests.chain(others).flatten().min() else {
            return;
        };
        let due = due.max(now + 1);
        if self.wakes_at.is_none_or(|at| at <= now || due < at) {
            self.wakes_at = Some(due);
            cx.env.queue.at(due, Event::Operator);
        }
    }
}

fn id_of(server: usize) -> ServerId {
    ServerId(u64::try_from(server + 1).expect("few servers"))
}

/// The operator's machine has the right time.
fn true_wall(now: Micros) -> WallTime {
    WallTime(START_WALL_MS + i64::try_from(now / 1_000).expect("runs are short"))
}

/// Adds a line to the run's event log and to its trace hash.
fn note(text: String, env: &mut Environment) {
    env.trace_hash.push(env.queue.now(), 60, 0, text.as_bytes());
    env.note("operator", text);
}
