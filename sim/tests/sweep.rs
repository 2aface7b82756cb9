//! A sample of the crash sweep; `cargo xtask simulate sweep` runs all of it.

use sim::Sweep;

/// One crash point in this many is tried.
const EVERY: u64 = 211;

#[test]
fn a_crash_anywhere_in_election_sync_broadcast_snapshot_and_log_roll_breaks_no_rule() {
    let mut failures = Vec::new();
    let chosen = |number: u64| number.is_multiple_of(EVERY);
    let counts = Sweep::default().run(&chosen, &mut |crash| {
        if !crash.report.passed() {
            failures.push((crash.command(), crash.report.story));
        }
        true
    });
    let counts = counts.expect("the base run covers every phase");
    assert!(failures.is_empty(), "{failures:#?}");
    assert!(counts.effects > 500 && counts.disk > 300, "{counts:?}");
    assert!(
        counts.sections.iter().all(|(_, count)| *count > 20),
        "{counts:?}"
    );
    let chosen = counts.boundaries.div_ceil(EVERY);
    assert_eq!(counts.runs, chosen * 3 * 2);
}

#[cfg(mutants)]
#[test]
fn the_sweep_finds_a_server_that_gives_itself_its_vote_back() {
    let sweep = Sweep::default();
    let mut rejoin = sweep.boundaries().unwrap();
    rejoin.retain(|it| it.section() == "its rejoin by DIFF" && it.number.is_multiple_of(40));
    sim::activate("amnesiac-readmits-itself");
    let mut is_found = false;
    let chosen = |number| rejoin.iter().any(|it| it.number == number);
    let swept = sweep.run(&chosen, &mut |crash| {
        is_found = crash.report.failed();
        !is_found
    });
    sim::activate("");
    assert!(swept.is_ok() && is_found);
}

#[test]
fn a_crash_is_the_same_run_every_time() {
    let again = || {
        let mut hashes = Vec::new();
        let swept = Sweep::default().run(&|number| number == 700, &mut |crash| {
            hashes.push(crash.report.trace_hash);
            hashes.len() < 6
        });
        swept.expect("the base run covers every phase");
        hashes
    };
    let hashes = again();
    assert_eq!(hashes.len(), 6);
    assert_eq!(hashes, again());
    assert!(hashes.windows(2).all(|pair| pair[0] != pair[1]));
}
