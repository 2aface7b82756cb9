//! Every seed runs with the settings that a real node accepts.

use super::*;
use zab_node::Settings;

fn build(seed: u64, change: fn(&mut Settings)) -> Cluster<Tickets> {
    Cluster::builder(seed, 3).settings(change).build()
}

#[test]
fn extreme_settings_survive_a_lost_leader() {
    let changes: [fn(&mut Settings); 14] = [
        |it| it.peer_timeout = ms(5_000),
        |it| it.peer_timeout = ms(20_000),
        |it| it.peer_timeout = ms(10),
        |it| (it.peer_timeout, it.catch_up_timeout) = (ms(10), ms(10)),
        |it| {
            (it.peer_timeout, it.catch_up_timeout) = (ms(300_000), ms(300_000));
            it.failover_timeout = None;
        },
        |it| it.catch_up_timeout = ms(86_400_000),
        |it| it.failover_timeout = Some(ms(8_000)),
        |it| it.failover_timeout = Some(ms(5)),
        |it| it.failover_timeout = Some(Duration::ZERO),
        |it| (it.requests_max, it.request_bytes_max) = (1, 1),
        |it| (it.chunk_bytes, it.window_bytes, it.snapshot_commands) = (1, 0, 0),
        |it| it.command_bytes_max = 256 << 20,
        |it| it.scrub_interval = Some(ms(1)),
        |it| (it.is_new, it.reports_changes) = (true, true),
    ];
    let mut failed = Vec::new();
    for (index, change) in changes.into_iter().enumerate() {
        for seed in 0..3 {
            let run = || {
                let mut cluster = build(seed, change);
                let leader = cluster.leader().unwrap();
                cluster.inflict(Fault::WipeDisk(leader));
                let id = cluster.submit_once((leader + 1) % 3, Buy);
                assert_eq!(finish(&mut cluster, id), Outcome::Applied(1));
                assert_eq!(cluster.settle().sold, 1);
            };
            failed.extend(catch_unwind(run).is_err().then_some((index, seed)));
        }
    }
    assert_eq!(failed, [], "these changes fail with these seeds");
}

#[test]
fn a_failover_timeout_that_suits_the_defaults_takes_effect() {
    for seed in 0..3 {
        let cluster = build(seed, |it| it.failover_timeout = Some(ms(1_500)));
        assert_eq!(cluster.hosts[0].settings.peer_timeout, ms(2_000));
    }
}

#[test]
fn a_timeout_that_the_test_sets_stays_even_if_the_seed_had_that_value() {
    for seed in 0..3 {
        let cluster = build(seed, |it| {
            (it.peer_timeout, it.catch_up_timeout) = (ms(500), ms(1_000));
        });
        assert_eq!(cluster.hosts[0].settings.catch_up_timeout, ms(1_000));
        let cluster = build(seed, |it| {
            (it.peer_timeout, it.failover_timeout) = (ms(300), Some(ms(400)));
        });
        assert_eq!(cluster.hosts[0].settings.peer_timeout, ms(300));
    }
}

#[test]
fn a_command_of_the_largest_size_fits_beside_the_number_of_its_request() {
    // `Buy` takes no bytes.
    let mut cluster = build(1, |it| it.command_bytes_max = 0);
    assert_eq!(buy(&mut cluster, 0), Outcome::Applied(1));
}

#[test]
fn what_a_real_node_refuses_is_refused() {
    let changes: [fn(&mut Settings); 3] = [
        |it| it.peer_timeout = ms(21_000),
        |it| (it.peer_timeout, it.catch_up_timeout) = (ms(5_000), ms(3_000)),
        |it| it.command_bytes_max = usize::MAX,
    ];
    for (seed, change) in (0..3).flat_map(|seed| changes.map(|it| (seed, it))) {
        let report = failure(|| drop(build(seed, change)));
        assert!(report.contains("invalid settings"), "{report}");
    }
}
