//! A large value is stored once.

use crate::support::*;
use replica::io::{Input, Output};
use std::ops::Range;
use wal::{Disk, DiskOp, File, VectoredBytes};

/// Records where the slices of vectored writes are in memory.
struct Addresses(Vec<Range<*const u8>>);

impl Disk for Addresses {
    type Error = !;

    fn list(&mut self) -> Result<Vec<(File, u64)>, !> {
        unreachable!("it gets only vectored writes")
    }

    fn run(&mut self, _: &DiskOp) -> Result<Vec<u8>, !> {
        unreachable!("it gets only vectored writes")
    }

    fn write_vectored(&mut self, _: &File, _: u64, bytes: &VectoredBytes) -> Result<(), !> {
        self.0.extend(bytes.slices().map(<[u8]>::as_ptr_range));
        Ok(())
    }
}

#[test]
fn the_log_is_written_from_the_buffer_that_the_tree_keeps() {
    let (mut server, value) = (Standalone::start(), vec![7; 20_001]);
    let mut client = server.connect();
    let (conn, bytes) = (client.conn, &client.encode(&create("/a", &value, 0)));
    let mut written = Addresses(Vec::new());
    let mut inputs = vec![Input::BatchEnd, Input::ClientBytes { conn, bytes }];
    let mut rounds = 0..10_000;
    while let Some(input) = inputs.pop() {
        assert!(
            rounds.next().is_some(),
            "the server never runs out of disk tasks"
        );
        server.replica.step(server.now, wall(server.now), input);
        while let Some(mut output) = server.replica.poll_vectored() {
            if let Output::DiskVectored(task) = output {
                let Ok(_) = task.run(&mut written);
                output = Output::Disk(task.into_task());
            }
            if let Output::Disk(task) = output {
                let Ok(bytes) = server.disk.run(&task.op);
                inputs.splice(
                    ..0,
                    task.id.into_iter().flat_map(|id| {
                        [
                            Input::BatchEnd,
                            Input::DiskDone {
                                id,
                                bytes: bytes.clone(),
                            },
                        ]
                    }),
                );
            }
        }
    }
    let data = |server: &Standalone| {
        server
            .replica
            .tree()
            .get_data("/a", &[])
            .unwrap()
            .0
            .cloned()
            .unwrap()
    };
    let address = data(&server).as_ptr();
    assert!(written.0.iter().any(|slice| slice.contains(&address)));
    assert_eq!(*data(&server.restart(config())), *value);
}
