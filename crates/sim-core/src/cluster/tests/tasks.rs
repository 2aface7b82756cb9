//! Tasks, their handles, and the checks above the driver.

use super::*;
use crate::Handles;
use std::assert_matches;
use std::future::pending;
use std::rc::Rc;
use zab_driver::{Change, Error, StopReason, runtime, sleep, timeout};
use zab_node::ServerId;

type Count = Rc<Cell<u32>>;

fn counts() -> (Count, Count) {
    let count = Count::default();
    (Rc::clone(&count), count)
}

fn raise(count: &Count) {
    count.set(count.get() + 1);
}

struct RaisesOnDrop(Count);

impl Drop for RaisesOnDrop {
    fn drop(&mut self) {
        raise(&self.0);
    }
}

fn has_event<M: StateMachine>(cluster: &Cluster<M>, text: &str) -> bool {
    cluster.timeline.events.iter().any(|it| it.2.contains(text))
}

#[test]
fn a_handle_does_all_that_it_does_in_production() {
    let mut cluster = Cluster::<Tickets>::builder(1, 3).spare_nodes(1).build();
    cluster.block_on(async |nodes| {
        let (node, mut changes) = (nodes.get(0), nodes.get(1).changes());
        assert_eq!(node.submit(Buy).await.unwrap(), 1);
        assert_eq!(nodes.get(2).read(|it| it.sold).await.unwrap(), 1);
        let Ok(Change::Applied { context, .. }) = changes.recv().await else {
            panic!("the command is a change");
        };
        let stale = node.read_stale(|it| it.sold).await.unwrap();
        assert_eq!(stale, (1, context.zxid));
        node.add_member(ServerId(3), address(3)).await.unwrap();
        // If that node leads, its answer may be lost.
        let removed = node.remove_member(ServerId(2)).await;
        assert_matches!(
            removed,
            Ok(()) | Err(Error::Request(RequestError::OutcomeUnknown))
        );
        let mut status = node.status();
        let members = [0, 1, 3].map(|it| (server_id(it), address(it)));
        let members: zab_driver::Members = members.into_iter().collect();
        let is_changed = status.wait_for(|it| it.members == members && it.leader.is_some());
        is_changed.await.unwrap();
        node.shutdown().await.unwrap();
    });
    assert_eq!(cluster.settle().sold, 1);
}

#[test]
fn a_task_sleeps_in_the_time_of_the_cluster() {
    let mut cluster = Cluster::<Tickets>::new(1, 1);
    let (before, (ticks, seen)) = (cluster.now(), counts());
    cluster.spawn(async move |_| {
        let began = runtime::now();
        assert_eq!(timeout(ms(900), sleep(Duration::MAX)).await, None);
        assert_eq!(runtime::now() - began, ms(900));
        raise(&ticks);
    });
    cluster.run_for(ms(899));
    assert_eq!(seen.get(), 0);
    cluster.run_for(ms(2));
    assert_eq!((seen.get(), cluster.now() - before), (1, ms(901)));
}

#[test]
fn a_program_pauses_dies_and_starts_with_its_node() {
    let mut cluster = Cluster::<Tickets>::new(1, 3);
    let [(start, starts), (tick, ticks), (guard, drops)] = [(); 3].map(|()| counts());
    cluster.spawn_at(1, async move |node| {
        raise(&start);
        let _guard = RaisesOnDrop(Rc::clone(&guard));
        loop {
            node.submit(Buy).await.unwrap();
            raise(&tick);
            sleep(ms(100)).await;
        }
    });
    for (fault, expected_starts, is_running) in [
        (Fault::Heal, 1, true),
        (Fault::Pause(1), 1, false),
        (Fault::Restart(1), 1, true),
        (Fault::Crash(1), 1, false),
        (Fault::Restart(1), 2, true),
    ] {
        cluster.inflict(fault);
        ticks.set(0);
        cluster.run_for(ms(3_000));
        let seen = (starts.get(), ticks.get() > 0, drops.get());
        assert_eq!(seen, (expected_starts, is_running, 0), "after {fault:?}");
    }
    cluster.settle();
    assert_eq!((starts.get(), drops.get()), (2, 1));
}

#[test]
fn a_handle_fails_for_good_when_its_node_crashes() {
    let mut cluster = Cluster::<Tickets>::new(1, 3);
    cluster.inflict(Fault::Crash(1));
    cluster.inflict(Fault::Pause(0));
    cluster.spawn(async |nodes| {
        let first = nodes.all();
        for node in [1, 0, 0] {
            let result = first[node].submit(Buy).await;
            assert_matches!(result, Err(Error::Stopped(StopReason::Killed)));
        }
        sleep(ms(1_000)).await;
        assert!(first[0].read(|_| ()).await.is_err());
        assert_eq!(nodes.get(0).submit(Buy).await.unwrap(), 1);
    });
    cluster.run_for(ms(500));
    cluster.inflict(Fault::Crash(0));
    assert_eq!(cluster.settle().sold, 1);
}

#[test]
fn a_handle_outlasts_a_node_that_reads_its_files_again() {
    let mut cluster = Cluster::<Tickets>::new(1, 3);
    (0..20).for_each(|_| cluster.submit_everywhere(Buy));
    cluster.settle();
    cluster.inflict(Fault::Crash(0));
    cluster.inflict(Fault::Isolate(0));
    let mut logs = cluster.environment.disk(0).files();
    logs.retain(|file, _| file.name.starts_with("log."));
    for file in logs.keys() {
        cluster.environment.disk(0).put_file(file, None);
    }
    cluster.inflict(Fault::Restart(0));
    let (start, starts) = counts();
    cluster.spawn_at(0, async move |node| {
        raise(&start);
        assert_eq!(node.submit(Buy).await.unwrap(), 61);
    });
    cluster.run_for(ms(500));
    for (file, bytes) in logs {
        cluster.environment.disk(0).put_file(&file, Some(bytes));
    }
    assert_eq!(cluster.settle().sold, 61);
    assert!(has_event(&cluster, "node 0 reads its files again"));
    assert_eq!(starts.get(), 1);
}

#[test]
fn reads_wait_at_a_node_that_is_not_upgraded() {
    let builder = Cluster::<Tickets>::builder(1, 3);
    let mut cluster = builder.upgrading_from::<Tickets>().build();
    let read = async |nodes: Handles<Tickets>| {
        let node = nodes.get(0);
        node.submit(Buy).await.unwrap();
        let stale = timeout(ms(500), node.read_stale(|_| ())).await;
        let fresh = timeout(ms(500), node.read(|_| ())).await;
        (stale.is_some(), fresh.is_some())
    };
    assert_eq!(cluster.block_on(read), (false, false));
    cluster.upgrade(0);
    assert_eq!(cluster.block_on(read), (true, true));
}

#[test]
fn a_task_that_would_check_nothing_fails_the_test() {
    type Test = fn(&mut Cluster<Tickets>);
    let cases: [(Test, &str); 6] = [
        (|it| it.spawn(async |_| ()), "no simulated time passed"),
        (
            |it| it.block_on(async |_| pending().await),
            "has not returned",
        ),
        (
            |it| it.block_on(async |_| tokio::time::sleep_until(runtime::now().into()).await),
            "call zab_driver::runtime::sleep",
        ),
        (
            |it| {
                it.spawn(async |_| pending().await);
                it.settle();
            },
            "`end_tasks` before `settle`",
        ),
        (
            |it| {
                it.spawn(async |_| ());
                it.inflict(Fault::Crash(1));
            },
            "there is no node 1",
        ),
        (
            |it| {
                it.inflict(Fault::Crash(0));
                it.block_on(async |nodes| while nodes.get(0).submit(Buy).await.is_err() {});
            },
            "busy loop",
        ),
    ];
    for (test, expected) in cases {
        let message = failure(|| test(&mut Cluster::new(1, 1)));
        assert!(message.contains(expected), "{message}");
    }
}

#[test]
fn ending_the_tasks_cancels_their_calls() {
    let mut cluster = Cluster::<Tickets>::new(1, 3);
    cluster.inflict(Fault::Isolate(0));
    cluster.run_for(ms(2_000));
    cluster.spawn(async |nodes| drop(nodes.get(0).submit(Buy).await));
    cluster.run_for(ms(100));
    cluster.end_tasks();
    assert_eq!(cluster.settle().sold, 0);
    assert!(has_event(&cluster, "request 0 is given up"));
}

#[test]
fn a_report_says_how_to_see_what_it_leaves_out() {
    for shows_all in [false, true] {
        let mut cluster = Cluster::<Notes>::new(1, 1);
        cluster.timeline.shows_all = shows_all;
        cluster.submit(0, "x".repeat(300));
        let short = cluster.timeline.to_string();
        assert_eq!(short.contains(&"x".repeat(300)), shows_all);
        (0..200).for_each(|_| _ = cluster.submit(0, String::new()));
        cluster.run_for(ms(500));
        let long = cluster.timeline.to_string();
        assert_eq!(long.contains("request 7 at node 0"), shows_all);
        for report in [short, long] {
            assert_eq!(report.contains("VIVARIUM_ALL_EVENTS=1"), !shows_all);
        }
    }
}

#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
struct Notes(u64);

impl StateMachine for Notes {
    type Command = String;
    type Reply = u64;

    fn apply(&mut self, _: String) -> u64 {
        self.0 += 1;
        self.0
    }
}
