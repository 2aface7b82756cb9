//! Commands that take time.

use super::*;
use proptest::prop_assert_eq;

#[test]
fn a_burst_of_slow_commands_causes_no_election() {
    let bursts = [(2, 1_000), (30, 200), (300, 30)].into_iter();
    for ((millis, count), are_followers_slow) in bursts.flat_map(|it| [(it, true), (it, false)]) {
        // This seed has the default settings.
        let mut cluster = Cluster::<Tickets>::builder(3, 3)
            .apply_time(ms(millis))
            .build();
        let leader = cluster.leader().unwrap();
        if !are_followers_slow {
            // Followers that are as busy as their leader would not miss it.
            cluster.hosts[(leader + 1) % 3].apply_time = 0;
            cluster.hosts[(leader + 2) % 3].apply_time = 0;
        }
        let epoch = |cluster: &Cluster<_>| cluster.hosts[leader].get().unwrap().summary().accepted;
        let before = epoch(&cluster);
        let ids: Vec<_> = (0..count).map(|_| cluster.submit(leader, Buy)).collect();
        assert_eq!(
            finish(&mut cluster, ids[ids.len() - 1]),
            Outcome::Applied(count)
        );
        cluster.run_for(ms(3_000));
        assert_eq!((cluster.leader(), epoch(&cluster)), (Some(leader), before));
    }
}

proptest! {
    #![proptest_config(Config::with_cases(24))]

    #[test]
    fn a_backlog_survives_faults(seed: u64, faults in sim_core::faults(3, 0..12)) {
        let mut cluster = Cluster::<Tickets>::builder(seed, 3).apply_time(ms(5)).build();
        for (step, fault) in faults.into_iter().enumerate() {
            for _ in 0..30 {
                cluster.submit(step % 3, Buy);
                cluster.submit_once((step + 1) % 3, Buy);
            }
            cluster.run_for(ms(100));
            cluster.begin_read((step + 2) % 3);
            cluster.inflict(fault);
            cluster.run_for(ms(150));
        }
        let sold = cluster.settle().sold;
        prop_assert_eq!(usize::try_from(sold), Ok(cluster.oracle.history.len()));
        prop_assert!(all_different(cluster.replies()));
    }
}
