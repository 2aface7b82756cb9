//! States that take long to save, hash and restore.

use super::*;
use proptest::prop_assert_eq;
use std::fmt;

#[derive(Default, PartialEq, Serialize, Deserialize)]
struct Archive(Vec<String>);

#[derive(Clone, Serialize, Deserialize)]
enum Command {
    Keep(String),
    /// A large command that leaves the state small.
    Discard(String),
}

impl StateMachine for Archive {
    type Command = Command;
    type Reply = ();

    fn apply(&mut self, command: Command) {
        match command {
            Command::Keep(text) => self.0.push(text),
            Command::Discard(_) => {}
        }
    }
}

// Reports would otherwise have megabytes.
impl fmt::Debug for Archive {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} texts", self.0.len())
    }
}

impl fmt::Debug for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a text")
    }
}

/// With the default settings.
fn builder<M: Checkable>(seed: u64, voters: usize) -> ClusterBuilder<M> {
    Cluster::builder(seed / 3 * 3, voters)
}

fn events<'c>(cluster: &'c Cluster<impl Checkable>, text: &str) -> Vec<&'c str> {
    let events = cluster.timeline.events.iter().map(|(.., it)| it.as_str());
    events.filter(|event| event.contains(text)).collect()
}

fn forget_events(cluster: &mut Cluster<impl Checkable>) {
    cluster.timeline.events.clear();
}

fn has_snapshot(cluster: &mut Cluster<impl Checkable>, node: usize) -> bool {
    cluster.environment.disk(node).newest_snapshot().is_some()
}

/// Commands of 3.2 MB in all, after which the state may be as large.
fn load(cluster: &mut Cluster<Archive>, command: fn(String) -> Command) {
    let leader = cluster.leader().unwrap();
    for _ in 0..4 {
        cluster.submit(leader, command("x".repeat(800_000)));
    }
}

/// Runs until some moment of a snapshot that the leader takes for a voter, without which the others
/// are no quorum. No pause reaches `peer_timeout`, which is returned too.
fn reach_snapshot_for_a_voter(seed: u64) -> (Cluster<Tickets>, Duration) {
    let mut rng = Rng::new(seed, 0, 2);
    let (voters, peer_ms) = (rng.pick(&[3, 5]), rng.pick(&[1_000, 2_000, 16_000]));
    let failover_timeout = rng.pick(&[None, Some(ms(500)), Some(ms(1_000))]);
    let mut cluster = builder(seed, voters)
        .settings(move |it| {
            (it.peer_timeout, it.catch_up_timeout) = (ms(peer_ms), ms(peer_ms * 10));
            (it.failover_timeout, it.window_bytes) = (failover_timeout, 32);
            it.segment_bytes = 4_096;
        })
        .save_time(ms(1)) // Otherwise nodes also take snapshots at random.
        .build();
    cluster.run_for(ms(1_000));
    let leader = cluster.leader().unwrap();
    for offset in 1..=voters / 2 {
        cluster.inflict(Fault::Crash((leader + offset) % voters));
    }
    for _ in 0..20 {
        buy(&mut cluster, leader);
    }
    let [save, restore] = [(); 2].map(|()| rng.range(50, peer_ms * 3 / 4) * 1_000);
    cluster.hosts[leader].pause = pauses::Pause::new([save, 0, restore]);
    cluster.inflict(Fault::Restart((leader + 1) % voters));
    cluster.run_until(cluster.recovery_max, |it| {
        it.leader()
            .is_some_and(|node| it.clock_of(node) > it.environment.instant(node))
    });
    cluster.run(rng.below(save + restore - POLL_INTERVAL));
    (cluster, ms(peer_ms))
}

proptest! {
    #![proptest_config(Config::with_cases(Config::default().cases.div_ceil(16)))]

    #[test]
    fn a_voter_that_waits_for_a_snapshot_helps_to_replace_a_leader_that_hangs(seed: u64) {
        let (mut cluster, peer_timeout) = reach_snapshot_for_a_voter(seed);
        let (leader, voters) = (cluster.leader().unwrap(), cluster.hosts.len());
        cluster.inflict(Fault::Pause(leader));
        let id = cluster.submit_once((leader + voters - 1) % voters, Buy);
        cluster.run_for(peer_timeout + ms(1_500));
        prop_assert_eq!(cluster.outcome(id), &Outcome::Applied(21));
    }

    #[test]
    fn an_idle_leader_keeps_its_role_during_a_snapshot_and_after_it(seed: u64) {
        let (mut cluster, peer_timeout) = reach_snapshot_for_a_voter(seed);
        forget_events(&mut cluster);
        cluster.run_for(peer_timeout * 3);
        prop_assert_eq!(events(&cluster, "leading"), [""; 0]);
    }
}

proptest! {
    #![proptest_config(Config::with_cases(Config::default().cases.div_ceil(32)))]

    /// The commands are small, so nothing warns of the first digest.
    #[test]
    fn a_slow_digest_is_not_soon_repeated(seed: u64, digest_ms in 0..3_000_u64) {
        let mut cluster = builder::<Tickets>(seed, 3).digest_time(ms(digest_ms)).build();
        for _ in 0..40 {
            cluster.submit(0, Buy);
            cluster.run_for(ms(500));
        }
        forget_events(&mut cluster);
        cluster.run_for(ms(20_000));
        prop_assert_eq!(events(&cluster, "leading").len(), 0);
    }
}

#[test]
fn a_large_state_is_compared_until_two_digests_take_half_of_the_peer_timeout() {
    for (digest_ms, comparisons, stops) in [(900, 3, 0), (1_100, 2, 3)] {
        let mut cluster = builder::<Archive>(0, 3).digest_time(ms(digest_ms)).build();
        load(&mut cluster, Command::Keep);
        forget_events(&mut cluster);
        for _ in 0..5 {
            cluster.submit(0, Command::Discard(String::new()));
            cluster.run_for(ms(100_000));
        }
        assert_eq!(events(&cluster, "to hash its state").len(), 3 * comparisons);
        assert_eq!(events(&cluster, "stopped comparing").len(), stops);
        assert_eq!(events(&cluster, "leading"), [""; 0]);
    }
}

#[test]
fn a_leader_waits_for_followers_that_hash_more_slowly() {
    let patient = |it: &mut zab_node::Settings| it.peer_timeout = ms(10_000);
    let builder = builder::<Tickets>(0, 3).settings(patient);
    let mut cluster = builder.digest_time(ms(4_000)).build();
    let leader = cluster.leader().unwrap();
    cluster.hosts[leader].pause = pauses::Pause::new([0, 2 * SECOND, 0]);
    forget_events(&mut cluster);
    cluster.submit(leader, Buy);
    cluster.run_for(ms(15_000));
    assert_eq!(events(&cluster, "to hash its state").len(), 3);
    assert_eq!(events(&cluster, "leading"), [""; 0]);
}

#[test]
fn a_leader_that_hangs_in_a_snapshot_is_replaced_at_the_peer_timeout_and_sooner_after_it() {
    for (hangs_after, expected) in [(50, 1_900..2_500), (1_000, 700..1_500)] {
        let mut cluster = builder::<Tickets>(0, 3).save_time(ms(100)).build();
        let leader = cluster.leader().unwrap();
        cluster.step(leader, Input::Snapshot).unwrap();
        cluster.environment.wake(leader);
        cluster.run_for(ms(hangs_after));
        cluster.inflict(Fault::Pause(leader));
        let start = cluster.environment.now();
        let id = cluster.submit_once((leader + 1) % 3, Buy);
        assert_eq!(finish(&mut cluster, id), Outcome::Applied(1));
        let took = (cluster.environment.now() - start) / 1_000;
        assert!(expected.contains(&took), "{took} ms");
    }
}

#[test]
fn a_pause_is_reported_with_its_work_time_and_remedy_once_a_minute() {
    let mut cluster = builder::<Tickets>(0, 3).save_time(ms(700)).build();
    for _ in 0..25 {
        cluster.step(0, Input::Snapshot).unwrap();
        cluster.run_for(ms(4_000));
    }
    let reports = events(&cluster, "paused");
    assert_eq!(reports.len(), 2, "{reports:?}");
    for part in [
        "node 0: this node paused for at least 7",
        "snapshot",
        "raise peer_timeout",
    ] {
        assert!(reports[0].contains(part), "{reports:?}");
    }
}

#[test]
fn a_slow_command_is_reported_and_an_idle_node_is_not() {
    let mut cluster = builder::<Tickets>(0, 3).apply_time(ms(900)).build();
    let leader = cluster.leader().unwrap();
    cluster.inflict(Fault::Isolate((leader + 1) % 3));
    cluster.run_for(ms(30_000));
    assert_eq!(events(&cluster, "paused"), [""; 0]);
    buy(&mut cluster, leader);
    cluster.run_for(ms(2_000));
    let reports = events(&cluster, "paused");
    let are_true = reports.iter().all(|it| it.contains("to apply commands"));
    assert!(are_true && !reports.is_empty(), "{reports:?}");
}

#[test]
fn a_slow_start_blames_no_peer() {
    let mut cluster = builder::<Tickets>(0, 3).restore_time(ms(5_000)).build();
    let follower = (cluster.leader().unwrap() + 1) % 3;
    cluster.step(follower, Input::Snapshot).unwrap();
    cluster.run_for(ms(10_000));
    assert!(has_snapshot(&mut cluster, follower));
    cluster.inflict(Fault::Crash(follower));
    cluster.inflict(Fault::Restart(follower));
    cluster.run_for(ms(10_000));
    assert!(cluster.hosts[follower].is_serving());
    assert_eq!(events(&cluster, "no leader"), [""; 0]);
}

#[test]
fn the_commands_that_follow_a_snapshot_are_applied_in_turns() {
    let mut cluster = builder(0, 3)
        .settings(|it| it.window_bytes = 1 << 20)
        .build();
    let leader = cluster.leader().unwrap();
    let late = (leader + 1) % 3;
    cluster.inflict(Fault::Crash(late));
    load(&mut cluster, Command::Keep);
    cluster.run_for(ms(1_000));
    cluster.hosts[late].apply_time = 30_000;
    cluster.hosts[late].pause = pauses::Pause::new([0, 0, 5 * SECOND]);
    cluster.inflict(Fault::Restart(late));
    for _ in 0..100 {
        cluster.submit(leader, Command::Discard("x".repeat(30_000)));
        cluster.run_for(ms(40));
    }
    cluster.run_until(60 * SECOND, |it| it.hosts.iter().all(Host::is_serving));
    let count = |cluster: &Cluster<_>| cluster.hosts[late].get().unwrap().count();
    cluster.run_for(ms(300));
    assert!(count(&cluster) < 30, "{} commands at once", count(&cluster));
    cluster.run_for(ms(5_000));
    assert_eq!(count(&cluster), 104);
}
