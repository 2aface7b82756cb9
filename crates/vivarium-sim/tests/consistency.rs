//! ZooKeeper's consistency guarantees, as properties. They judge only what clients see, through
//! public API, so they also serve as examples. `detection.rs` proves that each can fail.

pub(crate) mod locks;
pub(crate) mod sessions;
pub(crate) mod watches;
pub(crate) mod workload;
pub(crate) mod writes;

use proptest::prelude::*;
use vivarium_sim::{incidents, proptest};

proptest! {
    #![proptest_config(ProptestConfig::with_cases(60))]

    #[test]
    fn writes_are_linearizable(seed: u64, steps in incidents(4..8)) {
        writes::are_linearizable(seed, &steps);
    }

    #[test]
    fn an_acknowledged_write_survives(seed: u64, steps in incidents(4..8)) {
        writes::survive(seed, &steps);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(14))]

    #[test]
    fn one_conditional_write_wins(seed: u64, steps in incidents(2..6)) {
        writes::obey_their_conditions(seed, &steps);
    }

    #[test]
    fn a_multi_is_all_or_nothing(seed: u64, steps in incidents(2..6)) {
        writes::are_atomic(seed, &steps);
    }

    #[test]
    fn each_session_is_fifo(seed: u64, steps in incidents(2..6)) {
        sessions::are_fifo(seed, &steps);
    }

    #[test]
    fn a_session_never_reads_back_in_time(seed: u64, steps in incidents(2..6)) {
        sessions::never_go_back(seed, &steps);
    }

    #[test]
    fn ephemeral_names_are_unique(seed: u64, steps in incidents(2..6)) {
        sessions::own_unique_names(seed, &steps);
    }

    #[test]
    fn a_session_does_not_end_early(seed: u64, steps in incidents(2..6)) {
        sessions::last(seed, &steps);
    }

    #[test]
    fn nothing_outlives_its_session(seed: u64, steps in incidents(2..6)) {
        sessions::end_completely(seed, &steps);
    }

    #[test]
    fn a_watch_fires_before_the_new_data_is_seen(seed: u64, steps in incidents(2..6)) {
        watches::fire_first(seed, &steps);
    }

    #[test]
    fn a_data_watch_misses_no_change(seed: u64, steps in incidents(2..6)) {
        watches::notice_data(seed, &steps);
    }

    #[test]
    fn a_child_watch_misses_no_change(seed: u64, steps in incidents(2..6)) {
        watches::notice_children(seed, &steps);
    }

    #[test]
    fn a_persistent_watch_misses_no_change(seed: u64, steps in incidents(2..6)) {
        watches::persist(seed, &steps);
    }

    #[test]
    fn a_lock_has_one_holder(seed: u64, outages in prop::collection::vec(locks::outage(), 1..6)) {
        locks::have_one_holder(seed, &outages);
    }

    #[test]
    fn a_dead_holders_lock_is_freed_in_time(seed: u64, term_ms in 4_000..9_000_u64, pauses: bool) {
        locks::are_freed(seed, term_ms, pauses);
    }
}
