//! A member whose files are not whole starts empty, and leaves them alone until its first write.

use crate::lost_files::{last, without};
use crate::set_aside::{alone, without_prefix};
use crate::support::disk::{Crash, MemDisk};
use crate::support::harness::{Harness, config, recover};
use crate::support::model::{Sink, State, txn};
use crate::support::rng::Rng;
use wal::{Directory, Disk, DiskOp, DiskTask, File, FreeSpace, Replacement, Settled, Ticket, Wal};
use wal::{Evidence, Loss, Opening, RecoveryError, Refused, Repair, SnapshotSink, WalConfig};
use zk_types::{Chain, Epoch, Promise, Record, RecordBody, SnapshotMeta, Standing, Zxid};

const HISTORY: &[u8] = b"our history";
const OFFERED: Promise = Promise {
    accepted: Epoch(7),
    standing: Standing::Amnesiac,
};

/// A member's files, and an earlier copy of them. The log no longer reaches back to the first
/// record, and has three segments after the last snapshot.
fn member() -> (MemDisk, MemDisk) {
    let mut harness = Harness::without_crash_checks(1);
    harness.begin_epoch();
    for at in 0..4 {
        harness.append_durably(Epoch(1), txn(3_000, at));
        harness.snapshot_durably();
    }
    let earlier = harness.disk.clone();
    harness.restart(Crash::PowerLost);
    harness.begin_epoch();
    for at in 0..3 {
        harness.append_durably(Epoch(2), txn(3_000, at));
    }
    harness
        .wal
        .write_history(Ticket(u64::MAX), HISTORY.to_vec());
    run(&mut harness.wal, &mut harness.disk, |_, _| {});
    (harness.disk, earlier)
}

/// Runs all tasks, and shows each to `before`.
fn run(wal: &mut Wal, disk: &mut MemDisk, mut before: impl FnMut(&MemDisk, &DiskTask)) {
    wal.flush();
    let mut rounds = 0..100_000;
    while let Some(task) = wal.poll_task() {
        assert!(rounds.next().is_some(), "the log never runs out of tasks");
        before(disk, &task);
        let answer = task.run(disk).unwrap();
        if let Some(id) = task.id {
            wal.try_on_done(id, answer).unwrap();
        }
    }
}

fn contents(disk: &MemDisk) -> Vec<(File, Vec<u8>)> {
    let read = |file: File| (file.clone(), disk.contents(&file).unwrap());
    disk.files().into_iter().map(read).collect()
}

fn in_log(name: &str) -> File {
    File {
        directory: Directory::Log,
        name: name.into(),
    }
}

fn middle_segment(disk: &MemDisk) -> File {
    let is_used =
        |file: &File| file.name.starts_with("log.") && disk.contents(file).unwrap()[0] != 0;
    disk.files()
        .into_iter()
        .filter(is_used)
        .nth_back(1)
        .unwrap()
}

/// The files after each kind of mistake, and the start of the name that the defect gives.
fn mistakes() -> Vec<(MemDisk, &'static str)> {
    let (whole, earlier) = member();
    let replaced = |file: &File, bytes: &[u8]| {
        let mut disk = whole.clone();
        disk.replace(file, bytes.to_vec());
        disk
    };
    let outdated = |name| replaced(&in_log(name), &earlier.contents(&in_log(name)).unwrap());
    let (middle, link) = (
        middle_segment(&whole),
        File {
            directory: Directory::Data,
            name: "log-identity".into(),
        },
    );
    let mut other = MemDisk::default();
    Wal::recover(config(), &mut other, 1, &mut wal::Unread).unwrap();
    vec![
        (without(&whole, |file| *file == middle), "log."),
        (
            replaced(&middle, &whole.contents(&middle).unwrap()[..500]),
            "log.",
        ),
        (without(&whole, |file| file.name == "manifest"), "manifest"),
        (outdated("manifest"), "manifest"),
        (without(&whole, |file| file.name == "promise"), "promise"),
        (outdated("promise"), "promise"),
        (replaced(&in_log("history"), b"VIV"), "history"),
        (without(&whole, |file| file.name == "history"), "history"),
        (
            without(&whole, |file| file.name.starts_with("snapshot.")),
            "snapshot.",
        ),
        (
            without(&whole, |file| file.directory == Directory::Data),
            "log-identity",
        ),
        (
            without(&whole, |file| file.directory == Directory::Log),
            "identity",
        ),
        (
            replaced(&link, &other.contents(&link).unwrap()),
            "log-identity",
        ),
    ]
}

#[test]
pub(crate) fn files_that_are_not_whole_are_only_read_and_the_defect_names_one() {
    for (mut disk, name) in mistakes() {
        let before = contents(&disk);
        let (mut wal, recovered, sink) = recover(&config(), &mut disk);
        wal.repeat_verdict();
        run(&mut wal, &mut disk, |_, task| assert!(task.is_verdict()));
        assert!(contents(&disk) == before, "{name}");
        let defect = wal.defect().expect(name);
        assert!(defect.file.name.starts_with(name), "{name}: {defect}");
        assert_eq!(recovered.promise.standing, Standing::Amnesiac);
        assert!(recovered.is_empty() && !recovered.fresh && sink.contents().is_none());
        assert_eq!(wal.poll_replacement(), None);
        let keeps_history = !["history", "identity"].contains(&name);
        assert_eq!(wal.recovered_history() == HISTORY, keeps_history, "{name}");
        assert_eq!(
            recovered.promise.accepted,
            Epoch(if name == "identity" { 1 } else { 2 })
        );
    }
}

#[test]
fn of_two_histories_in_a_row_only_the_last_is_written() {
    let (mut disk, _) = member();
    let (mut wal, ..) = recover(&config(), &mut disk);
    wal.write_history(Ticket(1), b"an earlier history".to_vec());
    wal.write_history(Ticket(2), b"a later history".to_vec());
    let mut syncs = 0;
    run(&mut wal, &mut disk, |_, task| {
        syncs += u32::from(
            task.op
                == DiskOp::Sync {
                    file: in_log("history"),
                },
        );
    });
    let settled = Vec::from_iter(std::iter::from_fn(|| wal.poll_settled()));
    assert_eq!(
        (syncs, settled),
        (2, [1, 2].map(Ticket).map(Settled::Written).into())
    );
    let (wal, ..) = recover(&config(), &mut disk);
    assert_eq!(wal.recovered_history(), b"a later history");
}

#[test]
fn a_lost_history_is_noticed_from_the_first_record_on() {
    let mut harness = Harness::without_crash_checks(1);
    harness.promise(1);
    harness.run_all();
    let (wal, disk) = (&mut harness.wal, &mut harness.disk);
    wal.write_history(Ticket(u64::MAX), HISTORY.to_vec());
    let first = State::empty().next(Epoch(1), RecordBody::Marker);
    wal.try_append(Ticket(u64::MAX), first).unwrap();
    let mut checked = 0;
    run(wal, disk, |disk, task| {
        if !recover(&config(), &mut disk.clone()).1.is_empty() {
            let mut disk = without(disk, |file| file.name == "history");
            let (wal, ..) = recover(&config(), &mut disk);
            assert!(wal.defect().is_some(), "stopped before {task:?}");
            checked += 1;
        }
    });
    assert!(checked > 0);
}

#[test]
fn refound_refuses_what_is_not_whole_and_changes_nothing() {
    for (mut disk, name) in mistakes() {
        let before = contents(&disk);
        assert!(Wal::refound(&mut disk, config().me).is_err(), "{name}");
        assert!(contents(&disk) == before, "{name}");
    }
}

/// The first read of each segment returns zeros.
struct Misreading(MemDisk, Vec<File>);

impl Disk for Misreading {
    type Error = <MemDisk as Disk>::Error;

    fn list(&mut self) -> Result<Vec<(File, u64)>, Self::Error> {
        self.0.list()
    }

    fn run(&mut self, op: &DiskOp) -> Result<Vec<u8>, Self::Error> {
        let mut bytes = self.0.run(op)?;
        if let DiskOp::Read { file, .. } = op
            && file.name.starts_with("log.")
            && !self.1.contains(file)
        {
            self.1.push(file.clone());
            bytes.fill(0);
        }
        Ok(bytes)
    }
}

#[test]
fn a_read_error_that_passes_does_not_hide_another_defect_from_refound() {
    let (whole, _) = member();
    let mut disk = Misreading(without(&whole, |file| file.name == "history"), Vec::new());
    assert!(Wal::refound(&mut disk, config().me).is_err());
}

#[test]
pub(crate) fn files_that_return_before_the_first_write_are_not_set_aside() {
    let (whole, _) = member();
    for ((mut disk, name), is_offered) in mistakes()
        .into_iter()
        .zip([true, false].into_iter().cycle())
    {
        let (mut wal, ..) = recover(&config(), &mut disk);
        wal.repeat_verdict();
        if is_offered {
            run(&mut wal, &mut disk, |_, _| {});
            wal.write_promise(Ticket(1), OFFERED);
        }
        let mut disk = whole.clone();
        run(&mut wal, &mut disk, |_, task| {
            assert!(task.is_verdict(), "{name}");
        });
        assert_eq!(wal.poll_replacement(), Some(Replacement::Outdated));
        assert_eq!(wal.poll_settled(), None);
    }
}

/// Accepts an epoch with a shell that knows nothing of verdicts.
fn accept_with_plain_operations(wal: &mut Wal, disk: &mut MemDisk) -> Option<Replacement> {
    wal.write_promise(Ticket(1), OFFERED);
    wal.flush();
    let mut rounds = 0..100_000;
    while let Some(task) = wal.poll_task() {
        assert!(rounds.next().is_some(), "the log never runs out of tasks");
        if wal.defect().is_some() {
            assert_eq!(
                wal.poll_replacement(),
                None,
                "a restart leaves no task behind"
            );
        }
        let answer = disk.run(&task.op).unwrap();
        if let Some(id) = task.id {
            wal.try_on_done(id, answer).unwrap();
        }
    }
    wal.poll_replacement()
}

#[test]
pub(crate) fn plain_operations_notice_missing_files_and_metadata_that_return() {
    let (whole, _) = member();
    for (mut disk, name) in mistakes() {
        let is_repaired_in_place = name == "log." && disk.files() == whole.files();
        let (mut wal, ..) = recover(&config(), &mut disk);
        let mut disk = whole.clone();
        let replacement = accept_with_plain_operations(&mut wal, &mut disk);
        if !is_repaired_in_place {
            assert_eq!(replacement, Some(Replacement::Outdated), "{name}");
            assert!(contents(&disk) == contents(&whole), "{name}");
        }
    }
}

#[test]
fn plain_operations_overwrite_no_single_file_that_returns() {
    let (whole, _) = member();
    for (disk, name) in mistakes() {
        let mut returning = contents(&whole);
        returning
            .retain(|(file, _)| !file.name.starts_with("spare.") && !file.name.ends_with(".tmp"));
        for (file, bytes) in returning {
            let mut disk = disk.clone();
            let (mut wal, ..) = recover(&config(), &mut disk);
            disk.replace(&file, bytes.clone());
            accept_with_plain_operations(&mut wal, &mut disk);
            let is_kept =
                |(now, kept): &(File, Vec<u8>)| now.name.ends_with(&file.name) && *kept == bytes;
            assert!(contents(&disk).iter().any(is_kept), "{name}: {file}");
        }
    }
}

#[test]
fn plain_operations_rejoin_if_nothing_returns() {
    for (mut disk, name) in mistakes() {
        let (mut wal, ..) = recover(&config(), &mut disk);
        wal.repeat_verdict();
        accept_with_plain_operations(&mut wal, &mut disk);
        assert_eq!(
            wal.poll_settled(),
            Some(Settled::Written(Ticket(1))),
            "{name}"
        );
        let zxid = Zxid::marker(OFFERED.accepted);
        let marker = Record::new(Chain::default(), zxid, Zxid::ZERO, RecordBody::Marker);
        wal.try_append(Ticket(2), marker.clone()).unwrap();
        run(&mut wal, &mut disk, |disk, task| {
            let mut crashed = disk.crash(Crash::Torn, &mut Rng::new(1), Some(&task.op));
            assert_eq!(recover(&config(), &mut crashed).0.defect(), None, "{name}");
        });
        assert_eq!(recover(&config(), &mut disk).1.records, [marker]);
        let could_return = |file: &File| file.name.starts_with("log.00000000");
        assert!(!disk.files().iter().any(could_return), "{name}");
    }
}

/// Starts on `disk`, accepts an epoch, and returns the prefix of the old files.
fn rejoin(disk: &mut MemDisk, before: impl FnMut(&MemDisk, &DiskTask)) -> (Wal, Option<String>) {
    let (mut wal, ..) = recover(&config(), disk);
    wal.write_promise(Ticket(1), OFFERED);
    run(&mut wal, disk, before);
    assert_eq!(wal.poll_settled(), Some(Settled::Written(Ticket(1))));
    let prefix = match wal.poll_replacement() {
        Some(Replacement::Done { prefix, .. }) => Some(prefix),
        _ => None,
    };
    (wal, prefix)
}

#[test]
fn the_first_write_sets_every_file_aside_and_no_crash_loses_one() {
    for (mut disk, name) in mistakes() {
        let mut old = contents(&disk);
        old.retain(|(file, _)| !file.name.starts_with("spare.") && !file.name.ends_with(".tmp"));
        let (mut rng, mut crashed) = (Rng::new(1), Vec::new());
        let (wal, prefix) = rejoin(&mut disk, |disk, task| {
            for how in [Crash::PowerLost, Crash::ProcessKilled, Crash::Torn] {
                crashed.push(disk.crash(how, &mut rng, Some(&task.op)));
            }
        });
        let (prefix, history) = (prefix.unwrap(), wal.recovered_history().to_vec());
        assert!(contents(&without_prefix(&disk, &prefix)) == old, "{name}");
        let (wal, recovered, _) = recover(&config(), &mut disk);
        assert_eq!((wal.defect(), recovered.promise), (None, OFFERED));
        assert_eq!(wal.recovered_history(), history);

        for mut disk in crashed {
            let (_, recovered, _) = recover(&config(), &mut disk.clone());
            assert!(recovered.is_empty() && recovered.promise.standing != Standing::Member);
            rejoin(&mut disk, |_, _| {});
            let copy = contents(&without_prefix(&disk, &prefix));
            let is_data = |file: &File| file.name.contains('.') || file.name == "manifest";
            let mut data = old.iter().filter(|(file, _)| is_data(file));
            assert!(
                data.all(|file| copy.contains(file)),
                "{name}: {:?}",
                disk.files()
            );
        }
    }
}

#[test]
fn a_copy_has_all_records_once_the_missing_file_is_added() {
    let (whole, _) = member();
    let middle = middle_segment(&whole);
    let mut disk = without(&whole, |file| *file == middle);
    let prefix = rejoin(&mut disk, |_, _| {}).1.unwrap();
    let expected = last(&recover(&config(), &mut whole.clone()).1);
    assert!(
        prefix.starts_with(&format!("replaced-{:x}-", expected.0)),
        "{prefix}"
    );
    let mut copy = without_prefix(&disk, &prefix);
    copy.replace(&middle, whole.contents(&middle).unwrap());
    assert_eq!(last(&recover(&alone(), &mut copy).1), expected);
}

#[test]
fn an_old_log_that_returns_after_a_rejoin_is_not_whole() {
    let (whole, _) = member();
    let mut disk = without(&whole, |file| file.directory == Directory::Log);
    rejoin(&mut disk, |_, _| {});
    let mut disk = without(&disk, |file| file.directory == Directory::Log);
    for (file, bytes) in contents(&without(&whole, |file| file.directory == Directory::Data)) {
        disk.replace(&file, bytes);
    }
    assert!(recover(&config(), &mut disk).0.defect().is_some());
}

#[test]
pub(crate) fn a_log_that_was_set_aside_does_not_open_alone_without_its_promise() {
    let mut disk = without(&member().0, |file| file.name == "promise");
    rejoin(&mut disk, |_, _| {});
    let mut disk = without(&disk, |file| file.name == "promise");
    assert!(Wal::recover(alone(), &mut disk, 1, &mut Sink::default()).is_err());
}

#[test]
fn snapshots_name_their_history_if_the_whole_log_is_lost() {
    let mut harness = Harness::without_crash_checks(1);
    harness.begin_epoch();
    harness.run_all();
    for history in [b"an earlier one", HISTORY] {
        harness
            .wal
            .write_history(Ticket(u64::MAX), history.to_vec());
        run(&mut harness.wal, &mut harness.disk, |_, _| {});
        while harness.wal.poll_settled().is_some() {}
        harness.append_durably(Epoch(1), txn(100, 0));
        harness.snapshot_durably();
    }
    let mut disk = without(&harness.disk, |file| file.directory == Directory::Log);
    for mut wal in [
        rejoin(&mut disk, |_, _| {}).0,
        recover(&config(), &mut disk).0,
    ] {
        assert!(wal.keeps_old_files());
        wal.release_old_files(&|history, _| history == HISTORY);
        assert!(!wal.keeps_old_files());
    }
    let mut disk = without(&harness.disk, |file| file.name == "history");
    let (wal, _) = rejoin(&mut disk, |_, _| {});
    assert!(!wal.keeps_old_files(), "the segments can never be released");
}

#[test]
fn old_files_make_way_only_on_a_full_volume_and_only_once_they_are_released() {
    let (whole, _) = member();
    let end = last(&recover(&config(), &mut whole.clone()).1);
    let mut disk = without(&whole, |file| file.name == "manifest");
    let prefix = rejoin(&mut disk, |_, _| {}).1.unwrap();
    let (mut wal, ..) = recover(&config(), &mut disk);
    let mut is_kept_with = |wal: &mut Wal, free| {
        for _ in 0..3 {
            for directory in [Directory::Log, Directory::Data] {
                wal.on_free_space(FreeSpace::new(directory, 1, free));
            }
            wal.make_room(Zxid::ZERO, 1_000);
            run(wal, &mut disk, |_, _| {});
        }
        !without_prefix(&disk, &prefix).files().is_empty()
    };
    wal.release_old_files(&|_, _| false);
    assert!(is_kept_with(&mut wal, 0) && wal.is_crowded_by_old_files());
    wal.release_old_files(&|history, last| (history, last) == (HISTORY, end));
    assert!(is_kept_with(&mut wal, 1 << 30) && !wal.keeps_old_files());
    assert!(!is_kept_with(&mut wal, 0));
}

/// A sink that answers [`SnapshotSink::opening`] after a loss, and keeps the loss.
struct Deciding(Option<Opening>, Option<Loss>);

impl SnapshotSink for Deciding {
    fn begin(&mut self, _: &SnapshotMeta) {}

    fn body(&mut self, _: &[u8]) -> Result<(), Refused> {
        Ok(())
    }

    fn end(&mut self) -> Result<(), Refused> {
        Ok(())
    }

    fn discard(&mut self) {}

    fn opening(&mut self, evidence: &Evidence<'_>) -> Option<Opening> {
        self.1 = evidence.loss;
        self.0
    }
}

#[test]
fn the_sink_can_overrule_the_repair_policy() {
    let disk = without(&member().0, |file| file.name == "manifest");
    for (repair, answer, starts_empty) in [
        (Repair::Nobody, None, false),
        (Repair::Nobody, Some(Opening::Empty), true),
        (Repair::Peers, None, true),
        (Repair::Peers, Some(Opening::Refused), false),
    ] {
        let (mut disk, mut sink) = (disk.clone(), Deciding(answer, None));
        let before = contents(&disk);
        match Wal::recover(WalConfig { repair, ..config() }, &mut disk, 1, &mut sink) {
            Ok((_, found)) => assert!(starts_empty && found.records.is_empty()),
            Err(error) => assert!(!starts_empty && matches!(error, RecoveryError::Damaged { .. })),
        }
        assert_eq!(sink.1, Some(Loss::Records));
        assert!(contents(&disk) == before, "the files are left alone");
    }
}
