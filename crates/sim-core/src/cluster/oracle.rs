//! The checks of a cluster: every node must behave like one copy of the state machine that never fails.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::error::Error;
use std::fmt::Debug;
use zab_node::{RequestId, Snapshot, StateMachine};

/// A state machine that a [`crate::Cluster`] can compare and print. Derive `Debug` and `PartialEq` for the state, and
/// also `Clone` for commands and replies.
pub trait Checkable:
    StateMachine<Command: Clone + Debug, Reply: Clone + Debug + PartialEq> + Debug + PartialEq
{
}

impl<M> Checkable for M where
    M: StateMachine<Command: Clone + Debug, Reply: Clone + Debug + PartialEq> + Debug + PartialEq
{
}

/// The state machine that a node runs: the user's, plus a journal of applied commands.
pub(super) struct Observed<M: StateMachine> {
    pub(super) machine: M,
    /// How many commands it has applied.
    pub(super) count: usize,
    is_restoring: bool,
    /// The position, the request and the reply of each command that the oracle has not seen.
    journal: RefCell<Vec<(usize, RequestId, M::Reply)>>,
}

impl<M: StateMachine> Default for Observed<M> {
    fn default() -> Self {
        Observed {
            machine: M::default(),
            count: 0,
            is_restoring: false,
            journal: RefCell::default(),
        }
    }
}

impl<M: StateMachine> StateMachine for Observed<M> {
    /// A command and its request.
    type Command = (u64, M::Command);
    /// The command's position in the history.
    type Reply = usize;

    fn apply(&mut self, (id, command): Self::Command) -> usize {
        let (position, reply) = (self.count, self.machine.apply(command));
        self.count += 1;
        self.journal
            .get_mut()
            .push((position, RequestId(id), reply));
        position
    }
}

impl<M: StateMachine> Snapshot for Observed<M> {
    fn save(&self) -> Box<dyn Iterator<Item = Vec<u8>> + Send> {
        Box::new(self.count.save().chain(self.machine.save()))
    }

    fn restore(&mut self, piece: &[u8]) -> Result<(), Box<dyn Error>> {
        if std::mem::replace(&mut self.is_restoring, true) {
            self.machine.restore(piece)
        } else {
            self.count.restore(piece)
        }
    }
}

/// The error describes the violation.
pub(super) type Check = Result<(), String>;

pub(super) type Invariant<M> = Box<dyn Fn(&M) -> bool>;

/// The reference copy of the state machine, and the commands that it has applied.
pub(super) struct Oracle<M: StateMachine> {
    pub(super) model: M,
    /// Commands in the order in which any node first applied them.
    pub(super) history: Vec<Entry<M>>,
    /// Commands that may still enter the history, by request.
    submitted: BTreeMap<RequestId, M::Command>,
    invariants: Vec<(String, Invariant<M>)>,
}

pub(super) struct Entry<M: StateMachine> {
    id: RequestId,
    command: M::Command,
    pub(super) reply: M::Reply,
}

impl<M: Checkable> Oracle<M> {
    pub(super) fn new() -> Self {
        Oracle {
            model: M::default(),
            history: Vec::new(),
            submitted: BTreeMap::new(),
            invariants: Vec::new(),
        }
    }

    pub(super) fn add_invariant(&mut self, name: &str, holds: Invariant<M>) -> Check {
        self.invariants.push((name.to_owned(), holds));
        self.check_invariants()
    }

    pub(super) fn on_submitted(&mut self, id: RequestId, command: M::Command) {
        self.submitted.insert(id, command);
    }

    /// The node promised that the request has no effect.
    pub(super) fn on_rejected(&mut self, id: RequestId) -> Check {
        if self.submitted.remove(&id).is_none() {
            return Err(format!(
                "at most once: request {} was applied and rejected",
                id.0
            ));
        }
        Ok(())
    }

    pub(super) fn on_acknowledged(&self, id: RequestId, position: usize) -> Check {
        if self.history[position].id != id {
            return Err(format!(
                "agreement: request {} got another one's reply",
                id.0
            ));
        }
        Ok(())
    }

    /// Checks what a node has applied since the last call.
    pub(super) fn check_journal(&mut self, node: usize, observed: &Observed<M>) -> Check {
        let journal = observed.journal.take();
        if journal.is_empty() {
            return Ok(());
        }
        for (position, id, reply) in journal {
            if position == self.history.len() {
                self.extend(id)?;
            }
            let entry = &self.history[position];
            let (command, expected) = (&entry.command, &entry.reply);
            if entry.id != id {
                return Err(format!(
                    "agreement: node {node} applied request {} at position {position}, where another node applied \
                     request {}, {command:?}",
                    id.0, entry.id.0
                ));
            }
            if reply != *expected {
                return Err(format!(
                    "agreement: node {node} replied {reply:?} to {command:?} at position {position}, but the reference \
                     copy replied {expected:?}\n{CAUSES}"
                ));
            }
        }
        self.check_state(node, observed)
    }

    /// Compares a node's state, if the node is up to date.
    pub(super) fn check_state(&self, node: usize, observed: &Observed<M>) -> Check {
        if observed.count == self.history.len() && observed.machine != self.model {
            return Err(format!(
                "agreement: after {} commands, node {node} has the state\n  {:?}\nbut the reference copy has\n  \
                 {:?}\n{CAUSES}",
                observed.count, observed.machine, self.model
            ));
        }
        Ok(())
    }

    /// Checks that the current state survives a snapshot, whether or not a node happens to load one.
    pub(super) fn check_snapshot(&self) -> Check {
        let mut restored = M::default();
        for piece in self.model.save() {
            let result = restored.restore(&piece);
            result.map_err(|error| format!("snapshot: it cannot be restored: {error}"))?;
        }
        if restored != self.model {
            return Err(format!(
                "snapshot: the state\n  {:?}\nwas restored as\n  {restored:?}",
                self.model
            ));
        }
        Ok(())
    }

    fn extend(&mut self, id: RequestId) -> Check {
        let command = self.submitted.remove(&id).ok_or_else(|| {
            format!(
                "at most once: request {} was applied twice, or after its rejection",
                id.0
            )
        })?;
        let reply = self.model.apply(command.clone());
        self.history.push(Entry { id, command, reply });
        self.check_invariants()
    }

    fn check_invariants(&self) -> Check {
        let Some((name, _)) = self
            .invariants
            .iter()
            .find(|(_, holds)| !holds(&self.model))
        else {
            return Ok(());
        };
        let last = self.history.last();
        let after = last.map_or_else(String::new, |entry| format!(" after {:?}", entry.command));
        Err(format!(
            "the invariant \"{name}\" does not hold{after}, in the state\n  {:?}",
            self.model
        ))
    }
}

const CAUSES: &str =
    "Either `apply` is not deterministic, or a snapshot or an encoded command loses something.";
