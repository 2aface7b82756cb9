//! Reads the records after the *base* (the snapshot's last record), and decides whether the log
//! ends cleanly, in a torn write or in corruption. It is corruption if the manifest or a later
//! frame shows that a missing record had been durable. A *frame* is an encoded record. The *cut* is
//! where the log last ended at a truncation or restart.

use super::access::Access;
use super::cursor::Cursor;
use super::segments::{SegmentFile, Status};
use super::{Finding, RecoveryError};
use crate::format::frame::{FRAME_HEADER_BYTES, Frame, Seed};
use crate::format::manifest::Manifest;
use crate::format::segment::HEADER_BYTES;
use crate::format::{RecordId, as_u64, names};
use crate::wal::history::{History, IndexEntry};
use crate::wal::segments::{Segment, UnusedSpace};
use crate::{Disk, File};
use alloc::vec::Vec;
use zk_types::{Record, Zxid, mutant};

/// The valid prefix of the log.
pub(super) struct ScannedLog {
    pub(super) records: Vec<Record>,
    pub(super) history: History,
    /// The segments of the log, oldest first.
    pub(super) live: Vec<Segment>,
    /// The last record that is known to be durable, from the base, the manifest or a later frame.
    pub(super) durable_upto: Zxid,
    /// Whether durable records are missing.
    pub(super) damaged: bool,
    /// Whether something was written after a later manifest than the one that was read.
    pub(super) has_later_incarnation: bool,
}

#[derive(Clone, Copy)]
pub(super) struct Log<'w> {
    pub(super) storage_id: u64,
    pub(super) manifest: &'w Manifest,
    pub(super) files: &'w [SegmentFile],
}

pub(super) struct LogScanner<'w, 'a, D: Disk> {
    access: &'w mut Access<'a, D>,
    log: Log<'w>,
    /// The file and the offset of damage before the base.
    damage: Option<(usize, u64)>,
    /// The highest incarnation in a header, or in a frame after the end of the log.
    incarnation: u32,
}

/// A record that continues the log.
struct Continuation {
    record: Record,
    /// Length of its frame.
    bytes: u64,
    /// The last durable record when this one was written.
    durable_upto: Zxid,
}

impl<'w, 'a, D: Disk> LogScanner<'w, 'a, D> {
    pub(super) fn new(access: &'w mut Access<'a, D>, log: Log<'w>) -> Self {
        let valid = (log.files.iter()).filter(|it| it.status(log.manifest) != Status::Dead);
        let headers = valid.filter_map(|file| file.header);
        LogScanner {
            access,
            log,
            damage: None,
            incarnation: headers.map(|it| it.incarnation).max().unwrap_or(0),
        }
    }

    /// Reads the records after `end`, the last record that the base covers.
    pub(super) fn run(self, end: RecordId) -> Result<ScannedLog, RecoveryError<D::Error>> {
        self.scan(end, None)
    }

    /// Like [`LogScanner::run`]. With `each`, the records go there, and the result neither holds
    /// nor indexes them.
    pub(super) fn scan(
        mut self,
        end: RecordId,
        mut each: Option<&mut dyn FnMut(Record)>,
    ) -> Result<ScannedLog, RecoveryError<D::Error>> {
        let Some((mut cursor, oldest)) = self.find_base(end)? else {
            let floor = IndexEntry::new(end.zxid, end.chain, 0);
            let damaged = self.classify_end(None, end, false)?;
            let history = History::starting_at(floor);
            return Ok(ScannedLog {
                records: Vec::new(),
                history,
                live: Vec::new(),
                durable_upto: end.zxid,
                damaged,
                has_later_incarnation: self.has_later_incarnation(),
            });
        };
        let may_be_a_copy = self.damage.is_some() && self.occurs_again(&mut cursor, end)?;
        mutant!("log-continues-at-a-copy", may_be_a_copy = false);
        let mut position = cursor.offset() - as_u64(HEADER_BYTES);
        let floor = IndexEntry::new(end.zxid, end.chain, position);
        let mut scanned = ScannedLog {
            records: Vec::new(),
            history: History::starting_at(floor),
            live: self.segments_between(oldest, cursor.segment, end.zxid),
            durable_upto: end
                .zxid
                .max(self.log.manifest.durable_upto)
                .max(self.log.manifest.cut.zxid),
            damaged: false,
            has_later_incarnation: false,
        };
        let mut last = end;
        loop {
            cursor.fill_buffer(self.access)?;
            if let Some(next) = self.next_record(&cursor, last) {
                let record = next.record;
                cursor.advance(next.bytes);
                position += next.bytes;
                last = RecordId::new(record.zxid, record.chain);
                scanned.durable_upto = scanned.durable_upto.max(next.durable_upto);
                if let Some(each) = &mut each {
                    each(record);
                    continue;
                }
                let entry = IndexEntry::new(last.zxid, last.chain, position);
                scanned.history.push(entry);
                if scanned.records.len() == scanned.records.capacity() {
                    // Reserving memory that is never touched is cheaper than moving a million
                    // records.
                    scanned.records.reserve(cursor.frames_left_max(next.bytes));
                }
                scanned.records.push(record);
            } else if let Some(at) = self.next_segment(cursor.segment, last) {
                cursor = self.cursor_at_start(at);
                let id = self.log.files[at].id;
                // A segment without a header counts as beginning at the base. If it also ends
                // there, it has nothing that the log needs.
                let is_empty = |segment: &mut Segment| {
                    mutant!("empty-segment-stays-live", return false);
                    segment.previous == last.zxid
                };
                scanned.live.pop_if(is_empty);
                scanned.live.push(Segment {
                    id,
                    previous: last.zxid,
                    start: position,
                    unused: UnusedSpace::Clean,
                });
            } else {
                break;
            }
        }
        scanned.damaged = self.classify_end(Some(&mut cursor), last, may_be_a_copy)?;
        scanned.has_later_incarnation = self.has_later_incarnation();
        mutant!(
            "snapshot-without-log-suffix",
            if end.zxid > Zxid::ZERO {
                (scanned.records, scanned.damaged) = (Vec::new(), false);
                scanned.history = History::starting_at(floor);
            }
        );
        Ok(scanned)
    }

    fn has_later_incarnation(&self) -> bool {
        mutant!("outdated-manifest-trusted", return false);
        self.incarnation > self.log.manifest.incarnation
    }

    /// The highest zxid in any frame or header, whatever is missing before it.
    pub(super) fn last_zxid_shown(self) -> Result<Zxid, RecoveryError<D::Error>> {
        let mut last = Zxid::ZERO;
        let mut budget = SEARCH_BYTES_MAX;
        for (at, file) in self.log.files.iter().enumerate().rev() {
            let mut cursor = self.cursor_at_start(at);
            loop {
                cursor.fill_buffer(self.access)?;
                if let Some(frame) = cursor.frame_within(&mut budget) {
                    last = last.max(frame.zxid);
                    cursor.advance(frame.bytes());
                } else if !cursor.skip() {
                    break;
                }
            }
            // All earlier segments end before this one begins.
            if let Some(header) = file.header {
                return Ok(last.max(header.previous.zxid));
            }
        }
        Ok(last)
    }

    /// Returns a cursor just after the base, and the index of the oldest segment that is contiguous
    /// with it.
    fn find_base(
        &mut self,
        base: RecordId,
    ) -> Result<Option<(Cursor, usize)>, RecoveryError<D::Error>> {
        let previous = |file: &SegmentFile| match file.status(self.log.manifest) {
            Status::Alive(header) => Some(header.previous),
            Status::Dead | Status::Unwritten => None,
        };
        let newest = |starts: &dyn Fn(Zxid) -> bool| {
            let mut files = self.log.files.iter().enumerate().rev();
            files.find_map(|(at, file)| {
                let previous = previous(file).filter(|previous| starts(previous.zxid))?;
                Some((at, previous))
            })
        };
        // A segment that starts right after the base may be empty, and is then dropped. The log
        // would end in the previous segment, so start there to learn its end offset.
        let before = newest(&|previous| previous < base.zxid);
        let start = before.or_else(|| newest(&|previous| previous == base.zxid));
        let Some((at, mut last)) = start else {
            return self.search_lost_headers(base);
        };
        let mut cursor = self.cursor_at_start(at);
        while last.zxid < base.zxid {
            cursor.fill_buffer(self.access)?;
            let Some(next) = self.next_record(&cursor, last) else {
                break;
            };
            cursor.advance(next.bytes);
            last = RecordId::new(next.record.zxid, next.record.chain);
        }
        if last == base {
            return Ok(Some((cursor, 0)));
        }
        let file = names::segment(self.log.files[at].id.generation);
        let offset = cursor.offset();
        let finding = self.gap_after(Some((at, offset)), last)?;
        let finding = finding.unwrap_or(Finding::DamageBelowBase { file, offset });
        self.access.findings.push(finding);
        self.damage = Some((at, cursor.offset()));
        // The segments before the damage are no longer contiguous with the base.
        let found = self.search_base(cursor, base)?;
        Ok(found.map(|cursor| {
            let at = cursor.segment;
            (cursor, at)
        }))
    }

    /// Searches the segments without a valid header for the base. The base was durable, and so was
    /// its segment's header, so a match means that the header is corrupt. The record after the base
    /// also counts as a match, unless it is the first in its segment.
    fn search_lost_headers(
        &mut self,
        base: RecordId,
    ) -> Result<Option<(Cursor, usize)>, RecoveryError<D::Error>> {
        let mut budget = SEARCH_BYTES_MAX;
        for at in 0..self.log.files.len() {
            if self.log.files[at].status(self.log.manifest) != Status::Unwritten {
                continue;
            }
            let mut cursor = self.cursor_at_start(at);
            loop {
                cursor.fill_buffer(self.access)?;
                let found = cursor.frame_within(&mut budget);
                match found.map(|frame| (RecordId::new(frame.zxid, frame.chain), frame.bytes())) {
                    Some((found, bytes)) => {
                        let follows = cursor.offset() > as_u64(HEADER_BYTES)
                            && self.next_record(&cursor, base).is_some();
                        if !follows {
                            cursor.advance(bytes);
                        }
                        if follows || found == base {
                            let file = names::segment(self.log.files[at].id.generation);
                            self.access
                                .findings
                                .push(Finding::DamageBelowBase { file, offset: 0 });
                            self.damage = Some((at, as_u64(HEADER_BYTES)));
                            return Ok(Some((cursor, at)));
                        }
                    }
                    None => {
                        if !cursor.skip() {
                            break;
                        }
                    }
                }
            }
        }
        Ok(None)
    }

    /// Scans past corruption for the base record or its successor, which may be intact.
    fn search_base(
        &mut self,
        mut cursor: Cursor,
        base: RecordId,
    ) -> Result<Option<Cursor>, RecoveryError<D::Error>> {
        let mut budget = SEARCH_BYTES_MAX;
        loop {
            while cursor.skip() {
                cursor.fill_buffer(self.access)?;
                let Some(frame) = cursor.frame_within(&mut budget) else {
                    continue;
                };
                let bytes = frame.bytes();
                if RecordId::new(frame.zxid, frame.chain) == base {
                    cursor.advance(bytes);
                    return Ok(Some(cursor));
                }
                if self.next_record(&cursor, base).is_some() {
                    return Ok(Some(cursor));
                }
            }
            let next = cursor.segment + 1;
            if next == self.log.files.len() {
                return Ok(None);
            }
            cursor = self.cursor_at_start(next);
            cursor.fill_buffer(self.access)?;
            if self.next_record(&cursor, base).is_some() {
                return Ok(Some(cursor));
            }
        }
    }

    /// Whether the base's successor at the cursor, or else the base, occurs again in the segment.
    /// A misdirected read may then have shown it before its real place. If recovery trusted that:
    ///
    /// 1. It ends the log at the copy, and the next record overwrites earlier ones.
    /// 2. The next start follows the real base, and does not find that acknowledged record.
    fn occurs_again(
        &mut self,
        cursor: &mut Cursor,
        base: RecordId,
    ) -> Result<bool, RecoveryError<D::Error>> {
        cursor.fill_buffer(self.access)?;
        let (found, bytes) = self.next_record(cursor, base).map_or((base, 0), |next| {
            (
                RecordId::new(next.record.zxid, next.record.chain),
                next.bytes,
            )
        });
        let mut rest = self.cursor(cursor.segment, cursor.offset() + bytes);
        let mut budget = SEARCH_BYTES_MAX;
        loop {
            rest.fill_buffer(self.access)?;
            let frame = rest.frame_within(&mut budget);
            if frame.is_some_and(|it| RecordId::new(it.zxid, it.chain) == found) {
                return Ok(true);
            }
            if !rest.skip() {
                return Ok(false);
            }
        }
    }

    /// The record at the cursor, if it continues the log.
    fn next_record(&self, cursor: &Cursor, last: RecordId) -> Option<Continuation> {
        let frame = cursor.frame()?;
        let current = self.log.manifest.incarnation;
        // Each cut increments the incarnation, so an older frame after the cut is a truncated
        // record. Without this check:
        // 1. A leader has this server truncate its log after z. The later frames in z's segment
        //    stay on the disk, with valid checksums and a valid chain.
        // 2. The server restarts before it overwrites them.
        // 3. Recovery reads on past z, so the truncated records return (ZOOKEEPER-2846).
        let is_current = frame.incarnation == current;
        mutant!("stale-incarnation-accepted", is_current = true);
        let belongs = if last.zxid < self.log.manifest.cut.zxid {
            frame.incarnation <= current
        } else {
            is_current
        };
        if !belongs || !last.zxid.is_followed_by(frame.zxid) {
            return None;
        }
        let record = frame.record();
        // Zxids alone cannot rule out a gap: an epoch marker may follow any record of an earlier
        // epoch. The chain shows that this record was written after exactly `last`.
        let chained = record.continues(last.chain);
        mutant!("torn-record-accepted", chained = true);
        chained.then(|| Continuation {
            record,
            bytes: frame.bytes(),
            durable_upto: frame.durable_upto,
        })
    }

    /// The index of the segment that starts after record `last`.
    fn next_segment(&self, at: usize, last: RecordId) -> Option<usize> {
        let begins = |file: &SegmentFile| match file.status(self.log.manifest) {
            Status::Alive(header) => header.previous == last,
            Status::Dead | Status::Unwritten => false,
        };
        (at + 1..self.log.files.len()).find(|at| begins(&self.log.files[*at]))
    }

    /// The segments in `oldest..=at` that are in zxid order, oldest first.
    fn segments_between(&self, oldest: usize, at: usize, base: Zxid) -> Vec<Segment> {
        let mut live = Vec::new();
        let mut before = None;
        for file in self.log.files[oldest..=at].iter().rev() {
            let previous = match file.status(self.log.manifest) {
                Status::Alive(header) => header.previous.zxid,
                // The base was found in this segment by scanning.
                Status::Dead | Status::Unwritten if before.is_none() => base,
                Status::Dead | Status::Unwritten => continue,
            };
            if before.is_none_or(|later| previous < later) {
                live.push(Segment {
                    id: file.id,
                    previous,
                    start: 0,
                    unused: UnusedSpace::Clean,
                });
                before = Some(previous);
            }
        }
        live.reverse();
        live
    }

    /// Records a finding if the log ends in corruption or a torn write. Returns true for
    /// corruption.
    ///
    /// Both leave an invalid frame, and either mistake is harmful:
    ///
    /// - A corrupt record may have been acknowledged. If it passed as a torn write, the server
    ///   would drop it, keep its vote, and could help to elect a leader that lacks it.
    /// - A torn write was never acknowledged. If it counted as corruption, one power failure could
    ///   cost every server its vote.
    ///
    /// So corruption needs evidence: from the manifest, a missing file, or a later frame or header.
    /// The last batch has none if a crash came before [`crate::Wal::store_commit_point`], and its
    /// corruption then passes as a torn write.
    fn classify_end(
        &mut self,
        cursor: Option<&mut Cursor>,
        last: RecordId,
        may_be_a_copy: bool,
    ) -> Result<bool, RecoveryError<D::Error>> {
        let end_position = cursor.as_ref().map(|cursor| {
            let file = names::segment(self.log.files[cursor.segment].id.generation);
            (file, cursor.offset())
        });
        // If the corruption covers all later frames too, only the manifest shows what was durable.
        let durable_upto = self.log.manifest.durable_upto;
        mutant!("manifest-durable-point-ignored", durable_upto = Zxid::ZERO);
        let ends_early = last.zxid < durable_upto.max(self.log.manifest.cut.zxid);
        let missing = self.report_missing(cursor.as_deref());
        let end = cursor.as_ref().map(|it| (it.segment, it.offset()));
        let mut trailing = self.scan_trailing(cursor, last)?;
        // The base record that the scan found may be a copy from a misdirected write. Its real
        // successors then follow the damaged range. Without a second search from there:
        // 1. Recovery follows the copy, and ends the log where the copy ends.
        // 2. The last batch lies before the copy, so the search after the end misses it.
        // 3. The server drops that acknowledged batch, and keeps its vote.
        if let Some((at, offset)) = self.damage {
            let mut cursor = self.cursor(at, offset);
            trailing = trailing.max(self.scan_trailing(Some(&mut cursor), last)?);
            mutant!("batch-before-a-copy-is-torn", end = None);
            if let Some(end) = end
                && self.has_later_frame_before(self.cursor(at, offset), end, last)?
            {
                trailing = Trailing::ClaimedDurable;
            }
        }
        let claimed = trailing == Trailing::ClaimedDurable;
        mutant!("claims-ignored", claimed = false);
        let hidden = self.may_hide_a_record(end, trailing);
        mutant!("unreadable-tail-is-torn", hidden = false);
        let (file, offset) = end_position.unwrap_or_else(|| (self.first_segment(), 0));
        if ends_early || missing || claimed || hidden || may_be_a_copy {
            let finding = self.gap_after(end, last)?;
            self.access
                .findings
                .push(finding.unwrap_or(Finding::Damage { file, offset }));
            return Ok(true);
        }
        if trailing == Trailing::Torn {
            self.access
                .findings
                .push(Finding::TornTail { file, offset });
        }
        Ok(false)
    }

    /// The finding for a log that ends at `end`, a segment's index and an offset, if a later file is
    /// the likely cause. An operator would otherwise suspect, or replace, a file that is whole.
    fn gap_after(
        &mut self,
        end: Option<(usize, u64)>,
        last: RecordId,
    ) -> Result<Option<Finding>, RecoveryError<D::Error>> {
        let manifest = self.log.manifest;
        let later = &self.log.files[end.map_or(0, |(at, _)| at + 1)..];
        let is_alive = |file: &SegmentFile| matches!(file.status(manifest), Status::Alive(_));
        let (between, rest) =
            later.split_at(later.iter().position(is_alive).unwrap_or(later.len()));
        let Some(next) = rest
            .first()
            .filter(|it| it.header.is_some_and(|it| it.previous.zxid > last.zxid))
        else {
            return Ok(None);
        };
        let invalid = between
            .iter()
            .find(|it| it.status(manifest) == Status::Unwritten);
        let name = |file: &SegmentFile| names::segment(file.id.generation);
        let gap = Finding::Gap {
            next: name(next),
            invalid: invalid.map(name),
        };
        let Some((at, offset)) = end else {
            return Ok(Some(gap));
        };
        let has_room = self.log.files[at].id.generation + 1 < next.id.generation;
        let is_clean = has_room
            && self.scan_trailing_from(&mut self.cursor(at, offset), last)? == Trailing::None;
        Ok(is_clean.then_some(gap))
    }

    /// Whether an unreadable block may hold the record after `end`, a segment's index and an
    /// offset. A crash tears writes, but leaves no sector unreadable. So this needs no other
    /// evidence:
    ///
    /// 1. The server acknowledges its last batch, and a sector of that batch then goes bad.
    /// 2. No later frame shows that the batch was durable.
    /// 3. If it passed as a torn write, the server would drop it and keep its vote.
    ///
    /// After a clean end, the next record could only begin right there, or in a later segment's
    /// first block. A bad sector elsewhere in the unused space hides nothing.
    fn may_hide_a_record(&self, end: Option<(usize, u64)>, trailing: Trailing) -> bool {
        let is_clean = end.is_some() && trailing == Trailing::None;
        let reach = if is_clean {
            as_u64(FRAME_HEADER_BYTES)
        } else {
            u64::MAX
        };
        let (first, offset) = end.unwrap_or((0, 0));
        self.log
            .files
            .iter()
            .enumerate()
            .skip(first)
            .any(|(at, file)| {
                let from = if at == first { offset } else { 0 };
                let name = names::segment(file.id.generation);
                file.status(self.log.manifest) != Status::Dead
                    && self
                        .access
                        .has_unreadable(&name, from..from.saturating_add(reach))
            })
    }

    /// Whether a record after `last` lies before `end`, a segment's index and an offset. No torn
    /// write can put one there.
    fn has_later_frame_before(
        &mut self,
        mut cursor: Cursor,
        end: (usize, u64),
        last: RecordId,
    ) -> Result<bool, RecoveryError<D::Error>> {
        let current = self.log.manifest.incarnation;
        let mut budget = SEARCH_BYTES_MAX;
        while (cursor.segment, cursor.offset()) < end {
            cursor.fill_buffer(self.access)?;
            if cursor
                .later_frame(current, last.zxid, &mut budget)
                .is_some()
            {
                return Ok(true);
            }
            if !cursor.skip() && cursor.segment < end.0 {
                cursor = self.cursor_at_start(cursor.segment + 1);
            }
        }
        Ok(false)
    }

    /// The log's first segment, or the manifest if there is none.
    fn first_segment(&self) -> File {
        let manifest = self.log.manifest;
        let files = self.log.files.iter();
        let usable = files.filter(|file| file.status(manifest) != Status::Dead);
        let ids = usable.map(|file| file.id).chain(manifest.current);
        let first = ids.map(|id| id.generation).min();
        first.map_or_else(names::manifest, names::segment)
    }

    /// Whether a segment that the manifest names is gone or short, or the last one that was
    /// written to is shorter than its header says.
    fn report_missing(&mut self, cursor: Option<&Cursor>) -> bool {
        let mut missing = Vec::new();
        let (current, next) = (self.log.manifest.current, self.log.manifest.next);
        let all_listed = || current.into_iter().chain(next);
        for id in all_listed() {
            let mut on_disk = self.log.files.iter().map(|file| file.id);
            if !on_disk.any(|file| file.generation == id.generation && file.bytes >= id.bytes) {
                missing.push(id.generation);
            }
        }
        // Prefer the length in the manifest, which is newer than that in the header. A shortened
        // file is then reported only once, by the recovery that cuts it.
        let unlisted = cursor
            .map(|cursor| self.log.files[cursor.segment])
            .filter(|file| all_listed().all(|id| id.generation != file.id.generation));
        if let Some(file) = unlisted
            && file
                .header
                .is_some_and(|header| file.id.bytes < header.bytes)
        {
            missing.push(file.id.generation);
        }
        let findings = missing.iter().map(|generation| names::segment(*generation));
        self.access
            .findings
            .extend(findings.map(|file| Finding::Missing { file }));
        !missing.is_empty()
    }

    /// Searches for frames after the end of the log, in its last segment and in later ones.
    fn scan_trailing(
        &mut self,
        cursor: Option<&mut Cursor>,
        last: RecordId,
    ) -> Result<Trailing, RecoveryError<D::Error>> {
        let mut worst = Trailing::None;
        let later = cursor.as_ref().map_or(0, |cursor| cursor.segment + 1);
        if let Some(cursor) = cursor {
            worst = self.scan_trailing_from(cursor, last)?;
        }
        for at in later..self.log.files.len() {
            match self.log.files[at].status(self.log.manifest) {
                Status::Dead => continue,
                // A header is written with a batch, and so after all earlier records were synced.
                Status::Alive(header) if header.previous.zxid > last.zxid => {
                    worst = Trailing::ClaimedDurable;
                }
                Status::Alive(_) | Status::Unwritten => {}
            }
            if worst != Trailing::ClaimedDurable {
                worst = worst.max(self.scan_trailing_from(&mut self.cursor_at_start(at), last)?);
            }
        }
        Ok(worst)
    }

    fn scan_trailing_from(
        &mut self,
        cursor: &mut Cursor,
        last: RecordId,
    ) -> Result<Trailing, RecoveryError<D::Error>> {
        let current = self.log.manifest.incarnation;
        cursor.fill_buffer(self.access)?;
        let has_next_header = Frame::starts_successor(cursor.ahead(), current, last.zxid);
        let mut worst = if has_next_header {
            Trailing::Torn
        } else {
            Trailing::None
        };
        let mut budget = SEARCH_BYTES_MAX;
        // A complete record is directly followed by the next one. Its body is searched only if no
        // record follows, because a client may have written a body that looks like frames. Checking
        // those could use up the budget before the search reaches the acknowledged records.
        if has_next_header && let Some(bytes) = Frame::stated_bytes(cursor.ahead()) {
            let mut successor = self.cursor(cursor.segment, cursor.offset() + bytes);
            successor.fill_buffer(self.access)?;
            if successor
                .later_frame(current, last.zxid, &mut budget)
                .is_some()
            {
                *cursor = successor;
            }
        }
        loop {
            cursor.fill_buffer(self.access)?;
            let later = cursor.later_frame(current, last.zxid, &mut budget);
            let incarnation = later.as_ref().map_or(0, |frame| frame.incarnation);
            self.incarnation = self.incarnation.max(incarnation);
            match later {
                Some(frame) if frame.durable_upto > last.zxid => {
                    return Ok(Trailing::ClaimedDurable);
                }
                // The sectors of one batch reach the disk in any order, so an intact frame after
                // the end does not by itself show that the missing one was durable.
                Some(frame) => {
                    worst = Trailing::Torn;
                    cursor.advance(frame.bytes());
                }
                None => {
                    if !cursor.skip() {
                        return Ok(worst);
                    }
                }
            }
        }
    }

    /// A cursor at the first frame of a segment.
    fn cursor_at_start(&self, at: usize) -> Cursor {
        self.cursor(at, as_u64(HEADER_BYTES))
    }

    fn cursor(&self, at: usize, offset: u64) -> Cursor {
        let id = self.log.files[at].id;
        let file = names::segment(id.generation);
        let end = self.access.length(&file).unwrap_or(0).min(id.bytes);
        let seed = Seed::new(self.log.storage_id, id.generation);
        Cursor::new(at, file, seed, offset, end)
    }
}

/// The most bytes that one scan for frames may checksum: a few seconds of work.
pub(super) const SEARCH_BYTES_MAX: u64 = 2 << 30;

/// The data found after the end of the log, in order of severity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Trailing {
    /// No frame of the current incarnation.
    None,
    /// Parts of writes that were never acknowledged.
    Torn,
    /// A frame or header which shows that records after the end were durable, or that the end is in
    /// the wrong place.
    ClaimedDurable,
}
