//! A contradiction outlasts a restart. `sim-core` tests the comparisons.

use crate::backups::{FILE, HOUR, Later};
use crate::network::{Mixed, Numbers};
use crate::single::settings;
use serde::{Deserialize, Serialize};
use zab_node::{
    Disk, DiskOp, Instant, Losses, MemoryDisk, Node, ServerId, StateMachine, refound, restore,
};

#[derive(Default, Serialize, Deserialize)]
struct Wrong(Vec<u64>);

impl StateMachine for Wrong {
    type Command = u64;
    type Reply = ();

    fn apply(&mut self, number: u64) {
        self.0.push(number + 1);
    }
}

/// Also checks that the file is there exactly if the node is contradicted.
fn starts_contradicted<M: StateMachine>(mut disk: MemoryDisk) -> bool {
    disk.cut_power();
    let node = Node::<M>::start(settings(3), &mut disk, Instant::ZERO, HOUR).unwrap();
    let has_file =
        (disk.list().unwrap().iter()).any(|(it, _)| it.name.starts_with("contradicted."));
    assert_eq!(has_file, node.is_contradicted());
    has_file
}

#[test]
fn a_file_keeps_a_contradiction_until_there_is_a_reason_to_end_it() {
    let mut network = Mixed::<Numbers, Wrong>::default();
    network.start_old(1, |_| ());
    (2..=3).for_each(|id| network.start(id, |_| ()));
    network.run_for(2_000);
    network.write(3, [7]);
    network.run_for(2_000);
    let [file] = network.files(1, "contradicted.").try_into().unwrap();
    assert_eq!(file.name, "contradicted.0.0000000100000003");
    let copy = network.disks[&1].clone();
    assert!(starts_contradicted::<Numbers>(copy.clone()));
    assert!(!starts_contradicted::<Later>(copy.clone()));

    let mut disk = copy.clone();
    refound(&mut disk, ServerId(1), Losses::Refused, HOUR).unwrap();
    assert!(!starts_contradicted::<Wrong>(disk));

    let mut disk = copy;
    for (other, _) in disk.list().unwrap().into_iter().filter(|it| it.0 != file) {
        disk.run(&DiskOp::Remove { file: other }).unwrap();
    }
    restore::<Numbers, _>(&settings(3), &mut disk, FILE, HOUR).unwrap();
    assert!(!starts_contradicted::<Numbers>(disk));

    network.kill(1);
    network.start(1, |_| ());
    network.run_for(3_000);
    assert!(!network.nodes[&1].is_contradicted());
    assert!(!starts_contradicted::<Numbers>(network.disks[&1].clone()));
}
