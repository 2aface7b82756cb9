//! Checks that a recipe fails only with a cause. The simulated application simply starts again, so
//! progress alone would not show a recipe that gives up over a lost reply or a lost race.

use super::{Machine, Outcome, RecipeClient, Report, Write};
use client_core::{ClientError, ErrorCode, PartError, Response};
use recipes::{Attendance, Delivery, Seat, Standing, Sum, Tenure, Verdict};
use sim_oracles::rule::Rule;

/// Whether every recipe must get over this error.
fn is_routine(error: ClientError) -> bool {
    matches!(
        error,
        ClientError::ConnectionLoss
            | ClientError::TooManyRequests { .. }
            | ClientError::Server(
                ErrorCode::ThrottledOp
                    | ErrorCode::SessionMoved
                    | ErrorCode::NoNode
                    | ErrorCode::NodeExists
                    | ErrorCode::BadVersion
                    | ErrorCode::RuntimeInconsistency
            )
    )
}

pub(super) fn is_fatal(result: &Result<Response, ClientError>) -> bool {
    match result {
        Ok(Response::Multi(parts)) => parts.iter().any(|part| {
            matches!(part, Err(PartError::Failed(code)) if !is_routine(ClientError::Server(*code)))
        }),
        Ok(_) => false,
        Err(error) => !is_routine(*error),
    }
}

impl Machine {
    fn failure(&self) -> Option<ClientError> {
        macro_rules! failure {
            ($state:expr, $failed:path) => {
                if let $failed(error) = $state {
                    Some(error)
                } else {
                    None
                }
            };
        }
        match self {
            Machine::Contender(machine, _) => failure!(machine.standing(), Standing::Failed),
            Machine::Lease(machine) => failure!(machine.tenure(), Tenure::Failed),
            Machine::Producer(machine, _) => machine.outcome()?.as_ref().err().copied(),
            Machine::Consumer(machine) => failure!(machine.delivery(), Delivery::Failed),
            Machine::Presence(machine) | Machine::BarrierOwner(machine, _) => {
                failure!(machine.seat(), Seat::Failed)
            }
            Machine::Cache(machine) => machine.failure(),
            Machine::Gate(machine) => machine.outcome()?.err(),
            Machine::Participant(machine) => failure!(machine.attendance(), Attendance::Failed),
            Machine::Addition(machine, _) => failure!(machine.sum()?, Sum::Failed),
            Machine::Transaction(machine, _) => {
                failure!(machine.verdict()?, Verdict::Failed).copied()
            }
            Machine::SingleRequest(_) => None,
        }
    }
}

impl RecipeClient {
    /// Passes on what a machine says about its write, when it or its session is over.
    pub(super) fn report_write(&mut self, machine: &Machine) {
        let mut is_refused = false;
        let (write, is_done) = if let Machine::Producer(producer, data) = machine {
            (
                Write::Put(data.clone()),
                matches!(producer.outcome(), Some(Ok(_))),
            )
        } else if let Machine::Addition(addition, token) = machine {
            (
                Write::Transaction(token.clone()),
                matches!(addition.sum(), Some(Sum::Is(_))),
            )
        } else if let Machine::Transaction(transaction, token) = machine {
            let is_done = matches!(transaction.verdict(), Some(Verdict::Committed { .. }));
            is_refused = matches!(transaction.verdict(), Some(Verdict::Refused { .. }));
            (Write::Transaction(token.clone()), is_done)
        } else if let Machine::Consumer(consumer) = machine
            && let Some((data, write)) = self.acknowledging.take()
        {
            self.outcomes.push(Outcome::Consumed(data));
            (write, consumer.delivery() == Delivery::Acknowledged)
        } else {
            return;
        };
        let report = match machine.failure() {
            None if is_done => Report::Done,
            None if is_refused => Report::Failed,
            None | Some(ClientError::ConnectionLoss | ClientError::UnknownCode(_)) => {
                Report::Unknown
            }
            Some(_) => Report::Failed,
        };
        self.outcomes.push(Outcome::Wrote(write, report));
    }

    /// `machine` is over.
    pub(super) fn check_failure(&mut self, machine: &Machine) {
        let rule = Rule::JustifiedFailure;
        match machine.failure().filter(|error| is_routine(*error)) {
            None => rule.checked(),
            Some(_) if self.has_had_fatal_error => {
                rule.excused("because this session has had another error");
            }
            Some(_) if self.has_abandoned_put && matches!(machine, Machine::Producer(..)) => {
                rule.excused("because this session has abandoned a put");
            }
            Some(error) => self.outcomes.push(Outcome::FailedNeedlessly(error)),
        }
    }
}
