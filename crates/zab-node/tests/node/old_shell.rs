//! A shell that ignores `Output::Restart`, and carries out each task's operation.

use crate::network::Network;
use std::assert_matches;
use zab_node::{Directory, Disk, DiskOp, MemoryDisk};

/// A cluster with one command, whose node 1 has just started without its log, and that node's files.
fn started_without_a_log() -> (Network, MemoryDisk) {
    let (mut network, _) = Network::serving(|_| ());
    network.write(1, [7]);
    network.run_for(3_000);
    (1..=3).for_each(|id| network.kill(id));
    let whole = network.disks[&1].clone();
    for file in network.files(1, "") {
        if file.directory == Directory::Log {
            network.change_disk(1, &DiskOp::Remove { file });
        }
    }
    (1..=3).for_each(|id| network.start(id, |_| ()));
    (network, whole)
}

#[test]
fn an_old_shell_leaves_returned_files_alone_and_ends_with_the_reason() {
    let (mut shell, mut whole) = started_without_a_log();
    shell.disks.insert(1, whole.clone());
    shell.run_for(20_000);
    assert_matches!(&shell.stops[..], [(1, error)] if error.to_string().starts_with("this node's files have changed"));
    let disk = shell.disks.get_mut(&1).unwrap();
    assert_eq!(disk.list().unwrap(), whole.list().unwrap());
    for (file, _) in whole.list().unwrap() {
        let (offset, bytes_max) = (0, 1 << 20);
        let read = DiskOp::Read {
            file,
            offset,
            bytes_max,
        };
        assert!(
            disk.run(&read).unwrap() == whole.run(&read).unwrap(),
            "{read:?}"
        );
    }
}

#[test]
fn an_old_shell_rejoins_after_real_damage() {
    let (mut shell, _) = started_without_a_log();
    shell.run_for(20_000);
    assert_eq!(shell.nodes[&1].waiting(), None);
    assert_eq!(shell.state(1), [7]);
}
