//! Checks that the search finds deliberate bugs.

use super::{Outcome, scopes, search};
use std::vec::Vec;
use std::{eprintln, println};

/// The safety mutants that are in scope, by a scope that kills them.
const KILLS: &[(&str, &[&str])] = &[
    (
        "divergent-tail",
        &[
            "commit-earlier-epoch-by-count",
            "commit-out-of-order",
            "diff-instead-of-trunc",
            "epoch-reused",
            "establish-on-promises",
            "newleader-ack-before-history",
            "own-promise-not-awaited",
            "promise-not-durable",
            "proposal-acked-before-newleader",
            "recovery-commits-its-log",
            "truncate-forgotten",
            "uptodate-before-quorum",
        ],
    ),
    (
        "broadcast",
        &[
            "ack-before-durable",
            "commit-without-a-quorum",
            "leader-ack-before-durable",
            "sync-before-apply",
        ],
    ),
    (
        "all-present",
        &[
            "forgetful-disks-counted",
            "lost-quorum-outvoted",
            "stale-follower-elected",
        ],
    ),
    ("replaced-leader", &["deposed-leader-admits-an-observer"]),
    (
        "even-split",
        &["absent-voters-ignored", "quorum-off-by-one"],
    ),
    ("late-losses", &["late-losses-count"]),
    ("snapshot", &["install-delivers-again"]),
    (
        "late-follower",
        &[
            "commit-before-newleader-acked",
            "proposals-during-sync-lost",
            "uncommitted-diff-applied",
        ],
    ),
    (
        "deposed-leader",
        &["sync-by-an-old-ping", "sync-without-quorum"],
    ),
    ("bootstrap", &["fresh-acknowledges"]),
    ("leader-changes", &["promise-given-twice"]),
    ("not-whole-3", &["forgetful-disks-counted"]),
    ("not-whole-4", &["absent-voters-ignored"]),
    ("readmission-3", &["votes-after-synchronising"]),
    (
        "readmission-5",
        &[
            "amnesiac-ack-counted",
            "old-record-is-a-witness",
            "votes-after-synchronising",
        ],
    ),
    (
        "new-members",
        &["discovery-asks-only-the-committed-members"],
    ),
    (
        "reconfiguration",
        &[
            "committed-by-the-old-quorum",
            "joint-rule-forgotten",
            "members-not-rebuilt",
            "observers-counted",
            "observers-hear-proposals",
            "proposed-members-in-force",
        ],
    ),
];

#[test]
fn the_search_kills_every_safety_mutant_in_scope() {
    std::panic::set_hook(std::boxed::Box::new(|_| {}));
    let (scopes, mut survivors) = (scopes::all(), Vec::new());
    for (name, mutants) in KILLS {
        let scope = scopes.iter().find(|scope| scope.name == *name).unwrap();
        for mutant in *mutants {
            zk_types::activate_mutant(mutant);
            let (states, outcome) = search(scope);
            if let Outcome::Violation { script, what } = outcome {
                // `cargo xtask simulate mutants` looks for this line.
                println!("{mutant}: killed");
                let (steps, what) = (script.len(), what.lines().next().unwrap_or_default());
                eprintln!("{mutant}: killed in {name}, {steps} steps, {states} states: {what}");
            } else {
                eprintln!("{mutant}: survives {name}");
                survivors.push(mutant);
            }
        }
    }
    zk_types::activate_mutant("");
    drop(std::panic::take_hook());
    assert!(survivors.is_empty(), "{survivors:?} survive");
}
