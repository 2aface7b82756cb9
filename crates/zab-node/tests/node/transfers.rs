//! What `Store` does for a learner that needs a snapshot.

use wal::{Refused, Repair, SnapshotSink, WalConfig};
use zab_core::io::Output;
use zab_core::{Ensemble, History, Membership, Settings};
use zab_node::store::{Loader, SnapshotPolicy, SnapshotSource, Store};
use zab_node::{Disk, DiskOp, Instant, MemoryDisk, ServerId};
use zk_types::SnapshotMeta;

const NOW: Instant = Instant::ZERO;

fn members() -> Membership {
    Membership::parse("server.1=a:1:2\nserver.2=b:1:2").unwrap()
}

fn settings(me: u64) -> Settings {
    Settings::recommended(
        ServerId(me),
        Ensemble::Members(members()),
        History::default(),
    )
}

/// A state of 9 MiB. The field counts those that its snapshot still lacks.
struct Large(u8);

impl SnapshotSource for Large {
    fn begin_snapshot(&mut self) -> Vec<u8> {
        self.0 = 9;
        Vec::new()
    }

    fn snapshot_chunk(&mut self, _: usize) -> Option<Vec<u8>> {
        self.0 = self.0.checked_sub(1)?;
        Some(vec![7; 1 << 20])
    }

    fn abandon_snapshot(&mut self) {}

    fn snapshot_bytes_max(&self) -> u64 {
        self.data_bytes()
    }

    fn data_bytes(&self) -> u64 {
        9 << 20
    }
}

struct Discard;

impl SnapshotSink for Discard {
    fn begin(&mut self, _: &SnapshotMeta) {}

    fn body(&mut self, _: &[u8]) -> Result<(), Refused> {
        Ok(())
    }

    fn end(&mut self) -> Result<(), Refused> {
        Ok(())
    }

    fn discard(&mut self) {}
}

impl Loader for Discard {
    fn members(&self) -> Option<&Membership> {
        None
    }
}

#[test]
fn a_snapshot_is_synced_in_large_steps_only_once_a_learner_waits_for_it() {
    let (mut disk, mut state) = (MemoryDisk::default(), Large(0));
    let config = WalConfig::with_repair(ServerId(1), Repair::Nobody);
    let policy = SnapshotPolicy::new(&settings(1));
    let opened = Store::open_listed((&config, &members()), policy, &mut disk, 1, &mut Discard);
    let (mut store, _) = opened.unwrap();
    // Each round writes one chunk.
    for (asked_in, expected) in [(Some(0), 1), (None, 9), (Some(3), 3)] {
        let mut syncs = 0;
        store.want_snapshot(NOW);
        for round in 0..20 {
            if asked_in == Some(round) {
                store.on_zab_output(NOW, Output::TakeSnapshot, &mut state, &mut Discard);
            }
            store.pump_snapshot(NOW, &mut state);
            store.flush();
            while let Some(task) = store.poll_task(NOW) {
                if matches!(&task.op, DiskOp::Sync { file } if file.name == "snapshot.tmp") {
                    syncs += 1;
                }
                let bytes = disk.run(&task.op).unwrap();
                if let Some(id) = task.id {
                    store.on_disk_done(NOW, id, bytes);
                }
            }
            store.settle(NOW, &Discard);
        }
        assert_eq!(syncs, expected, "{asked_in:?}");
    }
}
