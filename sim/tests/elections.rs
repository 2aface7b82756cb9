//! Some mutants only make an election slower, by less than the rule on failover allows. Each has a
//! scenario with a deadline, which it must miss.

use std::path::Path;

/// Each mutant, and its file in `scenarios/protocol`.
const DEADLINES: &[(&str, &str)] = &[
    ("better-vote-ignored", "votes-arrive-in-rising-order"),
    (
        "better-vote-not-passed-on",
        "a-crashed-leader-is-not-awaited",
    ),
    (
        "candidate-chooses-at-its-next-ping",
        "each-step-of-a-join-follows-at-once",
    ),
    ("candidate-ignores-a-new-round", "a-supporter-moves-on"),
    (
        "candidate-ignores-its-disk",
        "a-candidate-has-the-slowest-disk",
    ),
    (
        "candidate-waits-without-supporters",
        "a-candidate-loses-its-only-supporter",
    ),
    (
        "dead-process-wins-the-callback",
        "a-server-restarts-during-its-callback",
    ),
    (
        "election-waits-for-the-lost-leader",
        "a-crashed-leader-is-not-awaited",
    ),
    ("finalize-wait-doubled", "an-election-lacks-a-voter"),
    ("follower-does-not-answer", "a-voter-returns-to-a-leader"),
    (
        "follower-ignores-a-closed-link",
        "a-follower-loses-its-link",
    ),
    (
        "follower-ignores-a-new-round",
        "an-elected-server-loses-its-supporters",
    ),
    ("impatient-candidate", "a-candidate-cannot-be-dialled"),
    ("impatient-follower", "a-follower-cannot-dial-its-candidate"),
    (
        "joiner-ignores-its-disk",
        "a-follower-joins-while-its-disk-writes",
    ),
    ("question-not-answered", "a-follower-asks-a-looking-voter"),
    ("worse-vote-not-answered", "a-voter-learns-late-of-a-crash"),
];

#[test]
fn each_mutant_that_delays_an_election_misses_a_deadline() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("scenarios/protocol");
    for (mutant, name) in DEADLINES {
        let scenario = sim::read_scenario(&folder.join(name).with_extension("zks")).unwrap();
        sim::activate(mutant);
        let surprise = sim::run_scenario(&scenario).surprise;
        sim::activate("");
        let surprise = surprise.unwrap_or_else(|| panic!("{mutant} survives"));
        assert!(surprise.contains(" within "), "{mutant}: {surprise}");
        println!("{mutant}: killed");
    }
}
