//! The replicated state machine: notes of varying size, and a lease.

use serde::{Deserialize, Serialize};
use std::cell::Cell;
use std::collections::BTreeMap;
use std::time::Duration;
use zab_node::{Context, StateMachine, Zxid};

pub(super) const LEASE: Duration = Duration::from_millis(700);
pub(super) const STUCK_OWNER: u8 = 9;

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Service {
    /// How many commands it has applied.
    pub(super) applied: u64,
    notes: BTreeMap<u64, String>,
    /// The owner, and the end in `Context::elapsed`.
    pub(super) lease: Option<(u8, Duration)>,
    /// A run changes this at single nodes, as a bug in `apply` would.
    pub(super) skew: Cell<u8>,
}

/// The reference copy does not see `skew`.
impl PartialEq for Service {
    fn eq(&self, other: &Service) -> bool {
        (self.applied, &self.notes, self.lease) == (other.applied, &other.notes, other.lease)
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Command {
    /// The number of the handle's call, or 0 for a command that goes straight to a node.
    pub(super) call: u64,
    pub(super) action: Action,
    /// New in this version, like `tag` and [`Action::Audit`]. Old nodes would drop a `false`.
    #[serde(default = "yes", skip_serializing_if = "bool::clone")]
    pub(super) is_urgent: bool,
    #[serde(default)]
    pub(super) tag: Option<u8>,
}

fn yes() -> bool {
    true
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) enum Action {
    Note(String),
    Acquire {
        owner: u8,
    },
    /// The timer's command. It leaves the lease of [`STUCK_OWNER`] as it is.
    Expire,
    Audit,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Reply {
    pub(super) applied: u64,
    /// The fencing token, if a lease was granted.
    pub(super) fence: Option<Zxid>,
}

impl Action {
    pub(super) fn note(bytes: usize) -> Action {
        Action::Note("x".repeat(bytes))
    }
}

impl Command {
    pub(super) fn new(call: u64, action: Action) -> Command {
        Command {
            call,
            action,
            is_urgent: true,
            tag: None,
        }
    }

    pub(super) fn direct(bytes: usize) -> Command {
        Command::new(0, Action::note(bytes))
    }
}

impl StateMachine for Service {
    type Command = Command;
    type Reply = Reply;

    fn apply_with(&mut self, command: Command, context: Context) -> Reply {
        self.applied += 1;
        let mut fence = None;
        match command.action {
            Action::Note(text) => _ = self.notes.insert(self.applied % 3, text),
            Action::Acquire { owner } => {
                if (self.lease)
                    .is_none_or(|(holder, end)| holder == owner || end <= context.elapsed)
                {
                    self.lease = Some((owner, context.elapsed + LEASE));
                    fence = Some(context.zxid);
                }
            }
            Action::Expire => {
                self.lease
                    .take_if(|(owner, end)| *end <= context.elapsed && *owner != STUCK_OWNER);
            }
            Action::Audit => {}
        }
        let applied = self.applied;
        Reply { applied, fence }
    }

    fn next_deadline(&self) -> Option<(Duration, Command)> {
        Some((self.lease?.1, Command::new(0, Action::Expire)))
    }
}
