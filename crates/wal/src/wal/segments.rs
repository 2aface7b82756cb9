//! Tracks the live segments, the preallocated next segment, and spares for reuse.

use crate::format::as_u64;
use crate::format::manifest::Named;
use crate::format::names;
use crate::format::segment::HEADER_BYTES;
use crate::{Directory, DiskOp, WalConfig};
use alloc::collections::VecDeque;
use alloc::vec::Vec;
use zk_types::{Chain, Zxid, mutant};

/// The most retired segments that are kept for reuse, unless space is ample.
pub(crate) const SPARES_MAX: usize = 4;

/// The first segment has the configured size divided by this.
const FIRST_SEGMENT_DIVISOR: u64 = 64;

/// The factor by which segments grow until they reach the configured size. It is small, because some disks write zeros
/// only slightly faster than records.
const GROWTH: u64 = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Segment {
    pub(crate) named: Named,
    /// The last record before it.
    pub(crate) previous: Zxid,
    /// Where its first frame starts, counted as in [`super::history::Place`].
    pub(crate) start: u64,
    pub(crate) rest: Rest,
}

/// The contents of a segment after its last frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Rest {
    /// Zeros, or bytes of an earlier use of the file.
    Clean,
    /// Possibly truncated frames. Their incarnation identifies them only until the next cut, so they must be zeroed
    /// before the log rolls to another segment.
    Dead,
}

impl Segment {
    /// Converts a log position to an offset in this file.
    pub(crate) fn offset(&self, end: u64) -> u64 {
        as_u64(HEADER_BYTES) + end - self.start
    }
}

/// The state of the segment that follows the current one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Next {
    /// Nothing is under way.
    None,
    /// It is being zero-filled or renamed.
    Preparing(Named),
    /// It is on the disk, and the manifest does not name it yet.
    Naming(Named),
    /// It may be written.
    Ready(Named),
}

impl Next {
    pub(crate) fn named(self) -> Option<Named> {
        match self {
            Next::None => None,
            Next::Preparing(named) | Next::Naming(named) | Next::Ready(named) => Some(named),
        }
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Segments {
    /// The configured segment size.
    pub(crate) bytes: u64,
    /// Older generations are dead.
    pub(crate) floor_generation: u64,
    /// The first unused generation.
    pub(crate) next_generation: u64,
    /// How often the log was cut.
    pub(crate) incarnation: u32,
    /// The last record that the latest cut kept.
    pub(crate) cut: (Zxid, Chain),
    /// The segments of the log, oldest first; records are appended to the last.
    pub(crate) live: VecDeque<Segment>,
    pub(crate) next: Next,
    /// A prepared segment that was too short for the next record; retired once its successor is named.
    pub(crate) outgrown: Option<Named>,
    /// Generations of the spares, all of the usual length.
    pub(crate) spares: Vec<u64>,
}

impl Segments {
    /// Bytes that can still be appended to the current segment after `end`.
    pub(crate) fn room(&self, end: u64) -> u64 {
        self.live.back().map_or(0, |segment| {
            segment.named.bytes.saturating_sub(segment.offset(end))
        })
    }

    /// The index of a segment in `live`.
    pub(crate) fn find(&self, generation: u64) -> Option<usize> {
        let mut live = self.live.iter();
        live.position(|segment| segment.named.generation == generation)
    }

    /// Cuts the log after `to`, and returns the segments that became dead.
    pub(crate) fn cut(&mut self, to: Zxid, chain: Chain) -> Vec<Named> {
        self.incarnation = self
            .incarnation
            .checked_add(1)
            .expect("the log is cut rarely");
        self.cut = (to, chain);
        let mut dead = Vec::new();
        // A segment that begins exactly at the cut is dead, too: its header is of the old incarnation.
        while let Some(segment) = self.live.pop_back_if(|segment| segment.previous >= to) {
            dead.push(segment.named);
        }
        if let Some(segment) = self.live.back_mut() {
            segment.rest = Rest::Dead;
        }
        dead
    }

    /// The operations that zero any truncated frames after position `end` in the current segment.
    pub(crate) fn seal(&self, end: u64) -> Vec<DiskOp> {
        let Some(segment) = self.live.back() else {
            return Vec::new();
        };
        let rest = mutant!("dead-rest-survives-roll", segment.rest, Rest::Clean);
        let room = usize::try_from(self.room(end)).expect("a segment fits in memory");
        if rest == Rest::Clean || room == 0 {
            return Vec::new();
        }
        let file = names::segment(segment.named.generation);
        let (offset, bytes) = (segment.offset(end), alloc::vec![0; room]);
        let write = DiskOp::Write {
            file: file.clone(),
            offset,
            bytes,
        };
        alloc::vec![write, DiskOp::Sync { file }]
    }

    /// Restarts the log after `base` in an unwritten segment, and returns all old segments.
    pub(crate) fn restart(&mut self, base: Zxid, chain: Chain) -> Vec<Named> {
        let dead = self.live.drain(..).map(|segment| segment.named).collect();
        self.incarnation = self
            .incarnation
            .checked_add(1)
            .expect("the log is cut rarely");
        self.cut = (base, chain);
        let unwritten = self
            .next
            .named()
            .map_or(self.next_generation, |named| named.generation);
        self.floor_generation =
            mutant!("old-log-survives-install", unwritten, self.floor_generation);
        dead
    }

    /// The preferred size of the next segment. The first one is small, because the first write waits until it is
    /// zero-filled. Later ones grow to the configured size.
    pub(crate) fn next_bytes(&self) -> u64 {
        let grown = match self.live.back() {
            None => (self.bytes / FIRST_SEGMENT_DIVISOR).next_multiple_of(4096),
            Some(current) => current.named.bytes.saturating_mul(GROWTH),
        };
        grown.clamp(WalConfig::SEGMENT_BYTES_MIN.min(self.bytes), self.bytes)
    }

    /// Whether a segment of at least `needed` bytes is ready.
    pub(crate) fn can_roll(&self, needed: u64) -> bool {
        matches!(self.next, Next::Ready(named) if named.bytes >= needed)
    }

    /// Makes the next segment current, if it is ready. `previous` is the last record before it.
    pub(crate) fn roll(&mut self, previous: Zxid, start: u64) -> Option<Named> {
        let Next::Ready(named) = self.next else {
            return None;
        };
        self.next = Next::None;
        self.live.push_back(Segment {
            named,
            previous,
            start,
            rest: Rest::Clean,
        });
        Some(named)
    }

    /// Assigns a generation to a new segment, and returns the operations that create its file.
    pub(crate) fn prepare(&mut self, bytes: u64) -> (Named, Vec<DiskOp>) {
        let generation = self.next_generation;
        self.next_generation += 1;
        let named = Named { generation, bytes };
        let file = names::segment(generation);
        let spare = if bytes == self.bytes {
            self.spares.pop()
        } else {
            None
        };
        let ops = match spare {
            Some(spare) => alloc::vec![
                DiskOp::Rename {
                    from: names::spare(spare),
                    to: file,
                },
                DiskOp::SyncDirectory {
                    directory: Directory::Log,
                },
            ],
            None => alloc::vec![DiskOp::Allocate { file, bytes }],
        };
        (named, ops)
    }

    /// The operations that turn dead segments into spares, up to `spares_max` in total, and remove the rest. Also
    /// returns the generations of the new spares.
    pub(crate) fn retire(&self, dead: &[Named], spares_max: usize) -> (Vec<DiskOp>, Vec<u64>) {
        let mut ops = Vec::new();
        let mut spared = Vec::new();
        for named in dead {
            let file = names::segment(named.generation);
            let kept = self.spares.len() + spared.len() < spares_max
                && !self.spares.contains(&named.generation);
            if kept && named.bytes == self.bytes {
                spared.push(named.generation);
                ops.push(DiskOp::Rename {
                    from: file,
                    to: names::spare(named.generation),
                });
            } else {
                ops.push(DiskOp::Remove { file });
            }
        }
        if !ops.is_empty() {
            ops.push(DiskOp::SyncDirectory {
                directory: Directory::Log,
            });
        }
        (ops, spared)
    }

    /// Makes the next manifest invalidate the segments before the one that holds `oldest`, so that they can be removed
    /// in any order. That segment stays valid, because it receives appends again if its successor is truncated away.
    pub(crate) fn raise_floor(&mut self, oldest: Zxid) {
        let holder = self.live.iter().rfind(|segment| segment.previous < oldest);
        if let Some(holder) = holder {
            self.floor_generation = self.floor_generation.max(holder.named.generation);
        }
    }

    /// Forgets the spares, and returns the operations that remove them.
    pub(crate) fn remove_spares(&mut self) -> Vec<DiskOp> {
        let spares = self.spares.drain(..);
        let ops = spares.map(|generation| DiskOp::Remove {
            file: names::spare(generation),
        });
        ops.collect()
    }

    /// Whether a segment could be purged if the oldest snapshot were at `zxid`.
    pub(crate) fn can_purge(&self, zxid: Zxid) -> bool {
        let second = self.live.get(1);
        second.is_some_and(|segment| segment.previous <= zxid)
    }

    /// Removes and returns the segments that hold nothing after `oldest`.
    pub(crate) fn purge(&mut self, oldest: Zxid) -> Vec<Named> {
        let is_before = |later: &&Segment| later.previous <= oldest;
        let count = self.live.iter().skip(1).take_while(is_before).count();
        let dead = self.live.drain(..count);
        dead.map(|segment| segment.named).collect()
    }

    /// The bytes of all segments and spares.
    pub(crate) fn all_bytes(&self) -> u64 {
        let live: u64 = self.live.iter().map(|segment| segment.named.bytes).sum();
        let ahead: u64 = [self.next.named(), self.outgrown]
            .iter()
            .flatten()
            .map(|named| named.bytes)
            .sum();
        live + ahead + as_u64(self.spares.len()) * self.bytes
    }
}
