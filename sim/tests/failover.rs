//! Tests how long clients wait when the leader goes silent or a disk misbehaves. A [`Stage`] is a
//! simulated ensemble that a test drives step by step, while the simulator checks its invariants.

use crate::one_bad_server::create;
use sim::{Fault, Machine, Partition, Stage, StageOptions};
use std::assert_matches;

const MS: u64 = 1_000;
const TIMEOUT: u64 = 400 * MS;
const SYNC_LIMIT: u64 = 3_000 * MS;
/// Time for an election, and for a client to reconnect.
const SLACK: u64 = 300 * MS;

fn stage(servers: usize, observers: usize, observer_masters: bool) -> Stage {
    seeded_stage(17, servers, observers, observer_masters)
}

fn seeded_stage(seed: u64, servers: usize, observers: usize, observer_masters: bool) -> Stage {
    let options = StageOptions {
        servers,
        observers,
        observer_masters,
        clients: 6,
        snapshot_txns: 20,
        sync_limit: Some(15),
        failover_ms: Some(TIMEOUT / MS),
        ..StageOptions::default()
    };
    let mut stage = Stage::new(seed, options);
    stage.settle();
    stage.pass_ms(500);
    stage
}

fn client_of(stage: &Stage, server: usize) -> Option<usize> {
    (0..6).find(|client| stage.server_of(*client) == Some(server))
}

fn epochs(stage: &Stage) -> usize {
    stage.noted("is leading epoch")
}

fn pause(server: usize, duration: u64) -> Fault {
    Fault::Pause { server, duration }
}

fn isolate(server: usize, duration: u64) -> Fault {
    let partition = Partition::Isolate(server);
    Fault::Partition {
        partition,
        duration,
    }
}

#[test]
fn everybody_follows_a_new_leader_soon_after_the_old_one_falls_silent() {
    for (servers, observers, observer_masters) in
        [(3, 0, false), (5, 0, false), (4, 1, false), (4, 1, true)]
    {
        for silence in [pause, isolate] {
            let mut stage = stage(servers, observers, observer_masters);
            let (old, followed) = (stage.leader(), stage.noted("is following"));
            assert!(stage.inject(silence(old, SYNC_LIMIT)));
            stage.pass_ms((TIMEOUT + SLACK) / MS);
            assert_eq!(epochs(&stage), 2, "{servers} servers");
            let following = stage.noted("is following") - followed;
            assert_eq!(following, servers - 2, "{servers} servers");
        }
    }
}

#[test]
fn a_follower_that_missed_the_election_finds_the_new_leader() {
    let mut stage = stage(5, 0, false);
    let (old, late) = (stage.leader(), stage.follower());
    assert!(stage.inject(isolate(old, SYNC_LIMIT)));
    assert!(stage.inject(pause(late, TIMEOUT * 2)));
    stage.pass_ms(TIMEOUT * 2 / MS);
    assert_eq!(epochs(&stage), 2);
    let followed = stage.noted("is following");
    stage.pass_ms((TIMEOUT + SLACK) / MS);
    assert_eq!(stage.noted("is following"), followed + 1);
}

#[test]
fn an_isolated_leader_gives_up_its_clients_before_their_sessions_expire() {
    let mut stage = stage(3, 0, false);
    let (old, sessions) = (stage.leader(), stage.sessions());
    assert!(client_of(&stage, old).is_some());
    assert!(stage.inject(isolate(old, SYNC_LIMIT * 3)));
    stage.pass_ms(TIMEOUT * 9 / 4 / MS + 10);
    assert_eq!(stage.noted("lost its quorum"), 1);
    stage.pass_ms(SYNC_LIMIT * 2 / MS);
    assert_eq!(client_of(&stage, old), None);
    assert_eq!(stage.sessions(), sessions);
    assert_eq!(stage.noted("expired"), 0);
    stage.finish();
}

#[test]
fn neither_one_follower_nor_a_pause_of_all_servers_causes_an_election() {
    let mut stage = stage(3, 0, false);
    let (leader, follower) = (stage.leader(), stage.follower());
    let (from, to) = (Machine::Server(leader), Machine::Server(follower));
    let (partition, duration) = (Partition::OneWay { from, to }, TIMEOUT * 5);
    let followed = stage.noted("is following");
    for faults in [
        vec![Fault::Partition {
            partition,
            duration,
        }],
        vec![pause(follower, duration)],
        vec![pause(0, duration), pause(1, duration), pause(2, duration)],
    ] {
        for fault in faults {
            assert!(stage.inject(fault));
        }
        stage.pass_ms(duration * 2 / MS);
    }
    assert_eq!(stage.noted("suspects its silent leader"), 1);
    assert_eq!((epochs(&stage), stage.noted("is following")), (1, followed));
}

#[test]
fn the_clients_of_a_server_whose_disk_hangs_wait_at_most_once() {
    for is_leader in [true, false] {
        let mut stage = stage(3, 0, false);
        let leader = stage.leader();
        let mut servers = (0..3).filter(|server| (*server == leader) == is_leader);
        let bad = servers.find_map(|server| Some((server, client_of(&stage, server)?)));
        let (server, client) = bad.expect("it has a client");
        let (duration, began) = (SYNC_LIMIT * 5, stage.now());
        assert!(stage.inject(Fault::StallDisk { server, duration }));
        let mut waits = Vec::new();
        while stage.now() < began + duration {
            let asked = stage.now();
            let write = |_| stage.ask(client, create(format!("/{}", stage.now())));
            assert!(
                (0..100).map(write).any(|it| it.is_ok()),
                "every write fails"
            );
            if stage.now() - asked > 100 * MS {
                waits.push(stage.now() - asked);
            }
            stage.pass_ms(100);
        }
        assert_matches!(waits[..], [] | [0..1_000_000]);
        assert_ne!(stage.server_of(client), Some(server));
        // The disk ends far behind what its server has applied.
        stage.cut_power(server);
        stage.start(server);
        stage.finish();
    }
}

#[test]
fn an_ensemble_whose_disks_are_all_slow_keeps_its_leader() {
    // This seed has a small backlog, so the slowest server soon waits for its disk.
    let mut stage = seeded_stage(19, 3, 0, false);
    for round in 0..4 {
        for server in 0..3 {
            let duration = 1_500 * MS + 100 * MS * u64::try_from((server + round) % 3).unwrap();
            assert!(stage.inject(Fault::StallDisk { server, duration }));
        }
        stage.work_ms(2_200);
    }
    assert_eq!((epochs(&stage), stage.noted("its disk stalled")), (1, 0));
}
