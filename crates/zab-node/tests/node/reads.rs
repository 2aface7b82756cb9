//! Reads in turns, and stale reads.

use crate::network::{Network, Numbers};
use crate::single::{run, settings, start, submit};
use sim_environment::SimDisk;
use std::time::Duration;
use zab_node::{DiskOp, Input, Instant, Output, RequestId, Settings};

#[test]
fn a_burst_of_reads_leaves_time_for_heartbeats() {
    for millis in [0, 5, 100] {
        let mut node = start::<Numbers>(settings(1), &mut SimDisk::default());
        let (mut now, mut answered, mut batches) = (Instant::ZERO, Vec::new(), 0);
        (0..600).for_each(|id| node.step(now, Input::Read { id: RequestId(id) }));
        while answered.len() < 600 {
            let began = now;
            node.step(now, Input::Timeout);
            node.step(now, Input::BatchEnd);
            while let Some(output) = node.poll() {
                if let Output::Readable { id } = output {
                    answered.push(id.0);
                    now += Duration::from_millis(millis);
                }
            }
            assert!(now.since(began) < Duration::from_millis(500));
            assert!(answered.len() == 600 || node.next_deadline() <= Some(now));
            batches += 1;
            assert!(batches <= 1_000, "the reads are not answered");
        }
        assert!(answered.into_iter().eq(0..600));
        assert!(millis > 0 || batches < 25, "{batches}");
    }
}

fn stale(network: &Network, id: u64) -> Option<Vec<u64>> {
    let node = &network.nodes[&id];
    let (state, zxid) = node.stale_state()?;
    assert_eq!(zxid, node.applied());
    Some(state.0.clone())
}

/// Each command has a record of its own.
fn written(count: u64, change: fn(&mut Settings)) -> Network {
    let (mut network, _) = Network::serving(change);
    network.write(2, 0..count);
    network
}

#[test]
fn a_node_shows_its_state_in_an_outage_and_after_a_restart() {
    for (count, replayed) in [(0, Some(vec![])), (1, None), (3, Some(vec![0, 1]))] {
        let mut network = written(count, |_| ());
        let before_an_idle_tick = network.disks[&1].clone();
        (2..=3).for_each(|id| network.kill(id));
        network.run_for(3_000);
        assert_eq!(network.nodes[&1].leader(), None);
        assert_eq!(stale(&network, 1), Some((0..count).collect()));
        network.kill(1);
        network.start(1, |_| ());
        assert_eq!(stale(&network, 1), Some((0..count).collect()));
        network.kill(1);
        network.disks.insert(1, before_an_idle_tick);
        network.start(1, |_| ());
        assert_eq!(stale(&network, 1), replayed);
        network.start(2, |_| ());
        network.run_for(3_000);
        assert_eq!(stale(&network, 1), Some((0..count).collect()));
    }
}

#[test]
fn a_node_without_its_data_shows_nothing_until_it_has_caught_up() {
    let changes: [fn(&mut Settings); 2] = [
        |_| (),
        |it| (it.snapshot_commands, it.window_bytes) = (30, 256),
    ];
    for change in changes {
        for case in ["wiped", "not whole", "new"] {
            let mut network = written(50, change);
            let id = if case == "new" { 4 } else { 1 };
            network.kill(id);
            if case == "not whole" {
                let file = network.files(id, "manifest").remove(0);
                network.change_disk(id, &DiskOp::Remove { file });
            } else {
                network.disks.remove(&id);
            }
            network.cut_off.insert(id);
            network.start(id, change);
            network.run_watching(3_000, |it| assert_eq!(stale(it, id), None, "{case}"));
            network.cut_off.clear();
            let is_all = |state: Vec<u64>| state.len() == 50;
            network.run_watching(10_000, |it| {
                assert!(stale(it, id).is_none_or(is_all), "{case}");
            });
            assert!(stale(&network, id).is_some(), "{case}");

            // From now on, it needs no leader.
            (1..=4).for_each(|id| network.kill(id));
            network.start(id, change);
            assert!(stale(&network, id).is_some_and(is_all), "{case}");
        }
    }
}

#[test]
fn a_stopped_node_shows_nothing() {
    let mut disk = SimDisk::default();
    let mut node = start::<Numbers>(settings(1), &mut disk);
    submit(&mut node, 7);
    run(&mut node, &mut disk);
    assert_eq!(node.stale_state().unwrap().0.0, [7]);
    node.step(Instant::ZERO, Input::ShutDown);
    run(&mut node, &mut disk);
    assert!(node.stale_state().is_none());
}

#[test]
fn no_read_sees_the_state_after_a_command_has_panicked() {
    #[derive(Default, serde::Serialize, serde::Deserialize)]
    struct Torn(bool);
    impl zab_node::StateMachine for Torn {
        type Command = ();
        type Reply = ();

        fn apply(&mut self, (): ()) {
            self.0 = true;
            panic!("on purpose");
        }
    }
    let mut disk = SimDisk::default();
    let mut node = start::<Torn>(settings(1), &mut disk);
    submit(&mut node, ());
    node.step(Instant::ZERO, Input::BatchEnd);
    let panic = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
        run(&mut node, &mut disk);
    }));
    assert!(panic.is_err() && node.state().0);
    assert!(node.stale_state().is_none());
    node.step(Instant::ZERO, Input::Read { id: RequestId(2) });
    node.step(Instant::ZERO, Input::BatchEnd);
    assert!(std::iter::from_fn(|| node.poll()).all(|it| !matches!(it, Output::Readable { .. })));
}
