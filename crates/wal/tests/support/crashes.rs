//! Checks what recovery finds after a crash of a copy of the harness's disk.

use super::disk::{Crash, MemDisk};
use super::harness::{Harness, recover, summary};
use super::model::{Sink, txn};
use wal::{DiskTask, Recovered, Wal};

impl Harness {
    /// Crashes a copy of the disk and checks its recovery. Sometimes also checks that a repeated or
    /// interrupted recovery has the same result.
    pub(super) fn try_crash(&mut self, how: Crash, unfinished: Option<&DiskTask>) {
        self.crashes += 1;
        let image = self
            .disk
            .crash(how, &mut self.rng, unfinished.map(|task| &task.op));
        let mut disk = image.clone();
        let (wal, first, sink) = recover(&self.config, &mut disk);
        if let Err(why) = self.model.accepts(&first, &sink) {
            panic!("after {how:?}: {why}");
        }
        self.model.assert_history(&wal);
        match self.rng.below(12) {
            // Files that are not whole have no contents to compare.
            _ if self.model.is_not_whole => {}
            0 => self.crash_within_recovery(&image, &first),
            1..=3 => self.assert_recovers_same(&disk, &first, "run twice"),
            4 => self.check_appends_after_crash(disk, &first),
            _ => {}
        }
    }

    /// Checks that records appended after a crash, to old and new segments, survive the next crash.
    fn check_appends_after_crash(&mut self, mut disk: MemDisk, first: &Recovered) {
        let (wal, again, sink) = recover(&self.config, &mut disk);
        let state = self.model.accepts(&again, &sink).expect("as before");
        assert_same(first, &again, "before going on");
        let mut harness = Harness::without_crash_checks(self.rng.next());
        harness.config = self.config.clone();
        harness.disk = disk;
        harness.reopen(wal, state, again.promise);
        for length in [0, 700, 3000, 3000, 60] {
            match length {
                0 => harness.begin_epoch(),
                length => harness.append(harness.epoch(), txn(length, 7)),
            }
            harness.run_all();
            harness.assert_disk_usage();
        }
        harness.restart(Crash::PowerLost);
        harness.run_all();
        harness.assert_disk_usage();
    }

    fn crash_within_recovery(&mut self, image: &MemDisk, first: &Recovered) {
        for ops in 0.. {
            assert!(
                ops < 10_000,
                "it never completes, however many operations succeed"
            );
            let mut disk = image.clone();
            disk.ops_left = Some(ops);
            let mut sink = Sink::default();
            let done = Wal::recover(self.config.clone(), &mut disk, 0x5eed, &mut sink).is_ok();
            for how in [Crash::PowerLost, Crash::Torn] {
                // Writes that were not durable before recovery may still be lost.
                let mut twice = disk.crash(how, &mut self.rng, None);
                let (_, second, sink) = recover(&self.config, &mut twice);
                if let Err(why) = self.model.accepts(&second, &sink) {
                    panic!("{how:?} after {ops} operations of recovery: {why}");
                }
                if done {
                    assert_same(first, &second, "crashed after recovery");
                }
            }
            if done {
                return;
            }
        }
    }

    fn assert_recovers_same(&mut self, disk: &MemDisk, first: &Recovered, when: &str) {
        let mut disk = disk.crash(Crash::PowerLost, &mut self.rng, None);
        let (_, second, _) = recover(&self.config, &mut disk);
        assert_same(first, &second, when);
    }
}

fn assert_same(first: &Recovered, second: &Recovered, when: &str) {
    assert_eq!(summary(first), summary(second), "{when}");
    assert!(first.records == second.records, "{when}");
    assert_eq!(first.identity, second.identity, "{when}");
}
