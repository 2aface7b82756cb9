//! The operator of the profile `operator`. It runs the real `ops-core` machines while faults strike, and makes mistakes.
//! The rules O1 to O11 of `oracles.md` judge the results.

mod backup;
mod backup_oracle;
mod commands;
mod reconfig_oracle;
mod refound;
mod requests;
mod template;
mod terminal;
mod undo;

use self::backup::Backups;
use self::commands::Commands;
use self::reconfig_oracle::ReconfigOracle;
use self::requests::RawRequest;
use crate::host::Host;
use crate::world::{Event, World};
use sim_core::internal::{ConnNumber, Micros, Rng, SocketEvent};
use sim_oracles::collections::SortedSet;
use sim_oracles::violation::Violation;
use sim_script::draws::Stream;
use zk_types::{Membership, ServerId};

/// The operator's state. In other profiles it stays idle.
#[derive(Clone, Debug)]
pub(crate) struct Operator {
    rng: Rng,
    /// When the operator starts something new.
    acts_at: Micros,
    /// The earliest [`Event::Operator`] in the queue.
    wakes_at: Option<Micros>,
    /// Its connections, and what has arrived on them.
    conns: SortedSet<ConnNumber>,
    inbox: Vec<SocketEvent>,
    commands: Commands,
    requests: Vec<RawRequest>,
    backups: Backups,
    oracle: ReconfigOracle,
}

/// Something that the operator starts.
type Action = fn(&mut World) -> Result<(), Violation>;

/// The actions and their weights.
const ACTIONS: [(u64, Action); 13] = [
    (24, World::start_members_command),
    (6, World::start_two_members_commands),
    (5, World::interrupt_members_command),
    (5, World::send_valid_reconfigs),
    (14, World::send_invalid_reconfig),
    (8, World::start_backup),
    (8, World::back_up_a_past_moment),
    (8, World::delete_subtree),
    (16, World::start_restore),
    (3, World::interrupt_restore),
    (10, World::start_from_old_template),
    (4, World::refound_a_copy),
    (2, World::lose_majority_and_refound),
];

impl Operator {
    pub(crate) fn new(seed: u64) -> Operator {
        Operator {
            rng: Rng::new(seed, Stream::Operator, 0),
            acts_at: 0,
            wakes_at: None,
            conns: SortedSet::new(),
            inbox: Vec::new(),
            commands: Commands::default(),
            requests: Vec::new(),
            backups: Backups::default(),
            oracle: ReconfigOracle::default(),
        }
    }

    /// Takes the news if it concerns a connection of the operator, and hands it back otherwise.
    pub(crate) fn intercept(&mut self, told: SocketEvent) -> Option<SocketEvent> {
        if told.side == sim_core::internal::Side::Dialler && self.conns.contains(&told.conn) {
            self.inbox.push(told);
            return None;
        }
        Some(told)
    }

    /// Whether a valid reconfiguration may still be on its way to a leader. The fault budget cannot count its members yet.
    pub(crate) fn awaits_reconfig(&self) -> bool {
        self.oracle.has_open_requests()
    }

    /// What the operator has yet to finish.
    pub(crate) fn unfinished(&self) -> Option<String> {
        let request = (!self.requests.is_empty()).then_some("a reconfig request");
        let what = request.or(self.commands.unfinished());
        let what = what.or(self.backups.unfinished())?;
        Some(format!("the operator has not finished {what}"))
    }

    fn draw_action(&mut self) -> Action {
        let mut left = self.rng.below(ACTIONS.iter().map(|entry| entry.0).sum());
        for (weight, action) in ACTIONS {
            if left < weight {
                return action;
            }
            left -= weight;
        }
        unreachable!("a number below the total falls on an entry")
    }
}

impl World {
    /// Lets the operator react to the last event.
    pub(crate) fn operate(&mut self) -> Result<(), Violation> {
        let now = self.queue.now();
        self.check_memberships()?;
        if self.injects_faults() && now >= self.operator.acts_at {
            let mean = self.settings.safety / 30;
            self.operator.acts_at = now + self.operator.rng.range(1, 2 * mean);
            self.operator.draw_action()(self)?;
        }
        loop {
            let inbox = std::mem::take(&mut self.operator.inbox);
            self.drive_commands(&inbox)?;
            self.drive_requests(&inbox)?;
            self.drive_backups()?;
            self.flush()?;
            if self.operator.inbox.is_empty() {
                break;
            }
        }
        self.set_operator_timer();
        Ok(())
    }

    fn set_operator_timer(&mut self) {
        let now = self.queue.now();
        let acts_at = self.injects_faults().then_some(self.operator.acts_at);
        let operator = &mut self.operator;
        let requests = operator.requests.iter().map(RawRequest::deadline);
        let others = [
            acts_at,
            operator.commands.deadline(),
            operator.backups.deadline(now),
        ];
        let Some(due) = requests.chain(others).flatten().min() else {
            return;
        };
        let due = due.max(now + 1);
        if operator.wakes_at.is_none_or(|at| at <= now || due < at) {
            operator.wakes_at = Some(due);
            self.queue.at(due, Event::Operator);
        }
    }

    /// The newest members in force that a running server knows.
    fn members_in_force(&self) -> Membership {
        let known = self.hosts.iter().filter_map(Host::replica);
        let known = known.map(|replica| replica.known_members().0);
        let newest = known.max_by_key(|members| members.version());
        newest.cloned().unwrap_or_default()
    }

    /// Adds a line to the story of the run, and to its trace hash.
    fn note_operator(&mut self, text: String) {
        let now = self.queue.now();
        self.trace_hash.push(now, 60, 0, text.as_bytes());
        self.notes.add(now, "operator".to_owned(), text);
    }
}

fn id_of(server: usize) -> ServerId {
    ServerId(u64::try_from(server + 1).expect("few servers"))
}
