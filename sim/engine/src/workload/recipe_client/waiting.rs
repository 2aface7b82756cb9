//! Checks that a waiting recipe can be woken. A client that gives up its place, or loses its
//! session, would otherwise hide a lost wake-up before the end of the run shows it.

use super::{Machine, Outcome, RecipeClient};
use client_core::ClientRequest;
use recipes::{Attendance, Delivery};
use sim_oracles::rule::Rule;

pub(super) fn sets_watch(request: &ClientRequest) -> bool {
    matches!(
        request,
        ClientRequest::Exists { watch: Some(_), .. }
            | ClientRequest::GetData { watch: Some(_), .. }
            | ClientRequest::GetChildren { watch: Some(_), .. }
            | ClientRequest::AddWatch { .. }
    )
}

impl Machine {
    /// Whether the next step is up to the servers, and not to the application.
    fn waits_for_servers(&mut self) -> bool {
        let is_in_use = if let Machine::Consumer(consumer) = self {
            matches!(consumer.delivery(), Delivery::Taken(_))
        } else {
            matches!(self, Machine::Participant(it) if it.attendance() == Attendance::Inside)
        };
        !is_in_use && !self.recipe().is_over()
    }
}

impl RecipeClient {
    /// After a turn, when the machines' requests have been collected.
    pub(super) fn check_waits(&mut self) {
        self.awaited
            .retain(|ticket, _| self.pending.contains_key(ticket));
        for (slot, machine) in self.machines.iter_mut().enumerate() {
            if !machine.as_mut().is_some_and(Machine::waits_for_servers) {
                continue;
            }
            Rule::NoLostWakeUp.checked();
            let sent = self.awaited.keys().map(|ticket| self.pending[ticket].0);
            let unsent = self.outgoing.iter().map(|(of, _, _)| *of);
            if sent.chain(unsent).all(|of| of != slot) {
                self.outcomes.push(Outcome::WaitsForNothing);
            }
        }
    }
}
