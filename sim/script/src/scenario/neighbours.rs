//! Rejects the lines that a scenario can play only with a second ensemble, or only without one.

use super::{ReadError, Scenario, What};
use crate::fault::{Family, Fault, Mount, Partition};
use crate::script::Ask;
use client_core::{ClientRequest, CreateMode};
use std::collections::BTreeSet;

pub(super) fn check(scenario: &Scenario) -> Result<(), ReadError> {
    let has_neighbours = scenario.script.knobs.neighbours;
    if let Some(first) = scenario.anchored.first().filter(|_| has_neighbours) {
        return Err(ReadError {
            line: first.line.number,
            what: "`when` lines cannot be played with neighbours".to_owned(),
        });
    }
    let forbidden = scenario.expected_lines.iter().find(|it| it.is_forbidden);
    if let Some(first) = forbidden.filter(|_| has_neighbours) {
        return Err(ReadError {
            line: first.number,
            what: "`expect no` cannot be checked with neighbours, whose transcript has other wordings; expect a line that must appear".to_owned(),
        });
    }
    let mut paths = BTreeSet::new();
    for (line, action) in scenario.actions() {
        let what = match action {
            What::Do(fault) => match (has_neighbours, fault.family() == Family::Neighbours) {
                (false, true) => format!("`{fault}` needs `knob neighbours = true`"),
                (true, false) if !is_shared(&fault) => {
                    format!("`{fault}` cannot be played with neighbours")
                }
                _ => continue,
            },
            What::Ask { .. } if has_neighbours && line.reply.is_some() => "a stated reply cannot be checked with neighbours; use an `expect` line".to_owned(),
            What::Ask { ask, .. } if !has_neighbours || is_supported(&ask, &mut paths) => continue,
            What::Ask { .. } => "with neighbours, clients can only `close`, and `create` persistent znodes with distinct paths".to_owned(),
        };
        let line = line.number;
        return Err(ReadError { line, what });
    }
    Ok(())
}

fn is_supported(ask: &Ask, created: &mut BTreeSet<String>) -> bool {
    match ask {
        Ask::Close => true,
        Ask::Request(ClientRequest::Create(create)) => {
            create.mode == CreateMode::Persistent && created.insert(create.path.clone())
        }
        Ask::Request(_) | Ask::Auth(_) => false,
    }
}

fn is_shared(fault: &Fault) -> bool {
    matches!(
        fault,
        Fault::Crash { .. }
            | Fault::SwapDisks { .. }
            | Fault::Unmount {
                mount: Mount::Both,
                ..
            }
            | Fault::RestateMembers
            | Fault::Partition {
                partition: Partition::Isolate(_),
                ..
            }
    )
}
