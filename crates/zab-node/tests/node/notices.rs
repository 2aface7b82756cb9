//! What a node tells its operator. Other files have the notices about waiting, rejected peers,
//! addresses, settings, serde types and the shell.

use crate::network::Network;
use crate::single::address;
use crate::versions::{WIDE, with_old_nodes};
use std::time::Duration;
use zab_node::{DiskOp, Input, Notice, RequestError, ServerId, Settings};

/// Node 3 leads, and has applied 1 and 2.
pub(crate) fn serving() -> Network {
    let mut network = with_old_nodes(&[], |_| ());
    network.write(3, [1, 2]);
    network
}

pub(crate) fn start_all(network: &mut Network, change: fn(&mut Settings)) {
    (1..=3).for_each(|id| network.start(id, change));
}

/// A node that misses 50 commands needs a snapshot.
pub(crate) fn small_window(settings: &mut Settings) {
    (settings.window_bytes, settings.chunk_bytes) = (256, 1_000);
}

/// Node 1 has the disk of another cluster's node 1.
pub(crate) fn with_foreign_disk() -> Network {
    let (mut network, mut other) = (serving(), Network::default());
    start_all(&mut other, |it| it.seed[0] = 99);
    other.run_for(2_000);
    other.write(3, [8, 9]);
    network.kill(1);
    network.disks.insert(1, other.disks.remove(&1).unwrap());
    network.start(1, |_| ());
    network
}

/// Node 1 is stopped, and needs a snapshot that has [`WIDE`].
pub(crate) fn with_lagging_node() -> Network {
    let mut network = with_old_nodes(&[], small_window);
    network.write(3, [100, 101]);
    network.kill(1);
    network.write(3, [WIDE].into_iter().chain(1..50));
    network
}

pub(crate) fn with_refused_snapshot() -> Network {
    let mut network = with_lagging_node();
    network.start_old(1, small_window);
    network
}

fn with_different_states() -> Network {
    let mut network = with_old_nodes(&[1], |_| ());
    network.write(3, [0]);
    network
}

fn corrupt(network: &mut Network, prefix: &str, offset: u64) {
    let (file, bytes) = (network.files(1, prefix).remove(0), vec![0xaa; 4]);
    network.change_disk(
        1,
        &DiskOp::Write {
            file,
            offset,
            bytes,
        },
    );
}

/// The cause, the node, the start of its notice as `Debug` output, whether that is a warning, and a
/// part of its line for the log.
type Case = (fn() -> Network, u64, &'static str, bool, &'static str);

const CASES: [Case; 16] = [
    (serving, 3, "Role(Leading {", false, "leading in epoch 1"),
    (
        serving,
        1,
        "Role(Following {",
        false,
        "following node 3 in epoch 1",
    ),
    (serving, 1, "Protocol(Elected", false, "node 3 was elected"),
    (
        || {
            let mut network = serving();
            (1..=2).for_each(|id| network.kill(id));
            network
        },
        3,
        "Protocol(QuorumLost",
        true,
        "stepping down: a majority no longer follows",
    ),
    (
        || {
            let mut network = serving();
            network.kill(1);
            corrupt(&mut network, "promise", 8);
            network.start(1, |_| ());
            network
        },
        1,
        "Recovery(CopyRepaired",
        true,
        "promise",
    ),
    (
        || {
            let mut network = Network::default();
            network.start(1, |_| ());
            network.start(2, |it| drop(it.members.insert(ServerId(4), address(4))));
            network
        },
        1,
        "MembersDiffer",
        true,
        "node 2 has a different member list",
    ),
    (
        || {
            let mut network = serving();
            network.give(1, Input::Snapshot);
            network
        },
        1,
        "SnapshotTaken",
        false,
        "took a snapshot at zxid 0x100000004",
    ),
    (
        || {
            let mut network = with_lagging_node();
            network.start(1, small_window);
            network
        },
        1,
        "SnapshotInstalled",
        false,
        "installed the leader's snapshot at zxid 0x100000036",
    ),
    (
        with_refused_snapshot,
        1,
        "SnapshotRefused",
        true,
        "cannot restore the leader's snapshot (invalid value: integer `70000`, expected u16)",
    ),
    (
        || {
            // After so many elections, the leader has forgotten who led node 1's last epoch.
            let mut network = with_lagging_node();
            for _ in 0..zk_types::Sizes::SHIPPED.kept_epochs {
                network.kill(2);
                network.start(2, small_window);
                network.run_for(1_000);
            }
            network.start(1, small_window);
            network
        },
        1,
        "ReplacedFilesKept",
        true,
        "kept the previous files as `replaced-",
    ),
    (
        || {
            let mut network =
                with_old_nodes(&[], |it| it.scrub_interval = Some(Duration::from_secs(5)));
            network.give(1, Input::Snapshot);
            network.run_for(1);
            corrupt(&mut network, "snapshot.", 40);
            network
        },
        1,
        "FileCorrupt(Data/snapshot.",
        true,
        "is corrupt or missing; taking a snapshot to replace it",
    ),
    (
        without_manifest,
        1,
        "NotWhole",
        true,
        "`manifest` in the log directory is missing; nothing was changed",
    ),
    (
        without_manifest,
        1,
        "FilesSetAside",
        true,
        "set the log and the snapshots aside as `replaced-",
    ),
    (
        || {
            // The majority goes on from a copy that lacks node 1's last commands.
            let mut network = serving();
            let copies = [2, 3].map(|id| (id, network.disks[&id].clone()));
            network.write(3, [3, 4]);
            (1..=3).for_each(|id| network.kill(id));
            network.disks.extend(copies);
            (2..=3).for_each(|id| network.start(id, |_| ()));
            network.run_for(2_000);
            network.start(1, |_| ());
            network
        },
        1,
        "FilesSetAside",
        true,
        "set the log and the snapshots aside as `",
    ),
    (
        with_different_states,
        1,
        "StateDiffers",
        true,
        "differs from that of node 3 at zxid 0x100000003",
    ),
    (
        with_different_states,
        3,
        "StateDiffers",
        true,
        "differs from that of node 1 at zxid 0x100000003",
    ),
];

fn without_manifest() -> Network {
    let mut network = serving();
    network.lose_file(1, "manifest");
    network
}

#[test]
fn a_node_reports_what_has_happened() {
    let mut wrong = Vec::new();
    for (cause, id, start, is_warning, text) in CASES {
        let mut network = cause();
        network.run_for(5_000);
        let own = network.notices.iter().filter(|(node, _)| *node == id);
        let own: Vec<Notice> = own.map(|(_, notice)| notice.clone()).collect();
        let found = own.iter().find(|it| format!("{it:?}").starts_with(start));
        match found {
            Some(it) if it.is_warning() == is_warning && it.to_string().contains(text) => {}
            Some(it) => wrong.push(format!("expected {text}, found {it}")),
            None => wrong.push(format!("expected {start}, found {own:?}")),
        }
        if let Some(Notice::FilesSetAside { prefix, .. } | Notice::ReplacedFilesKept { prefix }) =
            found
        {
            assert_ne!(network.files(id, prefix), [], "{start}");
            assert_eq!(network.state(id), network.state(3), "{start}");
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn a_reply_is_lost_if_a_snapshot_covers_its_command() {
    let mut network = with_old_nodes(&[], small_window);
    network.write(1, [1]);
    network.deaf.insert(1);
    network.write(1, [2]);
    network.write(3, 3..50);
    network.run_for(3_000);
    network.deaf.clear();
    network.run_for(5_000);
    assert_eq!(network.answers[&2], Err(RequestError::ReplyLost));
    assert_eq!(network.state(1), Vec::from_iter(1..50));
}
