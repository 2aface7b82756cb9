//! Bootstrapping directories from an imported snapshot.

use crate::standalone::interrupted;
use crate::support::disk::MemDisk;
use crate::support::harness::{config, recover};
use crate::support::model::{Sink, body_of};
use std::assert_matches;
use wal::{DataIdentity, FoundError, RecoveryError, Wal};
use zk_types::{Chain, Epoch, EpochSegments, Promise, ServerId, SnapshotMeta, Standing, Zxid};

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
    Wal::begin_import(disk)?;
    Wal::found(disk, identity, Epoch(5), &meta(), &mut parts)?;
    Wal::finish_import(disk)?;
    Ok(identity)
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
    assert_matches!(bootstrap(&mut disk), Err(FoundError::NotEmpty { .. }));
}

#[test]
fn an_interrupted_import_is_refused_and_can_be_repeated() {
    for is_one_directory in [false, true] {
        let mut empty = MemDisk::default();
        empty.is_one_directory = is_one_directory;
        for mut disk in interrupted(&empty, |disk| bootstrap(disk).is_ok()) {
            let (mut sink, is_untouched) = (Sink::default(), disk.files().is_empty());
            match Wal::recover(config(), &mut disk.clone(), 1, &mut sink) {
                Ok(_) => assert!(is_untouched || sink.contents() == Some(body_of(&meta()))),
                Err(error) => {
                    let RecoveryError::IdentityMissing { found } = error else {
                        panic!("{error:?}");
                    };
                    let message = RecoveryError::<&str>::IdentityMissing { found }.to_string();
                    assert!(message.contains("run the import again"), "{message}");
                    bootstrap(&mut disk).unwrap();
                    assert_eq!(
                        recover(&config(), &mut disk).2.contents(),
                        Some(body_of(&meta()))
                    );
                }
            }
        }
    }
}

#[test]
fn any_server_may_be_the_first_to_start_on_an_import() {
    let mut disk = MemDisk::default();
    bootstrap(&mut disk).unwrap();
    let owner = |disk: &mut MemDisk| Wal::identity(disk).unwrap().unwrap().server;
    let mut started = disk.clone();
    recover(&config(), &mut started);
    for (disk, expected) in [(&mut disk, ServerId(9)), (&mut started, config().me)] {
        Wal::claim(disk, ServerId(9)).unwrap();
        assert_eq!(owner(disk), expected);
    }
}
