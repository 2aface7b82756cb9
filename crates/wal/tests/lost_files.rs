//! Recovery after files or whole directories have disappeared.

use crate::standalone::interrupted;
use crate::support::disk::{MemDisk, Stopped};
use crate::support::harness::{Harness, ME, config, recover};
use crate::support::model::{Sink, txn};
use wal::{Directory, File, Recovered, RecoveryError, Repair, Wal, WalConfig};
use zk_types::{Epoch, ServerId, Standing, Zxid};

/// A member with snapshots, whose log no longer reaches back to the first record.
fn member() -> MemDisk {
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

fn last(recovered: &Recovered) -> Zxid {
    recovered
        .records
        .last()
        .map_or(recovered.committed, |record| record.zxid)
}

fn without(disk: &MemDisk, is_lost: impl Fn(&File) -> bool) -> MemDisk {
    let mut rest = disk.clone();
    disk.files()
        .iter()
        .filter(|file| is_lost(file))
        .for_each(|file| rest.lose(file));
    rest
}

/// `disk` with one directory of `volume`.
fn mounted(disk: &MemDisk, directory: Directory, volume: &MemDisk) -> MemDisk {
    let mut disk = without(disk, |file| file.directory == directory);
    for file in volume
        .files()
        .iter()
        .filter(|file| file.directory == directory)
    {
        disk.replace(file, volume.contents(file).unwrap().to_vec());
    }
    disk
}

/// What a crash at each step of a start with peers leaves.
fn interrupted_starts(disk: &MemDisk) -> Vec<MemDisk> {
    interrupted(disk, |disk| start(disk, Repair::Peers).is_ok())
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
            assert!(
                matches!(standing, Standing::Damaged | Standing::Amnesiac),
                "{lost:?}: {standing:?}"
            );
        }
        if lost == ["identity", "log-identity"] {
            assert_eq!(
                (standing, last(&recovered)),
                (Standing::Amnesiac, last(&whole))
            );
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
fn a_member_without_its_log_keeps_its_snapshots_and_never_takes_the_old_log_back() {
    let disk = member();
    let rest = without(&disk, |file| file.directory == Directory::Log);
    for mut rest in interrupted_starts(&rest) {
        let recovered = start(&mut rest, Repair::Peers).unwrap();
        assert_eq!(recovered.promise.standing, Standing::Amnesiac);
        assert!(!recovered.fresh && recovered.base.is_some());
        let returned = start(&mut mounted(&rest, Directory::Log, &disk), Repair::Peers);
        assert!(matches!(returned, Err(RecoveryError::OtherLog { .. })));
    }
}

#[test]
pub(crate) fn a_member_without_its_snapshots_sets_its_log_aside_and_adds_them_when_they_return() {
    let disk = member();
    let whole = start(&mut disk.clone(), Repair::Peers).unwrap();
    let rest = without(&disk, |file| file.directory == Directory::Data);
    for mut rest in interrupted_starts(&rest) {
        let promise = start(&mut rest, Repair::Peers).unwrap().promise;
        assert_eq!(
            (promise.standing, promise.accepted),
            (Standing::Damaged, whole.promise.accepted)
        );

        let mut returned = mounted(&rest, Directory::Data, &disk);
        start(&mut returned, Repair::Peers).unwrap();
        let mut copy = MemDisk::default();
        for file in returned
            .files()
            .iter()
            .filter(|file| file.name.starts_with("replaced-"))
        {
            let name = file.name.split_once('.').unwrap().1.to_owned();
            let original = File {
                name,
                ..file.clone()
            };
            copy.replace(&original, returned.contents(file).unwrap().to_vec());
        }
        assert_eq!(last(&recover(&config(), &mut copy).1), last(&whole));
    }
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
