//! Generates a scope for each prepared state and each pair of faults, so that nobody has to think
//! of the pair that breaks a rule.

use super::scopes::{Budget, Extent, Scope};
use super::starts::{self, Start};
use std::format;
use std::vec::Vec;

/// A name, and the fault's count in a budget.
type Fault = (&'static str, fn(&mut Budget) -> &mut u8);

/// A sync and a reconfiguration are no faults, but many rules exist for a fault during one.
pub(super) const FAULTS: [Fault; 9] = [
    ("crash", |budget| &mut budget.crashes),
    ("lost-link", |budget| &mut budget.lost_links),
    ("timeout", |budget| &mut budget.timeouts),
    ("damage", |budget| &mut budget.damages),
    ("wipe", |budget| &mut budget.wipes),
    ("not-whole", |budget| &mut budget.incomplete_starts),
    ("divergence", |budget| &mut budget.divergences),
    ("sync", |budget| &mut budget.syncs),
    ("reconfiguration", |budget| &mut budget.reconfigurations),
];

/// For the runs without a stall, and for those with one. Most of the search's time depends on it.
const STATES_MAX: [usize; 2] = [5_000, 2_000];

/// Together, these execute each rare rule, and a bootstrap from another ensemble's snapshot.
const QUICK: [&str; 3] = [
    "no-member-left/lost-link+lost-link",
    "other-voters/crash+sync",
    "restored/wipe+divergence",
];

pub(super) fn generated() -> Vec<Scope> {
    let mut scopes = Vec::new();
    for start in starts::ALL {
        for (index, first) in FAULTS.iter().enumerate() {
            let seconds = FAULTS[index..].iter();
            scopes.extend(seconds.map(|second| scope(*start, [*first, *second])));
        }
    }
    scopes
}

fn scope(start: Start, faults: [Fault; 2]) -> Scope {
    // Enough to elect a leader after the faults, and to commit a write.
    let mut budget = Budget {
        candidacies: 1,
        joins: 2,
        writes: 1,
        delays: Some(1),
        ..Budget::default()
    };
    for (_, count) in faults {
        *count(&mut budget) += 1;
    }
    let name = format!("{}/{}+{}", start.name, faults[0].0, faults[1].0);
    Scope {
        is_quick: QUICK.contains(&name.as_str()),
        name,
        start,
        budget,
        extent: Extent::Bounded {
            states_max: STATES_MAX,
        },
    }
}
