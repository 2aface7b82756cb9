//! What free space decides: which old files go, when a snapshot is taken to shorten the log, and how
//! long a new segment may be.
//!
//! ```text
//! volume  | newest snapshot | log behind it | free                                      |
//!                                           | next snapshot | share of the log          |
//! ```
//!
//! The next snapshot has its place kept free: without it the log could never be shortened again. Space is
//! short once the log behind the newest snapshot is longer than what is left of the log's share. Spare
//! segments go first then, older snapshots one by one, and then a new snapshot is due.

use super::segments::{Next, SPARES_MAX};
use super::work::{AfterManifest, Background, InFlight, Work};
use super::{Flush, Wal};
use crate::{Directory, DiskOp, FreeSpace, WalConfig};
use alloc::vec::Vec;
use zk_types::{Zxid, mutant};

/// A new segment takes at most this part of the log's share, so that most of the log can go with a
/// new snapshot.
const SEGMENT_PART: u64 = 8;

/// Files are written over rather than removed where so much is free: as much as the log takes until
/// the next snapshot, and some.
const REUSE_BYTES: u64 = 2 << 30;

/// The free space that disks reported, and the removals under way.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Room {
    log: Option<Measured>,
    data: Option<Measured>,
    /// Removals under way.
    pub(super) removals: u32,
    /// Whether the write in flight waits for space.
    pub(super) log_waits: bool,
    /// What the state takes in a snapshot, at most.
    pub(super) state_bytes: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Measured {
    volume: u64,
    /// Free bytes, plus the bytes of unfinished snapshots at that time.
    bytes: u64,
}

/// What the rule knows, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Space {
    /// What the log may take, if the next snapshot is to fit as well.
    log_share: u64,
    /// Records behind the newest snapshot, or the segment that is being prepared if that is longer.
    log_behind: u64,
    /// Free bytes for snapshots.
    data: u64,
    /// Length of the next snapshot, or of those under way.
    snapshot: u64,
}

impl Room {
    /// Takes what a disk says; `unfinished` bytes of snapshots are not named yet.
    pub(crate) fn measure(&mut self, free: FreeSpace, unfinished: u64) {
        let measured = |unfinished| Measured {
            volume: free.volume,
            bytes: free.bytes.saturating_add(unfinished),
        };
        let (here, other) = match free.directory {
            Directory::Log => (&mut self.log, &mut self.data),
            Directory::Data => (&mut self.data, &mut self.log),
        };
        let is_shared = other.is_some_and(|other| other.volume == free.volume);
        let holds_snapshots = is_shared || free.directory == Directory::Data;
        let now = measured(if holds_snapshots { unfinished } else { 0 });
        *here = Some(now);
        if is_shared {
            *other = Some(now);
        }
        self.log_waits |= free.log_waits;
    }

    /// Whether removed files are better kept, to be written over.
    pub(super) fn is_ample(&self, directory: Directory) -> bool {
        let measured = match directory {
            Directory::Log => self.log,
            Directory::Data => self.data,
        };
        measured.is_none_or(|measured| measured.bytes >= REUSE_BYTES)
    }

    /// The numbers of the rule; `None` where volumes have no limit.
    pub(super) fn space(&self, snapshot: u64, log_behind: u64) -> Option<Space> {
        let (log, data) = (self.log?, self.data?);
        let shared = if log.volume == data.volume {
            snapshot
        } else {
            0
        };
        Some(Space {
            log_share: log.bytes.saturating_sub(shared),
            log_behind,
            data: data.bytes,
            snapshot,
        })
    }
}

impl Space {
    /// Whether something has to go.
    pub(super) fn is_short(&self) -> bool {
        let is_short = self.log_share < self.log_behind || self.data < self.snapshot;
        mutant!("old-files-fill-the-volume", is_short, false)
    }

    /// Whether the next snapshot can be written.
    pub(super) fn has_room_for_snapshot(&self) -> bool {
        self.data >= self.snapshot
    }

    /// Whether a segment of so many bytes leaves the next snapshot its place.
    pub(super) fn has_room_for_segment(&self, bytes: u64) -> bool {
        bytes <= self.log_share
    }

    /// The longest new segment.
    pub(super) fn segment_bytes_max(&self) -> u64 {
        self.log_share / SEGMENT_PART / 4096 * 4096
    }
}

impl Wal {
    /// Makes room where space is short, and says whether a snapshot of the state should be taken now, so
    /// that a part of the log can go. The last record in the state is `applied`, and `state_bytes` is what
    /// it takes in a snapshot, at most. To be called after each input.
    pub fn make_room(&mut self, applied: Zxid, state_bytes: u64) -> bool {
        self.room.state_bytes = state_bytes;
        self.remove_ahead_of_manifest();
        let Some(space) = self.space().filter(Space::is_short) else {
            return false;
        };
        if self.room.removals > 0 || self.drops_snapshots() {
            return false;
        }
        if !self.segments.spares.is_empty() {
            let ops = self.segments.remove_spares();
            self.issue_removal(Directory::Log, ops);
            return false;
        }
        if let Some(oldest) = self.snapshots.drop_oldest() {
            let dropped = AfterManifest::SnapshotsDropped(alloc::vec![oldest]);
            self.manifest_wanted.push(dropped);
            self.pump();
            self.remove_ahead_of_manifest();
            return false;
        }
        !self.snapshots.is_under_way()
            && space.has_room_for_snapshot()
            && self.segments.has_some_before(applied)
    }

    /// Removes snapshots that were to go once the manifest does not name them any more, if a write of the log waits for
    /// space: the manifest waits behind that write, or is that write. A start passes over an older snapshot that is
    /// missing, but not over the newest that the manifest on the disk names: a newer file does not count yet.
    fn remove_ahead_of_manifest(&mut self) {
        if !self.room.log_waits {
            return;
        }
        let newest = self.newest_snapshot().map(|(id, _)| id);
        let newest = mutant!("newest-named-snapshot-goes-for-space", newest, None);
        let in_flight = match &mut self.in_flight {
            Some((_, InFlight::Manifest(after))) => after.as_mut_slice(),
            Some((
                _,
                InFlight::Append { .. }
                | InFlight::Promise(_)
                | InFlight::SetAside(_)
                | InFlight::Truncate { .. },
            ))
            | None => &mut [],
        };
        let mut removed = Vec::new();
        for after in in_flight.iter_mut().chain(&mut self.manifest_wanted) {
            if let AfterManifest::SnapshotsDropped(dropped) = after
                && newest.is_none_or(|newest| !dropped.contains(&newest))
            {
                removed.append(dropped);
            }
        }
        self.remove_snapshots(&removed);
    }

    /// Whether snapshots go once the next manifest is written, or the one after it.
    pub(super) fn drops_snapshots(&self) -> bool {
        let in_flight = match &self.in_flight {
            Some((_, InFlight::Manifest(after))) => after.as_slice(),
            Some((
                _,
                InFlight::Append { .. }
                | InFlight::Promise(_)
                | InFlight::SetAside(_)
                | InFlight::Truncate { .. },
            ))
            | None => &[],
        };
        let mut after = in_flight.iter().chain(&self.manifest_wanted);
        after.any(|after| {
            matches!(after, AfterManifest::SnapshotsDropped(dropped) if !dropped.is_empty())
        })
    }

    /// Whether a leader's snapshot of so many bytes has no place beside one that is being written.
    pub fn lacks_room_for(&self, snapshot_bytes: u64) -> bool {
        let both = self.snapshots.under_way_bytes() + snapshot_bytes;
        let space = self.room.space(both, 0);
        space.is_some_and(|space| !space.has_room_for_snapshot())
    }

    /// Whether gathered requests cannot be written until this directory has space.
    pub fn waits_for(&self, directory: Directory) -> bool {
        // The manifest that drops snapshots may itself wait for space, or behind a write that does.
        let is_made = self.drops_snapshots() && !self.room.log_waits;
        if self.room.removals > 0 || is_made {
            return false;
        }
        if self.in_flight.is_some() {
            return self.room.log_waits && directory == Directory::Log;
        }
        let waits = match (self.queue.front(), self.segments.next) {
            (None, _) => return false,
            (Some(Work::Install { .. } | Work::SetAside { .. }), _) => Directory::Data,
            // The next segment is allocated once a snapshot has shortened the log.
            (Some(Work::Append(_)), Next::None | Next::Ready(_)) => Directory::Data,
            (Some(_), _) => Directory::Log,
        };
        self.flush == Flush::Wanted && waits == directory
    }

    /// Notes the free space in a disk's answer.
    pub(super) fn measure(&mut self, answer: &[u8]) {
        if let Some(free) = FreeSpace::read(answer) {
            self.room.measure(free, self.snapshots.unfinished_bytes());
        }
    }

    /// The free bytes on the fuller of the two volumes, when a disk last reported them.
    pub fn free_bytes(&self) -> Option<u64> {
        let measured = [self.room.log, self.room.data].into_iter().flatten();
        measured.map(|volume| volume.bytes).min()
    }

    /// Reports the free space after a task failed for lack of it, so that the log can remove files it no longer needs.
    pub fn on_free_space(&mut self, free: FreeSpace) {
        self.measure(&free.to_bytes());
        self.pump();
    }

    /// What the next snapshot takes, at most: new data in the state went through the log.
    pub(super) fn next_snapshot_bytes(&self) -> u64 {
        let newest = self.snapshots.ids().last();
        let grown = newest.map_or(u64::MAX, |newest| {
            newest.bytes + self.log_bytes_since_snapshot()
        });
        grown.min(self.room.state_bytes)
    }

    /// How long the next segment is, which has to take `needed` bytes; `None` while it has no place and
    /// something is under way that makes one.
    pub(super) fn segment_bytes(&self, needed: u64) -> Option<u64> {
        let needed = needed.next_multiple_of(4096);
        let usual = self.segments.next_bytes();
        let Some(space) = self.space() else {
            return Some(usual.max(needed));
        };
        let bytes = usual.min(space.segment_bytes_max());
        let bytes = bytes.max(needed).max(WalConfig::SEGMENT_BYTES_MIN);
        let is_made =
            self.room.removals > 0 || self.drops_snapshots() || self.snapshots.is_written();
        let has_place = space.has_room_for_segment(bytes) || !is_made;
        mutant!("log-takes-the-place-of-the-snapshot", has_place, true).then_some(bytes)
    }

    /// How many spare segments are kept when `dead` segments go out of use. The log will need as many again before the
    /// next snapshot, and zero-filling them would double what it writes.
    pub(super) fn spares_max(&self, dead: usize) -> usize {
        // A segment that is being prepared may wait for the space of these.
        let is_preparing = matches!(self.segments.next, Next::Preparing(_));
        if self.space().is_some_and(|space| space.is_short()) {
            0
        } else if self.room.is_ample(Directory::Log) {
            SPARES_MAX.max(dead)
        } else if is_preparing {
            0
        } else {
            SPARES_MAX
        }
    }

    /// Removes files, and asks what is free then where volumes have a limit.
    pub(super) fn issue_removal(&mut self, directory: Directory, mut ops: Vec<DiskOp>) {
        if ops.is_empty() || !self.has_limits() {
            return self.issue_unreported(ops);
        }
        if !matches!(ops.last(), Some(DiskOp::SyncDirectory { .. })) {
            ops.push(DiskOp::SyncDirectory { directory });
        }
        self.room.removals += 1;
        self.issue_background(ops, Background::Removed(directory));
    }

    /// Whether disks say what is free.
    pub(super) fn has_limits(&self) -> bool {
        self.space().is_some()
    }

    fn space(&self) -> Option<Space> {
        let snapshot = if self.snapshots.is_under_way() {
            self.snapshots.under_way_bytes()
        } else {
            self.next_snapshot_bytes()
        };
        // A segment was sized for the space that was free when its preparation began.
        let preparing = match self.segments.next {
            Next::Preparing(next) => next.bytes,
            Next::None | Next::Naming(_) | Next::Ready(_) => 0,
        };
        self.room
            .space(snapshot, self.log_bytes_since_snapshot().max(preparing))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    fn told(log: (u64, u64), data: (u64, u64), unfinished: u64) -> Room {
        let mut room = Room::default();
        room.measure(FreeSpace::new(Directory::Log, log.0, log.1), unfinished);
        room.measure(FreeSpace::new(Directory::Data, data.0, data.1), unfinished);
        room
    }

    #[test]
    fn volumes_that_say_nothing_have_no_limit() {
        assert_eq!(Room::default().space(1, 1), None);
        assert!(Room::default().is_ample(Directory::Log));
    }

    #[test]
    fn the_next_snapshot_keeps_its_place_on_a_shared_volume() {
        let room = told((1, 100 * MIB), (1, 100 * MIB), 0);
        let short = |snapshot, log| room.space(snapshot, log).unwrap().is_short();
        assert!(!short(60 * MIB, 40 * MIB));
        assert!(short(60 * MIB, 40 * MIB + 1));
        assert!(short(100 * MIB + 1, 0));
        let space = room.space(60 * MIB, 0).unwrap();
        assert!(space.has_room_for_segment(40 * MIB));
        assert!(!space.has_room_for_segment(40 * MIB + 1));
        assert_eq!(space.segment_bytes_max(), 5 * MIB);
    }

    #[test]
    fn volumes_apart_are_short_each_by_itself() {
        let room = told((1, 40 * MIB), (2, 60 * MIB), 0);
        let short = |snapshot, log| room.space(snapshot, log).unwrap().is_short();
        assert!(!short(60 * MIB, 40 * MIB));
        assert!(short(60 * MIB, 40 * MIB + 1));
        assert!(short(60 * MIB + 1, 0));
    }

    #[test]
    fn what_an_unfinished_snapshot_took_already_is_not_kept_free_again() {
        let room = told((1, 70 * MIB), (1, 70 * MIB), 30 * MIB);
        assert!(!room.space(60 * MIB, 40 * MIB).unwrap().is_short());
        let apart = told((1, 70 * MIB), (2, 70 * MIB), 30 * MIB);
        assert!(apart.space(60 * MIB, 70 * MIB + 1).unwrap().is_short());
    }
}
