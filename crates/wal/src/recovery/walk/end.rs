//! Decides whether the log ends cleanly, in a torn write or in corruption. It is corruption if the
//! manifest or a later frame shows that a missing record had been durable.

use super::{LogScanner, SEARCH_BYTES_MAX};
use crate::format::frame::{FRAME_HEADER_BYTES, Frame};
use crate::format::{RecordId, as_u64, names};
use crate::recovery::cursor::Cursor;
use crate::recovery::segments::{SegmentFile, Status};
use crate::recovery::{Finding, RecoveryError};
use crate::{Disk, File};
use alloc::vec::Vec;
use zk_types::mutant;

impl<D: Disk> LogScanner<'_, '_, D> {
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
    pub(super) fn classify_end(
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
        mutant!(
            "manifest-durable-point-ignored",
            durable_upto = zk_types::Zxid::ZERO
        );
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
    pub(super) fn gap_after(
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
}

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
