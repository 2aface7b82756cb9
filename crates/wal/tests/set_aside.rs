//! `Wal::set_aside` empties the log and keeps its files under a name prefix. They must survive a
//! crash at any step.

use crate::scrub::{LAST, log_with_snapshots, run, used_files};
use crate::support::disk::{Crash, MemDisk};
use crate::support::harness::{Harness, config, recover, snapshot_file};
use crate::support::model::State;
use crate::truncation::queued_log;
use wal::{Directory, Disk, File, FreeSpace, Repair, Settled, Ticket, Unread, Wal, WalConfig};
use zk_types::{Epoch, RecordBody, Zxid};

/// A copy has no promise, so only a log without peers can use it.
pub(crate) fn alone() -> WalConfig {
    let repair = Repair::Nobody;
    WalConfig { repair, ..config() }
}

/// The files with a prefix, as a directory of their own.
pub(crate) fn without_prefix(disk: &MemDisk, prefix: &str) -> MemDisk {
    let mut kept = MemDisk::default();
    for file in disk.files() {
        if let Some(name) = file.name.strip_prefix(prefix) {
            let (directory, name) = (file.directory, name.to_owned());
            kept.replace(&File { directory, name }, disk.contents(&file).unwrap());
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
    let mut rounds = 0..100_000;
    while let Some(task) = wal.poll_task() {
        assert!(rounds.next().is_some(), "the log never runs out of tasks");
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
            let (_, kept, _) = recover(&alone(), &mut crashed);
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
fn the_log_starts_over_with_its_promise_and_keeps_the_files() {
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

/// Queues the install of a snapshot of an unrelated history.
fn replace(wal: &mut Wal, epoch: u32) {
    let mut other = State::empty();
    other
        .records
        .push(other.next(Epoch(epoch), RecordBody::Marker));
    let (id, meta, bytes) = snapshot_file(&other);
    wal.stage_into(id, 0, &bytes, &mut Unread);
    wal.keep_replaced_files();
    wal.install(Ticket(0), id, &meta);
    wal.flush();
}

fn replaced_prefixes(disk: &MemDisk) -> Vec<String> {
    let names = disk.files().into_iter().map(|file| file.name);
    let replaced = names.filter(|name| name.starts_with("replaced-"));
    let mut prefixes: Vec<String> = replaced
        .map(|name| name[..=name.find('.').unwrap()].to_owned())
        .collect();
    prefixes.sort();
    prefixes.dedup();
    prefixes
}

#[test]
fn after_any_crash_of_an_install_the_old_history_is_in_the_log_or_set_aside() {
    let Harness {
        mut wal,
        mut disk,
        mut rng,
        ..
    } = log_with_snapshots();
    replace(&mut wal, 9);
    let mut outcomes = [0, 0];
    let mut rounds = 0..100_000;
    while let Some(task) = wal.poll_task() {
        assert!(rounds.next().is_some(), "the log never runs out of tasks");
        for how in [Crash::PowerLost, Crash::ProcessKilled, Crash::Torn] {
            let mut crashed = disk.crash(how, &mut rng, Some(&task.op));
            let is_installed = recover(&alone(), &mut crashed).1.committed.epoch() == Epoch(9);
            outcomes[usize::from(is_installed)] += 1;
            if is_installed {
                crashed = without_prefix(&crashed, &replaced_prefixes(&crashed)[0]);
            }
            let (_, kept, _) = recover(&alone(), &mut crashed);
            assert_eq!(kept.records.last().unwrap().zxid, LAST);
        }
        let bytes = disk.run(&task.op).unwrap();
        if let Some(id) = task.id {
            wal.try_on_done(id, bytes).unwrap();
        }
    }
    assert!(!outcomes.contains(&0), "{outcomes:?}");
}

#[test]
fn the_oldest_copy_and_the_two_newest_are_kept_across_restarts() {
    let Harness {
        mut wal, mut disk, ..
    } = log_with_snapshots();
    let mut prefixes = Vec::new();
    for epoch in 4..10 {
        replace(&mut wal, epoch);
        run(&mut wal, &mut disk);
        prefixes.extend(wal.take_replaced_prefix());
        if epoch == 6 {
            (wal, _, _) = recover(&config(), &mut disk);
        }
    }
    prefixes.drain(1..4);
    assert_eq!(replaced_prefixes(&disk), prefixes);
}

#[test]
fn a_full_volume_takes_only_the_older_snapshots_of_a_replaced_copy() {
    let Harness {
        mut wal, mut disk, ..
    } = log_with_snapshots();
    let fill = |wal: &mut Wal| {
        for directory in [Directory::Log, Directory::Data] {
            wal.on_free_space(FreeSpace::new(directory, 1, 0));
        }
    };
    fill(&mut wal);
    replace(&mut wal, 9);
    run(&mut wal, &mut disk);
    for _ in 0..4 {
        fill(&mut wal);
        wal.make_room(Zxid::marker(Epoch(9)), 1_000);
        run(&mut wal, &mut disk);
    }
    let mut copy = without_prefix(&disk, &replaced_prefixes(&disk)[0]);
    let snapshots = copy
        .files()
        .into_iter()
        .filter(|file| file.name.starts_with("snapshot."));
    assert_eq!(snapshots.count(), 1);
    let (_, kept, _) = recover(&alone(), &mut copy);
    assert_eq!(kept.records.last().unwrap().zxid, LAST);
}

#[test]
fn the_log_waits_for_the_directory_in_which_its_write_has_failed() {
    let Harness { mut wal, .. } = log_with_snapshots();
    wal.set_aside(Ticket(99));
    wal.flush();
    wal.on_free_space(FreeSpace::new(Directory::Data, 1, u64::MAX).while_log_waits());
    assert!(wal.waits_for(Directory::Data) && !wal.waits_for(Directory::Log));
}
