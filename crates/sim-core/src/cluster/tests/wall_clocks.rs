//! Steps of the wall clock.

use super::*;
use zab_node::Context;

const TEN_MINUTES: Duration = Duration::from_secs(600);
const YEAR_MS: i64 = 365 * 86_400_000;

/// The context that a new command gets.
fn context(cluster: &mut Cluster<Tickets>) -> Context {
    let id = cluster.submit_once(0, Buy);
    finish(cluster, id);
    cluster.oracle.history.last().unwrap().context
}

fn time(cluster: &mut Cluster<Tickets>) -> Duration {
    context(cluster).time
}

/// Runs `between`, and checks that both times have advanced by about `expected`.
#[track_caller]
fn assert_passes(
    cluster: &mut Cluster<Tickets>,
    expected: Duration,
    between: impl FnOnce(&mut Cluster<Tickets>),
) {
    let before = context(cluster);
    between(cluster);
    let after = context(cluster);
    assert!(
        after.time >= before.time + expected * 98 / 100
            && after.elapsed >= before.elapsed + expected
            && after.elapsed < before.elapsed + expected + ms(3_000),
        "{expected:?} do not pass from {before:?} to {after:?}"
    );
}

#[test]
fn an_advance_takes_no_time_and_reaches_nodes_that_are_paused_or_down() {
    for fault in [Fault::Heal, Fault::Pause(0), Fault::Crash(0)] {
        let mut cluster = Cluster::<Tickets>::new(1, 1);
        let before = time(&mut cluster);
        assert_passes(&mut cluster, TEN_MINUTES, |cluster| {
            cluster.inflict(fault);
            let now = cluster.environment.now();
            cluster.advance_clock(TEN_MINUTES);
            assert_eq!(cluster.environment.now(), now);
            cluster.inflict(Fault::Heal);
            cluster.run_for(ms(100));
        });
        let passed = time(&mut cluster).saturating_sub(before);
        assert!(
            (TEN_MINUTES..TEN_MINUTES + ms(2_000)).contains(&passed),
            "{passed:?}"
        );
    }
}

#[test]
fn an_idle_time_and_an_advance_add_up_across_an_election() {
    let mut cluster = Cluster::<Tickets>::new(1, 3);
    assert_passes(&mut cluster, TEN_MINUTES + ms(20_000), |cluster| {
        cluster.run_for(ms(20_100));
        cluster.advance_clock(TEN_MINUTES);
        cluster.inflict(Fault::Isolate(cluster.leader().unwrap()));
        cluster.run_for(ms(1_000));
        cluster.inflict(Fault::Heal);
    });
}

#[test]
fn a_followers_clock_alone_does_not_count_and_time_never_goes_back() {
    let mut cluster = Cluster::<Tickets>::new(0, 3);
    let leader = cluster.leader().unwrap();
    let start = context(&mut cluster);
    cluster.step_clock((leader + 1) % 3, 600_000);
    assert!(time(&mut cluster) < start.time + ms(1_000));
    cluster.step_clock(leader, 600_000);
    let ahead = context(&mut cluster);
    assert!(ahead.time > start.time + TEN_MINUTES);
    assert!(ahead.elapsed < start.elapsed + ms(1_000));
    cluster.step_clock(leader, i64::MIN);
    assert!(time(&mut cluster) > ahead.time);
}

#[test]
fn time_passes_after_two_clocks_that_were_a_year_ahead() {
    let mut cluster = Cluster::<Tickets>::new(1, 3);
    let start = time(&mut cluster);
    let leader = cluster.leader().unwrap();
    cluster.inflict(Fault::StepClock(leader, YEAR_MS));
    assert!(time(&mut cluster) < start + ms(15_000));
    cluster.inflict(Fault::StepClock((leader + 1) % 3, YEAR_MS));
    cluster.run_for(ms(100));
    assert!(time(&mut cluster) > start + ms(YEAR_MS.unsigned_abs()));
    cluster.inflict(Fault::Heal);
    for _ in 0..2 {
        assert_passes(&mut cluster, ms(10_000), |it| it.run_for(ms(10_010)));
        cluster.settle();
    }
    let leader = cluster.leader().unwrap();
    assert!(cluster.wall_time(leader) < start + TEN_MINUTES);
}
