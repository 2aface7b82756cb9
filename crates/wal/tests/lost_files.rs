//! Recovery after files or whole directories have disappeared.

use crate::standalone::interrupted;
use crate::support::disk::{MemDisk, Stopped};
use crate::support::harness::{Harness, ME, config};
use crate::support::model::{Sink, txn};
use wal::{File, Recovered, RecoveryError, Repair, Wal, WalConfig};
use zk_types::{Epoch, ServerId, Standing, Zxid};

/// A member with snapshots, whose log no longer reaches back to the first record.
pub(crate) fn member() -> MemDisk {
    let mut harness = Harness::without_crash_checks(1);
    harness.begin_epoch();
    for at in 0..4 {
        harness.append_durably(Epoch(1), txn(3_000, at));
        harness.snapshot_durably();
    }
    harness.append_durably(Epoch(1), txn(100, 4));
    harness.restart(crate::support::disk::Crash::PowerLost);
    harness.disk
}

fn start(disk: &mut MemDisk, repair: Repair) -> Result<Recovered, RecoveryError<Stopped>> {
    let config = WalConfig { repair, ..config() };
    Wal::recover(config, disk, 0xd15c, &mut Sink::default()).map(|(_, recovered)| recovered)
}

pub(crate) fn last(recovered: &Recovered) -> Zxid {
    recovered
        .records
        .last()
        .map_or(recovered.committed, |record| record.zxid)
}

pub(crate) fn without(disk: &MemDisk, is_lost: impl Fn(&File) -> bool) -> MemDisk {
    let mut rest = disk.clone();
    disk.files()
        .iter()
        .filter(|file| is_lost(file))
        .for_each(|file| rest.lose(file));
    rest
}

#[test]
fn a_member_starts_without_any_set_of_files_and_votes_only_with_all_its_data() {
    let disk = member();
    let whole = start(&mut disk.clone(), Repair::Peers).unwrap();
    let kinds = [
        "identity",
        "log-identity",
        "promise",
        "manifest",
        "log.",
        "snapshot.",
    ];
    // Without all of them, the disk is empty.
    for set in 1..(1 << kinds.len()) - 1 {
        let lost: Vec<_> = (0..kinds.len())
            .filter(|at| set & 1 << at != 0)
            .map(|at| kinds[at])
            .collect();
        let mut rest = without(&disk, |file| {
            lost.iter().any(|kind| file.name.starts_with(kind))
        });
        let recovered = start(&mut rest, Repair::Peers).unwrap();
        let standing = recovered.promise.standing;
        if lost == ["identity"] || lost == ["log-identity"] {
            assert_eq!(
                (recovered.promise, last(&recovered)),
                (whole.promise, last(&whole))
            );
        } else {
            assert_eq!(standing, Standing::Amnesiac, "{lost:?}");
            assert!(recovered.is_empty() && !recovered.fresh, "{lost:?}");
        }
    }
}

#[test]
fn a_server_without_peers_restores_a_lost_identity() {
    let disk = member();
    let whole = start(&mut disk.clone(), Repair::Nobody).unwrap();
    let recovered = start(
        &mut without(&disk, |file| file.name == "identity"),
        Repair::Nobody,
    );
    let recovered = recovered.unwrap();
    assert_eq!(
        (recovered.identity, last(&recovered)),
        (whole.identity, last(&whole))
    );
}

#[test]
fn an_interrupted_refound_of_another_members_data_is_refused_or_complete() {
    let (disk, me) = (member(), ServerId(ME.0 + 1));
    let whole = start(&mut disk.clone(), Repair::Peers).unwrap();
    let mut completed = 0;
    for mut disk in interrupted(&disk, |disk| Wal::refound(disk, me).is_ok()) {
        let is_standalone = Wal::claim(&mut disk, me).unwrap();
        match Wal::recover(
            WalConfig { me, ..config() },
            &mut disk.clone(),
            1,
            &mut Sink::default(),
        ) {
            Ok((_, recovered)) => {
                assert!(is_standalone && recovered.promise.standing == Standing::Fresh);
                assert_eq!(last(&recovered), last(&whole));
                completed += 1;
            }
            Err(error) => assert_eq!(error, RecoveryError::OtherServer { found: ME, me }),
        }
        assert_eq!(Wal::refound(&mut disk, me), Ok(()));
        assert_eq!(Wal::claim(&mut disk, me), Ok(true));
    }
    assert!(completed > 0);
}
