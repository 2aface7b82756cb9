//! Data in format 4. `zab-tokio` has the data of the earlier formats.

use crate::network::Numbers;
use crate::single::{run, settings, start, submit};
use serde::{Deserialize, Serialize};
use sim_environment::SimDisk;
use std::fs;
use std::time::Duration;
use zab_node::{Context, Directory, Disk, DiskOp, File, Input, Instant, Node, StateMachine};

fn load(sample: &str) -> SimDisk {
    let mut disk = SimDisk::default();
    for entry in fs::read_dir(format!("{}/tests/{sample}", env!("CARGO_MANIFEST_DIR"))).unwrap() {
        let entry = entry.unwrap();
        let name = entry.file_name().into_string().unwrap();
        let is_data = name == "log-identity" || name.starts_with("snapshot.");
        let directory = if is_data {
            Directory::Data
        } else {
            Directory::Log
        };
        let (file, bytes) = (File { directory, name }, fs::read(entry.path()).unwrap());
        disk.run(&DiskOp::Allocate {
            file: file.clone(),
            bytes: 0,
        })
        .unwrap();
        disk.run(&DiskOp::Write {
            file,
            offset: 0,
            bytes,
        })
        .unwrap();
    }
    disk
}

/// A sole voter applied 0 to 39, four to a record, and took a snapshot after 19.
#[test]
fn data_of_release_0_1_6_opens_whole() {
    let mut disk = load("data-0.1.6");
    for count in [40, 41] {
        let mut node = start::<Numbers>(settings(1), &mut disk);
        assert_eq!(node.state().0, Vec::from_iter(0..count));
        submit(&mut node, count);
        run(&mut node, &mut disk);
    }
}

/// The `time` and `elapsed` of each command, in milliseconds. Release 0.1.12 stored `time` twice.
#[derive(Default, Serialize, Deserialize)]
struct Times(Vec<[u64; 2]>);

impl StateMachine for Times {
    type Command = ();
    type Reply = ();

    fn apply_with(&mut self, (): (), context: Context) {
        let millis = |it: Duration| it.as_millis().try_into().unwrap();
        self.0.push([context.time, context.elapsed].map(millis));
    }
}

/// A sole voter applied four commands, and took a snapshot after the second. Its wall clock showed
/// 0, 1, 3 and then 2 seconds after `START_MS`.
#[test]
fn elapsed_continues_from_the_time_in_data_of_release_0_1_12() {
    const START_MS: u64 = 1_800_000_000_000;
    let mut disk = load("data-0.1.12");
    let mut expected = Vec::from([0, 1_000, 3_000, 3_000].map(|ms| [START_MS + ms; 2]));
    // The second start replays records of both formats, and the third loads a snapshot of format 5.
    for day in 1..=3 {
        let wall_ms = START_MS + day * 86_400_000;
        let wall_time = Duration::from_millis(wall_ms);
        let mut node =
            Node::<Times>::start(settings(1), &mut disk, Instant::ZERO, wall_time).unwrap();
        run(&mut node, &mut disk);
        submit(&mut node, ());
        run(&mut node, &mut disk);
        expected.push([wall_ms, START_MS + 3_000]);
        assert_eq!(node.state().0, expected);
        if day == 2 {
            node.step(Instant::ZERO, Input::Snapshot);
            run(&mut node, &mut disk);
        }
    }
}
