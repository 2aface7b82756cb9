//! Rejects the lines that name a server or a client that does not exist.

use super::{Fact, ReadError, Scenario, What};
use crate::fault::{Fault, Partition};
use crate::names::Machine;
use crate::settings::Settings;
use crate::words::numbered;

pub(super) fn check(scenario: &Scenario) -> Result<(), ReadError> {
    let knobs = &scenario.script.knobs;
    // Earlier releases left removed machines in the partitions of the files that they shrank.
    let is_shrunk = scenario.script.seed != 0 || scenario.is_from_the_shrinker();
    let in_actions = scenario.actions().into_iter().map(|(line, what)| {
        let unknown = match what {
            What::Ask { client, .. } => unknown(Machine::Client(client), knobs),
            What::Do(mut fault) if is_shrunk || line.is_optional => {
                drop_unknown_machines(&mut fault, knobs);
                unknown_machine(&fault, knobs)
            }
            What::Do(fault) => unknown_machine(&fault, knobs),
        };
        (line.number, unknown)
    });
    let conditions = scenario.anchored.iter();
    let in_conditions = conditions.map(|it| (it.line.number, unknown(subject(&it.fact), knobs)));
    let first = in_conditions
        .chain(in_actions)
        .filter_map(|(line, unknown)| Some((line, unknown?)))
        .min_by_key(|(line, _)| *line);
    let Some((line, machine)) = first else {
        return Ok(());
    };
    let what = format!("there is no {machine}; correct the name, or the `ensemble` line");
    Err(ReadError { line, what })
}

/// Removes unknown machines from the list of a partition, if that leaves any to separate.
pub fn drop_unknown_machines(fault: &mut Fault, knobs: &Settings) {
    let is_known = |machine: &Machine| unknown(*machine, knobs).is_none();
    if let Fault::Partition {
        partition: Partition::Between(machines),
        ..
    } = fault
        && machines.iter().any(is_known)
    {
        machines.retain(is_known);
    }
}

/// The first server or client that the fault names, and that a run with these settings lacks.
pub fn unknown_machine(fault: &Fault, knobs: &Settings) -> Option<Machine> {
    // Every kind of argument prints its machines by name. Only file names are quoted.
    let text = fault.to_string();
    let before_file = text.split('"').next().unwrap_or_default();
    before_file
        .split(|letter: char| !letter.is_ascii_alphanumeric())
        .filter_map(|word| {
            let server = numbered(word, "s").map(Machine::Server);
            server.or(numbered(word, "c").map(Machine::Client)).ok()
        })
        .find_map(|machine| unknown(machine, knobs))
}

pub(super) fn unknown(machine: Machine, knobs: &Settings) -> Option<Machine> {
    let is_unknown = match machine {
        Machine::Server(server) => server >= knobs.server_machines(),
        Machine::Client(client) => client >= knobs.clients,
        Machine::Hostile | Machine::Misbehaving | Machine::Apache(_) | Machine::Operator => false,
    };
    is_unknown.then_some(machine)
}

fn subject(fact: &Fact) -> Machine {
    match *fact {
        Fact::Durable { server, .. }
        | Fact::Applied { server, .. }
        | Fact::Leads(server)
        | Fact::Follows(server)
        | Fact::Looks(server)
        | Fact::IsDown(server) => Machine::Server(server),
        Fact::Connected(client) | Fact::Answered { client, .. } | Fact::Sees { client, .. } => {
            Machine::Client(client)
        }
    }
}
