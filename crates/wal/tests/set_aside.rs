//! `Wal::set_aside` empties the log and keeps its files under a name prefix. They must survive a crash at any step.

use crate::scrub::{LAST, log_with_snapshots, run, used_files};
use crate::support::disk::{Crash, MemDisk};
use crate::support::harness::{Harness, config, recover};
use crate::truncation::queued_log;
use wal::{Disk, File, Settled, Ticket};

/// The files with a prefix, as a directory of their own.
fn without_prefix(disk: &MemDisk, prefix: &str) -> MemDisk {
    let mut kept = MemDisk::default();
    for file in disk.files() {
        if let Some(name) = file.name.strip_prefix(prefix) {
            let (directory, name) = (file.directory, name.to_owned());
            kept.replace(
                &File { directory, name },
                disk.contents(&file).unwrap().to_vec(),
            );
        }
    }
    kept
}

#[test]
fn after_any_crash_the_whole_history_is_in_the_log_or_set_aside() {
    let Harness {
        mut wal,
        mut disk,
        mut rng,
        ..
    } = log_with_snapshots();
    let files = used_files(&disk).len();
    let prefix = wal.set_aside(Ticket(99));
    wal.flush();
    let mut outcomes = [0, 0];
    while let Some(task) = wal.poll_task() {
        for how in [
            Crash::PowerLost,
            Crash::ProcessKilled,
            Crash::Torn,
            Crash::Torn,
        ] {
            let mut crashed = disk.crash(how, &mut rng, Some(&task.op));
            let is_empty = recover(&config(), &mut crashed).1.is_empty();
            outcomes[usize::from(is_empty)] += 1;
            if is_empty {
                crashed = without_prefix(&crashed, &prefix);
            }
            assert_eq!(
                used_files(&crashed).len(),
                files,
                "{how:?} at {:?}",
                task.op
            );
            let (_, kept, _) = recover(&config(), &mut crashed);
            assert_eq!(kept.records.last().unwrap().zxid, LAST);
        }
        let bytes = disk.run(&task.op).unwrap();
        if let Some(id) = task.id {
            wal.try_on_done(id, bytes).unwrap();
        }
    }
    assert!(!outcomes.contains(&0), "{outcomes:?}");
    assert_eq!(wal.poll_settled(), Some(Settled::Written(Ticket(99))));
}

#[test]
fn the_log_starts_over_with_its_promise_and_never_touches_the_files_again() {
    let Harness {
        mut wal,
        mut disk,
        model,
        ..
    } = log_with_snapshots();
    let first = wal.set_aside(Ticket(0));
    let records = queued_log().model.last().records.clone();
    for round in 0..3 {
        for record in &records {
            wal.try_append(Ticket(0), record.clone()).unwrap();
        }
        if round < 2 {
            run(&mut wal, &mut disk);
            wal.set_aside(Ticket(0));
        }
    }
    run(&mut wal, &mut disk);
    let (_, recovered, _) = recover(&config(), &mut disk);
    assert_eq!((recovered.records, recovered.findings), (records, vec![]));
    assert_eq!(Some(&recovered.promise), model.promises.last());
    let manifests = disk
        .files()
        .into_iter()
        .filter(|file| file.name.ends_with(".manifest"));
    assert_eq!(manifests.count(), 3);
    assert_eq!(used_files(&without_prefix(&disk, &first)).len(), 4);
}
