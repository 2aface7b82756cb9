//! Operator actions on a server's admin port and config file.

use super::{Context, Host, Step};
use replica::io::{Input, RestoreError};
use replica::{Command, RestoreStep};
use sim_oracles::rule::Rule;
use sim_oracles::violation::Violation;
use sim_script::names::server_name;
use zk_types::{Membership, SessionId, Zxid};

/// The batches of restore operations that a process has submitted. They are answered in order.
#[derive(Clone, Debug, Default)]
pub(super) struct Restores {
    unanswered: u32,
    last_outcome: Option<Result<Zxid, RestoreError>>,
}

impl Restores {
    pub(super) fn is_pending(&self) -> bool {
        self.unanswered > 0
    }

    pub(super) fn answered(&mut self, outcome: Result<Zxid, RestoreError>) {
        self.unanswered -= 1;
        self.last_outcome = (self.unanswered == 0).then_some(outcome);
    }
}

impl Host {
    pub(crate) fn take_snapshot(&mut self, cx: &mut Context<'_>) -> Result<Step, Violation> {
        self.administer(Input::Command(Command::TakeSnapshot), cx)
    }

    pub(crate) fn sample_load(&mut self, cx: &mut Context<'_>) -> Result<Step, Violation> {
        self.administer(Input::Command(Command::SampleLoad), cx)
    }

    pub(crate) fn evict(
        &mut self,
        session: SessionId,
        cx: &mut Context<'_>,
    ) -> Result<Step, Violation> {
        let (user, ip) = ("super", None);
        self.administer(Input::Evict { session, user, ip }, cx)
    }

    pub(crate) fn submit_restore(
        &mut self,
        steps: Vec<RestoreStep>,
        cx: &mut Context<'_>,
    ) -> Result<Step, Violation> {
        self.restores.unanswered += 1;
        self.restores.last_outcome = None;
        let step = self.administer(Input::Restore(steps), cx)?;
        // Outcomes are matched by their order, so the next restore would get this one's.
        if self.restores.unanswered > 1 {
            let name = server_name(self.index);
            let seen = format!("{name} took a batch, and reported no outcome for the one before");
            return Err(Rule::FailedRestore.violated(seen).server(self.index));
        }
        Ok(step)
    }

    /// The outcome of the last batch, once it is known.
    pub(crate) fn take_restored(&mut self) -> Option<Result<Zxid, RestoreError>> {
        self.restores.last_outcome.take()
    }

    /// Takes effect at the next start.
    pub(crate) fn replace_config_file(&mut self, members: Membership) {
        self.members = members;
    }

    fn administer(&mut self, input: Input<'_>, cx: &mut Context<'_>) -> Result<Step, Violation> {
        let mut step = self.handle(input, cx)?;
        if step == Step::Alive {
            step = self.end_batch(cx)?;
        }
        self.schedule_next_step(step, cx)
    }
}
