//! The health check after the faults: each client reads, writes, and receives the event for its
//! write.

use super::{ClientMode, SimClient};
use crate::host::Context;
use client_core::{ClientRequest, Create, CreateMode, CreateReply, Ticket, Watcher};
use sim_model::wire::Tap;
use sim_oracles::violation::Violation;
use zk_types::{Acl, Perms};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum HealthCheck {
    /// The next step is `exists` with a watch.
    Ready,
    /// `exists` is in flight.
    Reading(Ticket),
    /// The node was created or deleted; both the answer and the event are awaited.
    Changed {
        change: Ticket,
        watch: Ticket,
        answered: bool,
        fired: bool,
    },
}

/// One round creates the znode, and one deletes it.
pub(super) const HEALTH_CHECK_ROUNDS: u32 = 2;

pub(super) const HEALTH_CHECK_PREFIX: &str = "/proof-";

impl SimClient {
    fn own_path(&self) -> String {
        format!("{HEALTH_CHECK_PREFIX}{}", self.index)
    }

    /// The znode whose change was answered, but not yet reported to the watch.
    pub(crate) fn awaited_watch(&self) -> Option<String> {
        let is_waiting = matches!(
            self.health_check,
            HealthCheck::Changed { answered: true, .. }
        );
        is_waiting.then(|| self.own_path())
    }

    pub(super) fn step_health_check(
        &mut self,
        taps: &mut [Tap],
        cx: &mut Context<'_>,
    ) -> Result<(), Violation> {
        if self.health_check == HealthCheck::Ready
            && !self.has_passed_health_check()
            && self.pending.is_empty()
        {
            let request = ClientRequest::Exists {
                path: self.own_path(),
                watch: Some(Watcher::Own),
            };
            let ticket = Ticket(self.next_ticket);
            self.health_check = HealthCheck::Reading(ticket);
            self.ask(request, taps, cx)?;
        }
        if let HealthCheck::Changed { change, .. } = self.health_check
            && change.0 == self.next_ticket
        {
            let request = self.health_check_write();
            self.ask(request, taps, cx)?;
        }
        Ok(())
    }

    fn health_check_write(&self) -> ClientRequest {
        let path = self.own_path();
        if self.known_to_exist() {
            ClientRequest::Delete {
                path,
                version: None,
            }
        } else {
            ClientRequest::Create(Create {
                path,
                data: None,
                acl: vec![Acl::world(Perms::ALL)],
                mode: CreateMode::Persistent,
                reply: CreateReply::Path,
            })
        }
    }

    fn known_to_exist(&self) -> bool {
        self.watches.last_exists()
    }

    /// Advances the health check after a request has completed.
    pub(super) fn advance_health_check(
        &mut self,
        ticket: Ticket,
        answered: bool,
        request: &ClientRequest,
    ) {
        if self.mode != ClientMode::HealthCheck {
            return;
        }
        match self.health_check {
            HealthCheck::Reading(pending) if pending == ticket => {
                self.health_check = if answered && matches!(request, ClientRequest::Exists { .. }) {
                    let change = Ticket(self.next_ticket);
                    HealthCheck::Changed {
                        change,
                        watch: ticket,
                        answered: false,
                        fired: false,
                    }
                } else {
                    HealthCheck::Ready
                };
            }
            HealthCheck::Changed {
                change,
                watch,
                fired,
                ..
            } if change == ticket => {
                self.health_check = if answered {
                    HealthCheck::Changed {
                        change,
                        watch,
                        answered: true,
                        fired,
                    }
                } else {
                    HealthCheck::Ready
                };
            }
            HealthCheck::Ready | HealthCheck::Reading(_) | HealthCheck::Changed { .. } => {}
        }
        self.finish_round_if_complete();
    }

    /// Stops waiting for the watch event of a write that was rejected at the server's memory limit,
    /// or because a scenario has protected the root.
    pub(super) fn excuse_event(&mut self, ticket: Ticket) {
        if let HealthCheck::Changed { change, fired, .. } = &mut self.health_check
            && *change == ticket
        {
            *fired = true;
        }
    }

    pub(super) fn on_health_check_event(&mut self, ticket: Ticket) {
        if let HealthCheck::Changed { watch, fired, .. } = &mut self.health_check
            && *watch == ticket
        {
            *fired = true;
        }
        self.finish_round_if_complete();
    }

    fn finish_round_if_complete(&mut self) {
        if let HealthCheck::Changed {
            answered: true,
            fired: true,
            ..
        } = self.health_check
        {
            self.healthy_rounds += 1;
            self.health_check = HealthCheck::Ready;
        }
    }
}
