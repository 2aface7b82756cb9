//! Proves that each consistency property can fail, with the mutant that the manual names for it.

use crate::consistency::{locks, sessions, watches, writes};
use std::panic::catch_unwind;
use vivarium_sim::{Group::*, Step::*};

struct Case {
    property: &'static str,
    mutant: &'static str,
    /// A part of the message of the property's own assertion.
    message: &'static str,
    run: fn(u64),
}

const CASES: &[Case] = &[
    Case {
        property: "writes_are_linearizable",
        mutant: "sync-without-quorum",
        message: "read version",
        run: |seed| {
            writes::writes_are_linearizable(
                seed,
                &[AwaitReply, Wait(100), Isolate(Leader), Wait(2_500)],
            )
        },
    },
    Case {
        property: "an_acknowledged_write_survives",
        mutant: "no-fsync-before-ack",
        message: "is lost",
        run: |seed| {
            writes::an_acknowledged_write_survives(
                seed,
                &[AwaitWrite, AwaitReply, PowerLoss(Servers)],
            )
        },
    },
    Case {
        property: "one_conditional_write_wins",
        mutant: "version-check-ignores-pending-writes",
        message: "a second write won",
        run: |seed| writes::one_conditional_write_wins(seed, &[Wait(3_000)]),
    },
    Case {
        property: "a_multi_is_all_or_nothing",
        mutant: "multi-ignores-a-failed-check",
        message: "a multi ignored its check",
        run: |seed| writes::a_multi_is_all_or_nothing(seed, &[Wait(3_000)]),
    },
    Case {
        property: "each_session_is_fifo",
        mutant: "resubmitted-out-of-order",
        message: "not one of",
        run: |seed| {
            sessions::each_session_is_fifo(
                seed,
                &[Wait(1_000), AwaitWrite, Crash(Leader), Wait(2_000)],
            )
        },
    },
    Case {
        property: "a_session_never_reads_back_in_time",
        mutant: "ack-before-durable",
        message: "went back",
        run: |seed| {
            sessions::a_session_never_reads_back_in_time(
                seed,
                &[
                    AwaitReply,
                    StallDisk(Servers),
                    Wait(1_000),
                    PowerLoss(Servers),
                ],
            )
        },
    },
    Case {
        property: "ephemeral_names_are_unique",
        mutant: "sequence-from-the-number-of-children",
        message: "chosen twice",
        run: |seed| sessions::ephemeral_names_are_unique(seed, &[Wait(3_000)]),
    },
    Case {
        property: "a_session_does_not_end_early",
        mutant: "renewal-ignored",
        message: "after an answer",
        run: |seed| sessions::a_session_does_not_end_early(seed, &[Wait(10_000)]),
    },
    Case {
        property: "nothing_outlives_its_session",
        mutant: "pending-ephemerals-survive-their-session",
        message: "outlived its session",
        run: |seed| sessions::nothing_outlives_its_session(seed, &[Wait(3_000)]),
    },
    Case {
        property: "a_watch_fires_before_the_new_data_is_seen",
        mutant: "watch-after-reply",
        message: "before its event",
        run: |seed| watches::a_watch_fires_before_the_new_data_is_seen(seed, &[Wait(3_000)]),
    },
    Case {
        property: "a_data_watch_misses_no_change",
        mutant: "rearmed-data-watch-misses-changes",
        message: "missed a change",
        run: |seed| watches::a_data_watch_misses_no_change(seed, &[Wait(10_000)]),
    },
    Case {
        property: "a_child_watch_misses_no_change",
        mutant: "rearmed-child-watch-misses-changes",
        message: "missed a change",
        run: |seed| watches::a_child_watch_misses_no_change(seed, &[Wait(10_000)]),
    },
    Case {
        property: "a_persistent_watch_misses_no_change",
        mutant: "watch-replay-skips-a-change",
        message: "missed a change",
        run: |seed| watches::a_persistent_watch_misses_no_change(seed, &[Wait(10_000)]),
    },
    Case {
        property: "a_lock_has_one_holder",
        mutant: "answers-without-a-lease",
        message: "two holders",
        run: |seed| {
            locks::a_lock_has_one_holder(
                seed,
                &[locks::Outage {
                    includes_leader: false,
                    pause_after_ms: None,
                }],
            )
        },
    },
    Case {
        property: "a_dead_holders_lock_is_freed_in_time",
        mutant: "election-restarts-timeouts",
        message: "outlives its holder",
        run: |seed| locks::a_dead_holders_lock_is_freed_in_time(seed, 5_000, false),
    },
];

/// A case has no fixed seed, because any change of the server changes the run that a seed gives.
#[test]
fn each_case_fails_with_its_mutant_and_passes_without() {
    for case in CASES {
        zk_types::activate_mutant(case.mutant);
        let seed = (0..200).find(|&seed| {
            catch_unwind(|| (case.run)(seed)).is_err_and(|panic| {
                let text = panic.downcast_ref::<String>().map(String::as_str);
                let text = text.or(panic.downcast_ref().copied());
                text.is_some_and(|it| it.contains(case.message))
            })
        });
        zk_types::activate_mutant("");
        (case.run)(seed.unwrap_or_else(|| panic!("{} misses {}", case.property, case.mutant)));
    }
}

#[test]
fn the_manual_lists_these_cases() {
    let rows = include_str!("../../../docs/guarantees.md").lines();
    let rows = rows.skip_while(|it| !it.starts_with("| ---")).skip(1);
    let rows: Vec<_> = rows.take_while(|it| !it.is_empty()).collect();
    assert_eq!(rows.len(), CASES.len());
    for (
        row,
        Case {
            property, mutant, ..
        },
    ) in rows.iter().zip(CASES)
    {
        assert!(
            row.ends_with(&format!("| `{property}` | `{mutant}` |")),
            "{row}"
        );
        assert!(include_str!("consistency.rs").contains(&format!("fn {property}(")));
    }
}
