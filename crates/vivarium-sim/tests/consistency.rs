//! ZooKeeper's consistency guarantees, as properties. They judge only what clients see, through
//! public API, so they also serve as examples. `detection.rs` proves that each can fail.

pub(crate) mod jobs;
pub(crate) mod locks;
pub(crate) mod sessions;
pub(crate) mod watches;
pub(crate) mod writes;

use proptest::prelude::*;
use vivarium_sim::{incidents, proptest};

proptest! {
    #![proptest_config(ProptestConfig::with_cases(60))]

    #[test]
    fn writes_are_linearizable(seed: u64, steps in incidents(4..8)) {
        writes::writes_are_linearizable(seed, &steps);
    }

    #[test]
    fn an_acknowledged_write_survives(seed: u64, steps in incidents(4..8)) {
        writes::an_acknowledged_write_survives(seed, &steps);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(14))]

    #[test]
    fn one_conditional_write_wins(seed: u64, steps in incidents(2..6)) {
        writes::one_conditional_write_wins(seed, &steps);
    }

    #[test]
    fn a_multi_is_all_or_nothing(seed: u64, steps in incidents(2..6)) {
        writes::a_multi_is_all_or_nothing(seed, &steps);
    }

    #[test]
    fn each_session_is_fifo(seed: u64, steps in incidents(2..6)) {
        sessions::each_session_is_fifo(seed, &steps);
    }

    #[test]
    fn a_session_never_reads_back_in_time(seed: u64, steps in incidents(2..6)) {
        sessions::a_session_never_reads_back_in_time(seed, &steps);
    }

    #[test]
    fn ephemeral_names_are_unique(seed: u64, steps in incidents(2..6)) {
        sessions::ephemeral_names_are_unique(seed, &steps);
    }

    #[test]
    fn a_session_does_not_end_early(seed: u64, steps in incidents(2..6)) {
        sessions::a_session_does_not_end_early(seed, &steps);
    }

    #[test]
    fn nothing_outlives_its_session(seed: u64, steps in incidents(2..6)) {
        sessions::nothing_outlives_its_session(seed, &steps);
    }

    #[test]
    fn a_watch_fires_before_the_new_data_is_seen(seed: u64, steps in incidents(2..6)) {
        watches::a_watch_fires_before_the_new_data_is_seen(seed, &steps);
    }

    #[test]
    fn a_data_watch_misses_no_change(seed: u64, steps in incidents(2..6)) {
        watches::a_data_watch_misses_no_change(seed, &steps);
    }

    #[test]
    fn a_child_watch_misses_no_change(seed: u64, steps in incidents(2..6)) {
        watches::a_child_watch_misses_no_change(seed, &steps);
    }

    #[test]
    fn a_persistent_watch_misses_no_change(seed: u64, steps in incidents(2..6)) {
        watches::a_persistent_watch_misses_no_change(seed, &steps);
    }

    #[test]
    fn a_lock_has_one_holder(seed: u64, outages in prop::collection::vec(locks::outage(), 1..6)) {
        locks::a_lock_has_one_holder(seed, &outages);
    }

    #[test]
    fn a_dead_holders_lock_is_freed_in_time(seed: u64, term_ms in 4_000..9_000_u64, pauses: bool) {
        locks::a_dead_holders_lock_is_freed_in_time(seed, term_ms, pauses);
    }
}
