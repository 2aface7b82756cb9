//! The example of a state that saves in pieces.

#[path = "../examples/large_map.rs"]
#[expect(unreachable_pub, reason = "the example is a library")]
mod example;

use example::{Command, Map, PIECE_BYTES};
use proptest::prelude::*;
use sim_core::{Cluster, Outcome, ms, proptest};
use zab_tokio::{Snapshot, StateMachine};

fn put(keys: impl IntoIterator<Item = usize>, value: &str) -> Command {
    let entries = keys.into_iter().map(|key| (key.to_string(), value.into()));
    Command::Put {
        entries: entries.collect(),
    }
}

fn delete(key: usize) -> Command {
    Command::Delete {
        key: key.to_string(),
    }
}

fn after(commands: impl IntoIterator<Item = Command>) -> Map {
    let mut map = Map::default();
    commands.into_iter().for_each(|it| map.apply(it));
    map
}

/// Has several pieces, and is freed on a thread.
fn large() -> Map {
    after([put(0..2_000, &"x".repeat(100))])
}

fn restored(pieces: impl Iterator<Item = Vec<u8>>) -> Map {
    let mut map = Map::default();
    pieces.for_each(|piece| map.restore(&piece).unwrap());
    map
}

fn digest(map: &Map) -> Vec<u8> {
    postcard::to_vec(&map.state_digest().unwrap()).unwrap()
}

#[test]
fn a_piece_ends_with_the_entry_that_fills_it() {
    let sizes: Vec<usize> = large().save().map(|piece| piece.len()).collect();
    assert_eq!(sizes.len(), 4);
    assert!(sizes.iter().all(|size| *size < PIECE_BYTES + 106));
    assert_eq!(Map::default().save().count(), 0);

    let oversized = after([put(0..2, &"x".repeat(2 * PIECE_BYTES))]);
    assert_eq!(oversized.save().count(), 2);
    assert!(restored(oversized.save()) == oversized);
}

#[test]
fn a_save_is_unaffected_by_later_commands_and_outlives_the_state() {
    let mut map = large();
    let mut pieces = map.save();
    let first = pieces.next();
    map.apply(put([0, 998, 9_999], "later"));
    map.apply(delete(999));
    drop(map);
    assert!(restored(first.into_iter().chain(pieces)) == large());
}

#[test]
fn the_digest_depends_on_the_entries_and_not_on_their_history() {
    let expected = digest(&after([put([1], "a"), put([2], "b")]));
    let detour = [put(1..4, "b"), delete(3), delete(4), put([1], "a")];
    assert_eq!(digest(&after(detour)), expected);
    for other in [
        after([put([1], "a")]),
        after([put([1], "a"), put([2], "c")]),
        after([put([1], "b"), put([2], "a")]),
        after([put([1], "a"), put([2], "b"), put([3], "")]),
    ] {
        assert_ne!(digest(&other), expected, "{other:?}");
    }
}

#[test]
fn reading_back_notices_a_missing_changed_or_truncated_piece() {
    let map = large();
    assert_eq!(digest(&restored(map.save())), digest(&map));
    assert_ne!(digest(&restored(map.save().skip(1))), digest(&map));

    let mut pieces: Vec<_> = map.save().collect();
    *pieces[0].last_mut().unwrap() = b'y';
    assert!(Map::default().restore(&pieces[0][..50]).is_err());
    assert_ne!(digest(&restored(pieces.into_iter())), digest(&map));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(8))]

    #[test]
    fn no_fault_loses_an_acknowledged_entry(seed: u64, faults in sim_core::faults(3, 4..12)) {
        let mut cluster = Cluster::<Map>::new(seed, 3);
        let (value, mut requests) = ("x".repeat(PIECE_BYTES / 4), Vec::new());
        for (key, fault) in faults.into_iter().enumerate() {
            requests.push(cluster.submit(key % 3, put([key], &value)));
            for node in 0..3 {
                cluster.submit(node, put([100 + key], "brief"));
                cluster.submit(node, delete(100 + key));
            }
            cluster.inflict(fault);
            cluster.run_for(ms(500));
        }
        let map = cluster.settle().clone();
        for (key, id) in requests.into_iter().enumerate() {
            if let Outcome::Applied(()) = cluster.outcome(id) {
                prop_assert!(map.get(&key.to_string()) == Some(&value));
            }
        }
        prop_assert!(restored(map.save()) == map);
    }
}
