//! Makes each required and optional call of [`wal::Wal`] at any moment, whether or not it fits. A
//! call that is accepted must work. One that is rejected must have a documented reason, and change
//! nothing.
//!
//! It keeps only the rules that the documentation says are not checked: no value of `write_history`
//! is too long, and tasks are reported in order while files that are not whole are replaced.

use super::disk::Crash;
use super::harness::{Harness, NO_TASK, OpenSnapshot, Write, encode_snapshot, recover};
use super::model::{State, txn};
use wal::{Directory, File, Lane, Misuse, Repair, Scrubbed, Settled, Wal};
use zk_types::{
    Chain, Epoch, EpochSegments, Promise, Record, RecordBody, SnapshotId, SnapshotMeta, Standing,
    Zxid,
};

/// What the generator remembers of its own calls, until a restart.
#[derive(Default)]
pub(crate) struct Calls {
    /// Those of earlier snapshots, so that equal files come up again.
    metas: Vec<SnapshotMeta>,
    staging: Option<Staging>,
    /// The highest zxid that a scrub was told is applied.
    scrubbed: Zxid,
    /// Whether a truncation has removed such a record, which the scrub may take for corruption.
    is_scrub_misled: bool,
}

struct Staging {
    meta: SnapshotMeta,
    written: SnapshotMeta,
    id: SnapshotId,
    bytes: Vec<u8>,
    offset: usize,
    is_valid: bool,
}

impl Harness {
    /// Makes a random call, or a few that belong together.
    pub(crate) fn random_request(&mut self) {
        match self.rng.below(40) {
            0..=9 => (0..=self.rng.below(6)).for_each(|_| self.random_append()),
            10 => self.random_epoch(),
            11 => self.wrong_append(),
            12..=15 => self.random_truncate(),
            16 => self.random_promise(),
            17 => self.random_history(),
            18..=19 => self.random_begin(),
            20..=21 => self.random_chunk(),
            22 => self.random_finish(),
            23..=26 => (0..=self.rng.below(4)).for_each(|_| {
                self.random_begin();
                self.random_finish();
            }),
            27 => self.random_stage(),
            28..=30 => (0..=self.rng.below(2)).for_each(|_| self.random_install()),
            31 => self.random_abandon(),
            32 => self.random_read(),
            33..=34 => self.random_retention(),
            35..=36 => self.random_scrub(),
            37 => self.wrong_completion(),
            38 => self.wal.repeat_verdict(),
            _ => {
                let [log, data] = [Directory::Log, Directory::Data].map(Lane::Background);
                self.slow_lane = self
                    .rng
                    .pick(&[None, Some(Lane::Log), Some(log), Some(data)]);
            }
        }
        if self.rng.chance(2) {
            self.wal.flush();
        }
        self.drain();
        self.check_queries();
    }

    /// Runs all tasks, and checks that every request has settled.
    pub(crate) fn settle_all(&mut self) {
        self.run_all();
        if self.wal.defect().is_some() {
            return;
        }
        self.assert_settled();
        assert_eq!(self.wal.snapshot_backlog_bytes(), 0);
        let newest = self.wal.newest_snapshot().map(|(id, _)| id.zxid);
        assert_eq!(newest.unwrap_or_default(), self.floor);
        for _ in 0..2 {
            self.wal.make_room(Zxid::ZERO, 0);
            self.run_all();
        }
        assert!(!self.wal.is_purging());
    }

    /// Restarts after a crash. A log with peers may also have lost a file.
    pub(crate) fn random_restart(&mut self) {
        let crashes = [Crash::PowerLost, Crash::ProcessKilled, Crash::Torn];
        let how = self.rng.pick(&crashes);
        self.config.snapshots_kept = self.rng.pick(&[1, 1, 2, 3]);
        if self.config.repair == Repair::Peers && self.rng.chance(10) {
            let name = self.rng.pick(&["promise", "manifest"]).to_owned();
            self.disk = self.disk.crash(Crash::PowerLost, &mut self.rng, None);
            let directory = Directory::Log;
            self.disk.lose(&File { directory, name });
            let (wal, found, _) = recover(&self.config, &mut self.disk);
            assert!(found.is_empty() && (found.fresh || wal.defect().is_some()));
            self.reopen(wal, State::empty(), found.promise);
        } else {
            self.restart(how);
        }
    }

    /// Returns whether the log accepts the call.
    fn attempt<T>(
        &mut self,
        may_fail: bool,
        call: impl FnOnce(&mut Wal) -> Result<T, Misuse>,
    ) -> bool {
        let before = may_fail.then(|| self.wal.clone());
        let Err(misuse) = call(&mut self.wal) else {
            return true;
        };
        let before = before.unwrap_or_else(|| panic!("a valid call was rejected: {misuse}"));
        let is_unchanged = format!("{before:?}") == format!("{:?}", self.wal);
        assert!(is_unchanged, "a rejected call had an effect: {misuse}");
        false
    }

    /// A point of the current history, or of one that a pending request replaces. Often near the
    /// end.
    fn random_point(&mut self) -> SnapshotMeta {
        let mut state = self.model.last();
        if self.rng.chance(4) {
            let states = &self.model.states[self.model.settled..];
            state = &states[self.rng.below(states.len())];
        }
        let points = state.records.len() + 1;
        let reach = self.rng.pick(&[1, 3, 8, points]).min(points);
        let record = state.records.iter().rev().nth(self.rng.below(reach));
        let zxid = record.map_or(state.base.zxid, |record| record.zxid);
        state.meta_at(zxid).unwrap()
    }

    /// A point as above, that of a recent snapshot, or the end of a leader's longer history.
    fn random_leader(&mut self) -> SnapshotMeta {
        if !self.calls.metas.is_empty() && self.rng.chance(2) {
            let recent = &self.calls.metas[self.calls.metas.len().saturating_sub(4)..];
            return self.rng.pick(recent);
        }
        let (base, records) = (self.random_point(), Vec::new());
        let mut leader = State { base, records };
        for _ in 0..self.rng.below(4) {
            let epoch = leader.tail().0.epoch().0 + u32::from(self.rng.chance(3));
            leader.records.push(leader.next(Epoch(epoch), txn(9, 1)));
        }
        leader.meta_at(leader.tail().0).unwrap()
    }

    /// Sometimes leaves the epochs out.
    fn written_meta(&mut self, mut meta: SnapshotMeta) -> SnapshotMeta {
        if self.rng.chance(8) {
            meta.segments = EpochSegments::new();
        }
        meta
    }

    fn random_append(&mut self) {
        if self.model.last().tail().0 == Zxid::ZERO && !self.rng.chance(8) {
            return self.random_epoch();
        }
        let usual = self.rng.below(400);
        let length = if self.rng.chance(60) { 5000 } else { usual };
        let fill = self.rng.next() as u8;
        self.append(self.epoch(), txn(length, fill));
    }

    fn random_epoch(&mut self) {
        let epoch = self.epoch().0 + 1;
        if !self.rng.chance(8) {
            self.promise(epoch);
        }
        self.append(Epoch(epoch), RecordBody::Marker);
    }

    fn wrong_append(&mut self) {
        let (zxid, chain) = self.model.last().tail();
        let (step, chain) = self.rng.pick(&[(0, chain), (2, chain), (1, Chain(7))]);
        let record = Record::new(chain, Zxid(zxid.0 + step), zxid, txn(1, 1));
        let ticket = self.ticket();
        assert!(!self.attempt(true, |wal| wal.try_append(ticket, record)));
    }

    fn random_truncate(&mut self) {
        let (to, ticket) = (self.random_point().zxid, self.ticket());
        let before = self.model.last().clone();
        let open = self.open_snapshot.as_ref().map(|open| open.meta.zxid);
        let is_valid = before.meta_at(to).is_some() && to >= self.floor && Some(to) >= open;
        if !self.attempt(!is_valid, |wal| wal.try_truncate(ticket, to)) {
            return;
        }
        assert!(is_valid, "a truncation to {to} was accepted");
        self.on_truncated(ticket, to);
        self.calls.is_scrub_misled |= to < self.calls.scrubbed;
        // A leader may resend the same records that were truncated.
        let cut = before.records.into_iter().filter(|it| it.zxid > to);
        for record in cut.take(self.rng.pick(&[0, 0, 1, 3, 100])) {
            self.append(record.zxid.epoch(), record.body);
        }
    }

    fn random_promise(&mut self) {
        let accepted = Epoch((self.epoch().0 + self.rng.below(4) as u32).saturating_sub(1));
        let standing = self.rng.pick(&[Standing::Member, Standing::Damaged]);
        self.write_promise(Promise { accepted, standing });
    }

    fn random_history(&mut self) {
        let value = vec![self.rng.next() as u8; self.rng.pick(&[0, 16, 4_000])];
        let ticket = self.ticket();
        self.wal.write_history(ticket, value.clone());
        self.model.histories.push(value);
        self.on_queued(ticket, Write::Other);
    }

    /// Whether the documentation leaves no reason to reject a snapshot there.
    fn must_accept(&self, meta: &SnapshotMeta) -> bool {
        let mut states = self.model.states[self.model.settled..].iter();
        let holds = |state: &State| state.meta_at(meta.zxid).as_ref() == Some(meta);
        let is_written = states.all(holds) || self.wal.has_issued(meta.zxid);
        is_written && holds(self.model.last()) && meta.zxid >= self.floor && !self.is_installing()
    }

    fn random_begin(&mut self) {
        self.drain();
        let is_empty = self.model.last().tail().0 == Zxid::ZERO;
        let is_base = self.rng.chance(if is_empty { 2 } else { 20 });
        let meta = match is_base || self.rng.chance(3) {
            true => self.random_leader(),
            false => self.random_point(),
        };
        let (written, is_open) = (
            self.written_meta(meta.clone()),
            self.open_snapshot.is_some(),
        );
        let is_accepted = match is_base {
            true => self.attempt(is_open || !is_empty, |wal| wal.try_begin_base(written)),
            false => {
                let may_fail = is_open || !self.must_accept(&meta);
                self.attempt(may_fail, |wal| wal.try_begin_snapshot(written))
            }
        };
        if is_accepted {
            assert!(!is_open && (is_empty || !is_base));
            self.calls.metas.push(meta.clone());
            self.open_snapshot = Some(OpenSnapshot {
                meta,
                is_base,
                written: 0,
                // One state has two encodings, and one of them is that of a leader.
                chunk_bytes: self.rng.pick(&[100, 30]),
            });
        }
    }

    fn random_chunk(&mut self) {
        if !self.write_chunk() {
            let is_open = self.open_snapshot.is_some();
            let is_accepted = self.attempt(!is_open, |wal| wal.try_snapshot_chunk(&[]));
            assert_eq!(is_accepted, is_open);
        }
    }

    fn random_finish(&mut self) {
        while self.write_chunk() {}
        self.drain();
        let (open, ticket) = (self.open_snapshot.clone(), self.ticket());
        let was_base = open.as_ref().is_some_and(|open| open.is_base);
        if was_base != self.rng.chance(if was_base { 4 } else { 16 }) {
            if self.attempt(open.is_none(), |wal| wal.try_finish_base(ticket)) {
                self.on_install_queued(ticket, open.unwrap().meta);
            }
        } else {
            let may_fail = open.is_none_or(|open| was_base && !self.must_accept(&open.meta));
            if self.attempt(may_fail, Wal::try_finish_snapshot) {
                self.on_snapshot_finished();
            }
        }
    }

    fn random_abandon(&mut self) {
        if self.rng.chance(2) {
            self.wal.abandon_snapshot();
            self.open_snapshot = None;
        } else {
            self.wal.abandon_staged();
            if let Some(staging) = &mut self.calls.staging {
                staging.is_valid = false;
            }
        }
    }

    /// Stages the next piece of a leader's snapshot. Some pieces are corrupt, or repeated.
    fn random_stage(&mut self) {
        let mut staging = self.calls.staging.take().unwrap_or_else(|| {
            let meta = self.random_leader();
            let written = self.written_meta(meta.clone());
            let (id, bytes) = encode_snapshot(&written);
            Staging {
                meta,
                written,
                id,
                bytes,
                offset: 0,
                is_valid: true,
            }
        });
        if self.rng.chance(30) {
            staging.is_valid = false;
            staging.offset = self.rng.below(staging.offset) / 2;
        }
        let (offset, length) = (staging.offset, 1 + self.rng.below(700));
        staging.offset = staging.bytes.len().min(offset + length);
        staging.is_valid |= offset == 0;
        let mut piece = staging.bytes[offset..staging.offset].to_vec();
        if self.rng.chance(30) && !piece.is_empty() {
            piece[0] ^= 1;
            staging.is_valid = false;
        }
        self.stage(staging.id, offset, &piece);
        self.calls.staging = Some(staging);
    }

    fn random_install(&mut self) {
        let is_whole = |it: &Staging| it.offset == it.bytes.len();
        self.random_stage();
        while !self.calls.staging.as_ref().is_some_and(is_whole) && !self.rng.chance(30) {
            self.random_stage();
        }
        let mut staging = self.calls.staging.take().unwrap();
        if self.rng.chance(30) {
            staging.written.chain = Chain(7);
            staging.is_valid = false;
        }
        if !self.rng.chance(8) {
            self.promise(staging.meta.zxid.epoch().0);
        }
        let mut is_valid = staging.is_valid && is_whole(&staging);
        // The second install finds nothing staged.
        for _ in 0..self.rng.pick(&[1, 1, 1, 2]) {
            self.drain();
            let ticket = self.ticket();
            self.wal.install(ticket, staging.id, &staging.written);
            self.open_snapshot = None;
            if std::mem::take(&mut is_valid) {
                self.calls.metas.push(staging.meta.clone());
                self.on_install_queued(ticket, staging.meta.clone());
            } else {
                let failed = Settled::InstallFailed(ticket);
                assert_eq!(self.wal.poll_settled(), Some(failed));
            }
        }
    }

    /// Reads the newest snapshot, or one that is retired, pending or unknown.
    fn random_read(&mut self) {
        let newest = self.wal.newest_snapshot().map(|(id, _)| id);
        let (id, bytes) = match newest.filter(|_| self.rng.chance(2)) {
            Some(id) => (id, self.snapshot_contents(id)),
            None => encode_snapshot(&self.random_leader()),
        };
        let offset = self.rng.below(bytes.len() + 20);
        let bytes_max = self.rng.pick(&[0, 50, 50, u32::MAX]);
        let expected = bytes.into_iter().skip(offset).take(bytes_max as usize);
        self.read(id, offset as u64, bytes_max, expected.collect());
    }

    fn random_retention(&mut self) {
        let (kept, point) = (self.rng.pick(&[0, 1, 2, 100]), self.random_point().zxid);
        match self.rng.below(4) {
            0 => self.wal.enable_undo(kept),
            1 => self.wal.set_undo_point(point),
            _ => self.wal.purge(kept),
        }
    }

    fn random_scrub(&mut self) {
        let applied = match self.rng.below(3) {
            0 => self.floor,
            1 => self.random_point().zxid,
            _ => Zxid(self.rng.pick(&[self.model.last().tail().0.0, u64::MAX])),
        };
        self.calls.scrubbed = self.calls.scrubbed.max(applied);
        for _ in 0..self.rng.pick(&[1, 2, 20]) {
            self.wal.scrub(applied);
            self.run_one();
            if let Some(Scrubbed::Corrupt(file)) = self.wal.poll_scrubbed() {
                let is_excused = self.calls.is_scrub_misled && file.directory == Directory::Log;
                assert!(is_excused, "{file} is intact");
            }
        }
    }

    /// Reports a task again, one that does not exist, or one that overtakes another.
    fn wrong_completion(&mut self) {
        self.drain();
        let mut ids = vec![NO_TASK, self.last_done];
        for tasks in self.lanes.values().filter(|_| !self.model.is_not_whole) {
            ids.extend(tasks.iter().filter_map(|task| task.id).nth(1));
        }
        let id = self.rng.pick(&ids);
        assert!(!self.attempt(true, |wal| wal.try_on_done(id, Vec::new())));
    }

    fn check_queries(&self) {
        let wal = &self.wal;
        assert!(wal.oldest_state() <= wal.oldest_intact_state());
        assert!(wal.directory_bytes().1 > 0);
        let records = self.model.last().records.iter();
        let uncovered = records.filter(|record| record.zxid > self.floor);
        let bodies: usize = uncovered.map(Record::body_length).sum();
        assert!(wal.log_bytes_since_snapshot() >= bodies as u64);
        let mut violated = zk_types::Violated::default();
        wal.check_invariants(self.open_snapshot.is_some(), &mut violated);
        assert!(violated.is_empty(), "{violated:?}");
    }
}
