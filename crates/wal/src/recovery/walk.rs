//! Reads the records after the *base* (the snapshot's last record). A *frame* is an encoded record.
//! The *cut* is where the log last ended at a truncation or restart.

mod end;

use super::access::Access;
use super::cursor::Cursor;
use super::segments::{SegmentFile, Status};
use super::{Finding, RecoveryError};
use crate::Disk;
use crate::format::frame::Seed;
use crate::format::manifest::Manifest;
use crate::format::segment::HEADER_BYTES;
use crate::format::{RecordId, as_u64, names};
use crate::wal::history::{History, IndexEntry};
use crate::wal::segments::{Segment, UnusedSpace};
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
