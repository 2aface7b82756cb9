//! Backups, and the clusters that begin from them.

use crate::network::{Mixed, Network, Numbers};
use crate::single::settings;
use serde::{Deserialize, Serialize};
use std::assert_matches;
use std::time::Duration;
use wal::MemoryDiskError;
use zab_node::{
    Disk, Input, Instant, Losses, MemoryDisk, Node, RequestId, RestoreError, ServerId,
    StateMachine, Zxid, refound, restore,
};

pub(crate) const HOUR: Duration = Duration::from_hours(1);

/// A follower of three nodes took this after the commands 7 and 8, an hour after the Unix epoch.
pub(crate) const FILE: &[u8] = include_bytes!("../backup-format-1");

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Later(Vec<u64>);

impl StateMachine for Later {
    type Command = u64;
    type Reply = ();
    const VERSION: u32 = 1;

    fn apply(&mut self, _: u64) {}
}

/// Also checks that the disk is as it was.
fn refusal(
    disk: &mut MemoryDisk,
    file: &[u8],
    wall_time: Duration,
) -> RestoreError<MemoryDiskError> {
    let files = disk.list().unwrap();
    let error = restore::<Numbers, _>(&settings(3), disk, file, wall_time).unwrap_err();
    assert_eq!(disk.list().unwrap(), files);
    error
}

fn restored(id: u64, file: &[u8], wall_time: Duration) -> MemoryDisk {
    let (mut settings, mut disk) = (settings(3), MemoryDisk::default());
    (settings.me, settings.seed[0]) = (ServerId(id), id.try_into().unwrap());
    restore::<Numbers, _>(&settings, &mut disk, file, wall_time).unwrap();
    disk.cut_power();
    disk
}

/// Starts three nodes that have served before, and returns the zxid of their next command.
fn resume(disks: impl IntoIterator<Item = (u64, MemoryDisk)>, state: &[u64]) -> (Network, Zxid) {
    let mut network = Network::default();
    network.disks.extend(disks);
    (1..=3).for_each(|id| network.start(id, |it| it.has_served = true));
    network.run_for(5_000);
    network.ask(1, 9).unwrap();
    assert_eq!(
        [1, 2, 3].map(|id| network.state(id)),
        [&[state, &[9]].concat(); 3]
    );
    let zxid = network.nodes[&1].applied();
    (network, zxid)
}

fn back_up<M: StateMachine<Reply = ()>>(
    network: &mut Mixed<M, impl StateMachine<Reply = ()>>,
    node: u64,
) -> Vec<u8> {
    network.give(node, Input::Backup { id: RequestId(0) });
    network.run_for(100);
    network.backups.pop().unwrap()
}

#[test]
fn a_backup_restores_on_one_member_or_on_all_and_keeps_the_history_id() {
    let (mut network, _) = Network::serving(|_| ());
    let empty = back_up(&mut network, 3);
    resume([(2, restored(2, &empty, HOUR))], &[]);
    network.write(3, [7, 8]);
    // The later snapshots of node 1 have the position of its first.
    for members in [&[1][..], &[3], &[1, 2, 3]] {
        let file = back_up(&mut network, 1);
        let disks = members.iter().map(|&id| (id, restored(id, &file, HOUR)));
        let (second, _) = resume(disks, &[7, 8]);
        assert_eq!(
            second.nodes[&2].history_id(),
            network.nodes[&2].history_id()
        );
    }
}

#[test]
fn a_restored_node_joins_a_cluster_that_still_runs() {
    let (mut network, _) = Network::serving(|_| ());
    let file = back_up(&mut network, 1);
    network.write(3, [7]);
    network.kill(1);
    network.disks.insert(1, restored(1, &file, HOUR));
    network.start(1, |_| ());
    network.run_for(10_000);
    network.ask(3, 8).unwrap();
    assert_eq!([1, 2, 3].map(|id| network.state(id)), [[7, 8]; 3]);
}

#[test]
fn the_stored_backup_restores_and_a_later_attempt_has_higher_zxids() {
    let times = [HOUR, HOUR + Duration::from_mins(10)];
    let [(mut network, first), (_, second)] =
        times.map(|at| resume([(1, restored(1, FILE, at))], &[7, 8]));
    assert_eq!(second.epoch().0, first.epoch().0 + 30);

    let copy = network.disks.remove(&2).unwrap();
    let [first, second] = times.map(|at| {
        let mut disk = copy.clone();
        refound(&mut disk, ServerId(2), Losses::Refused, at + HOUR).unwrap();
        resume([(2, disk)], &[7, 8, 9]).1
    });
    assert_eq!(second.epoch().0, first.epoch().0 + 30);
}

#[test]
fn a_file_that_is_cut_extended_or_changed_is_refused() {
    for at in 0..FILE.len() {
        let mut changed = FILE.to_vec();
        changed[at] ^= 1 << (at % 8);
        for file in [&FILE[..at], &changed, &[FILE, &FILE[..=at]].concat()] {
            assert_matches!(
                refusal(&mut MemoryDisk::default(), file, HOUR),
                RestoreError::Damaged(_)
            );
        }
    }
}

#[test]
fn a_later_version_a_future_date_and_a_used_disk_are_refused() {
    let (mut network, _) = Mixed::<Later, Later>::serving(|_| ());
    let (file, disk) = (back_up(&mut network, 1), &mut MemoryDisk::default());
    let reason = "version 1 of the state machine wrote it, and this is version 0";
    assert_matches!(refusal(disk, &file, HOUR), RestoreError::Unreadable(it) if it == reason);
    assert_matches!(refusal(disk, FILE, HOUR / 2), RestoreError::Future(by) if by == HOUR / 2);
    for disk in [
        network.disks.get_mut(&1).unwrap(),
        &mut restored(1, FILE, HOUR),
    ] {
        assert_matches!(refusal(disk, FILE, HOUR), RestoreError::AlreadyUsed);
    }
}

#[test]
fn no_node_serves_a_partial_restore() {
    let (_, whole) = resume([(1, restored(1, FILE, HOUR * 2))], &[7, 8]);
    for operations in 0.. {
        let mut disk = MemoryDisk::default();
        disk.fail_after(operations, operations);
        if restore::<Numbers, _>(&settings(3), &mut disk, FILE, HOUR * 2).is_ok() {
            break;
        }
        disk.cut_power_and_tear(operations);
        let started = Node::<Numbers>::start(settings(3), &mut disk.clone(), Instant::ZERO, HOUR);
        if started.is_ok_and(|node| node.applied() > Zxid::ZERO) {
            assert_eq!(resume([(1, disk)], &[7, 8]).1, whole);
        }
    }
}
