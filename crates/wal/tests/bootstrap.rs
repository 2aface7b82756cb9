//! Bootstrapping directories from an imported snapshot.

use crate::support::disk::MemDisk;
use crate::support::harness::{config, recover};
use crate::support::model::{Sink, body_of};
use wal::{DataIdentity, FoundError, Wal};
use zk_types::{Chain, Epoch, EpochSegments, Promise, SnapshotMeta, Standing, Zxid};

fn meta() -> SnapshotMeta {
    let zxid = Zxid::new(Epoch(3), 70);
    SnapshotMeta {
        zxid,
        chain: Chain(0x1234),
        segments: EpochSegments::from_lasts(vec![zxid]).unwrap(),
    }
}

fn bootstrap(
    disk: &mut MemDisk,
) -> Result<DataIdentity, FoundError<crate::support::disk::Stopped>> {
    let identity = DataIdentity {
        server: config().me,
        storage_id: 77,
    };
    let body = body_of(&meta());
    let mut parts = body.chunks(100).map(<[u8]>::to_vec);
    Wal::found(disk, identity, Epoch(5), &meta(), &mut parts).map(|()| identity)
}

#[test]
fn a_server_starts_from_the_snapshot() {
    let mut disk = MemDisk::default();
    assert_eq!(Wal::identity(&mut disk), Ok(None));
    let identity = bootstrap(&mut disk).unwrap();
    assert_eq!(Wal::identity(&mut disk), Ok(Some(identity)));
    for _ in 0..2 {
        let (_, recovered, sink) = recover(&config(), &mut disk);
        assert_eq!(sink.contents(), Some(body_of(&meta())));
        assert_eq!(recovered.base.unwrap().1, meta());
        assert_eq!((recovered.identity, recovered.fresh), (identity, false));
        assert_eq!(
            (recovered.committed, recovered.records.len()),
            (meta().zxid, 0)
        );
        assert!(recovered.findings.is_empty(), "{:?}", recovered.findings);
        let promise = Promise {
            accepted: Epoch(5),
            standing: Standing::Fresh,
        };
        assert_eq!(recovered.promise, promise);
    }
    assert!(matches!(
        bootstrap(&mut disk),
        Err(FoundError::NotEmpty { .. })
    ));
}

#[test]
fn an_interrupted_bootstrap_never_yields_partial_data() {
    for ops in 0.. {
        let mut disk = MemDisk::default();
        disk.ops_left = Some(ops);
        let is_done = bootstrap(&mut disk).is_ok();
        disk.ops_left = None;
        let mut sink = Sink::default();
        if let Ok((_, recovered)) = Wal::recover(config(), &mut disk, 1, &mut sink) {
            let is_complete = sink.contents() == Some(body_of(&meta()));
            assert!(
                is_complete || recovered.fresh && !is_done,
                "after {ops} operations"
            );
        }
        if is_done {
            return;
        }
    }
}
