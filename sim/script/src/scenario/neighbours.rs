//! Rejects the lines that a scenario can play only with a second ensemble, or only without one.

use super::{Scenario, What};
use crate::fault::{Family, Fault, Partition};
use crate::script::Ask;
use client_core::{ClientRequest, CreateMode};
use std::collections::BTreeSet;

pub(super) fn check(scenario: &Scenario) -> Result<(), String> {
    let script = &scenario.script;
    let anchored = scenario
        .anchored
        .iter()
        .filter_map(|line| match &line.what {
            What::Do(fault) => Some(fault),
            What::Ask { .. } => None,
        });
    for fault in script.faults.iter().map(|it| &it.fault).chain(anchored) {
        match (
            script.knobs.neighbours,
            fault.family() == Family::Neighbours,
        ) {
            (false, true) => return Err(format!("`{fault}` needs `knob neighbours = true`")),
            (true, false) if !is_shared(fault) => {
                return Err(format!("`{fault}` cannot be played with neighbours"));
            }
            _ => {}
        }
    }
    if !script.knobs.neighbours {
        return Ok(());
    }
    if !scenario.anchored.is_empty() {
        return Err("`when` lines cannot be played with neighbours".to_owned());
    }
    let mut paths = BTreeSet::new();
    let are_supported = script.ops.iter().all(|op| match &op.ask {
        Ask::Close => true,
        Ask::Request(ClientRequest::Create(create)) => {
            create.mode == CreateMode::Persistent && paths.insert(&create.path)
        }
        Ask::Request(_) => false,
    });
    if !are_supported {
        return Err("with neighbours, clients can only `close`, and `create` persistent znodes with distinct paths".to_owned());
    }
    Ok(())
}

fn is_shared(fault: &Fault) -> bool {
    matches!(
        fault,
        Fault::Crash { .. }
            | Fault::SwapDisks { .. }
            | Fault::RestateMembers
            | Fault::Partition {
                partition: Partition::Isolate(_),
                ..
            }
    )
}
