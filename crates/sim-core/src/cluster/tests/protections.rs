//! What a node does about elections, load and bad disks.

use super::*;
use std::assert_matches;
use wal::{Directory, FreeSpace};

/// Seeds that give the default settings.
const DEFAULTS: [u64; 4] = [0, 3, 6, 9];

fn has_event(cluster: &Cluster<impl Checkable>, text: &str) -> bool {
    (cluster.timeline.events.iter()).any(|(.., event)| event.contains(text))
}

#[test]
fn commands_are_applied_exactly_once_while_leaders_crash() {
    for seed in 0..12 {
        let mut cluster = Cluster::<Tickets>::new(seed, 3);
        let mut rng = Rng::new(seed, 0, 2);
        for _ in 0..5 {
            let leader = cluster.leader().unwrap();
            for step in 0..20 {
                cluster.submit_once((leader + 1 + step % 2) % 3, Buy);
                cluster.run(rng.log_uniform(1, 2_000));
                if step == 15 {
                    cluster.inflict(rng.pick(&[Fault::Crash(leader), Fault::Pause(leader)]));
                }
            }
            cluster.run_for(ms(3_000));
            cluster.settle();
        }
        assert_eq!(cluster.settle().sold, 100);
    }
}

#[test]
fn a_command_that_a_snapshot_covers_is_not_sent_again() {
    let small = |settings: &mut zab_node::Settings| settings.window_bytes = 256;
    let mut cluster = Cluster::<Tickets>::builder(1, 3).settings(small).build();
    let leader = cluster.leader().unwrap();
    let follower = (leader + 1) % 3;
    cluster.inflict(Fault::StallDisk(follower));
    let id = cluster.submit_once(follower, Buy);
    cluster.run_for(ms(50));
    cluster.inflict(Fault::Isolate(follower));
    for _ in 0..50 {
        buy_later(&mut cluster, leader);
    }
    assert_eq!(cluster.settle().sold, 51);
    assert_matches!(
        cluster.outcome(id),
        Outcome::Applied(1) | Outcome::Failed(RequestError::ReplyLost)
    );
}

fn buy_later(cluster: &mut Cluster<Tickets>, node: usize) {
    cluster.submit(node, Buy);
    cluster.run_for(ms(30));
}

/// The time from the end of a leader until a command at a follower is applied.
fn outage(seed: u64, end: fn(&mut Cluster<Tickets>, usize)) -> Micros {
    let mut cluster = Cluster::<Tickets>::new(seed, 3);
    cluster.run_for(ms(1_000));
    let (leader, start) = (cluster.leader().unwrap(), cluster.environment.now());
    end(&mut cluster, leader);
    let id = cluster.submit_once((leader + 1) % 3, Buy);
    assert_matches!(finish(&mut cluster, id), Outcome::Applied(_));
    cluster.environment.now() - start
}

#[test]
fn a_silent_leader_is_replaced_before_the_peer_timeout() {
    for seed in DEFAULTS {
        let took = outage(seed, |cluster, leader| {
            cluster.inflict(Fault::Pause(leader));
        });
        assert!(took < SECOND * 3 / 2, "seed {seed}: {took} µs");
    }
}

#[test]
fn a_leader_that_shuts_down_finishes_its_requests_and_is_replaced_at_once() {
    for seed in DEFAULTS {
        let took = outage(seed, |cluster, leader| {
            let id = cluster.submit(leader, Buy);
            cluster.shut_down(leader);
            assert_eq!(*cluster.outcome(id), Outcome::Applied(1));
        });
        assert!(took < SECOND / 2, "seed {seed}: {took} µs");
    }
}

#[test]
fn a_voter_whose_log_waits_for_space_stops() {
    let mut cluster = Cluster::<Tickets>::new(0, 3);
    cluster.run_for(ms(1_000));
    let leader = cluster.leader().unwrap();
    cluster.inflict(Fault::StallDisk(leader));
    buy_later(&mut cluster, leader);
    let mut free = FreeSpace::new(Directory::Log, 0, 0);
    free.log_waits = true;
    cluster.step(leader, Input::DiskFull(free)).unwrap();
    cluster.run_for(ms(500));
    assert!(cluster.leader().is_some_and(|next| next != leader));
}

#[test]
fn the_scrub_reports_a_corrupt_snapshot_and_replaces_it() {
    let often = |settings: &mut zab_node::Settings| settings.scrub_interval = Some(ms(500));
    let mut cluster = Cluster::<Tickets>::builder(1, 1).settings(often).build();
    buy(&mut cluster, 0);
    cluster.step(0, Input::Snapshot).unwrap();
    cluster.run_for(ms(200));
    let disk = cluster.environment.disk(0);
    let snapshot = disk.newest_snapshot().unwrap();
    disk.flip_bit(&snapshot, 100, 0);
    cluster.run_for(ms(2_000));
    assert!(has_event(&cluster, "is corrupt"));
    assert_eq!(cluster.settle().sold, 1);
}
