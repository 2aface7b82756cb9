//! Checks that the index, the segments, the snapshots and the pending disk work describe one log.

use super::Wal;
use super::segments::Next;
use super::work::{AfterManifest, Background};
use zk_types::{Violated, invariants};

impl Wal {
    /// For the simulator. `is_writing` is whether the caller is writing a snapshot.
    #[doc(hidden)]
    pub fn check_invariants(&self, is_writing: bool, violated: &mut Violated) {
        let (floor, tail) = (self.history.floor(), self.history.tail());
        let live = &self.segments.live;
        let ids = self.snapshots.ids();
        let newest = self.newest_snapshot();
        let generations = self.segments.floor_generation..self.segments.next_generation;
        invariants! { violated;
            "the log and its caller agree on an open snapshot" =>
                self.snapshots.is_open() == is_writing,
            "without queued requests, the next record continues the index" =>
                !self.queue.is_empty()
                    || (self.tail.zxid, self.tail.chain) == (tail.zxid, tail.chain),
            "segments are in order" => live.iter().is_sorted_by(|one, next| {
                one.id.generation < next.id.generation && one.previous < next.previous
            }),
            "the segments reach back to the newest snapshot" =>
                tail == floor || live.front().is_some_and(|first| first.previous <= floor.zxid),
            "the current segment is valid, and has the end" => live.back().is_none_or(|last| {
                generations.contains(&last.id.generation)
                    && last.previous < tail.zxid
                    && last.offset(tail.end) <= last.id.bytes
            }),
            "snapshots are in order" => ids.is_sorted_by_key(|id| id.zxid),
        }
        if self.in_flight.is_none() {
            invariants! { violated;
                "a due manifest is written at once" => self.after_next_manifest.is_empty(),
                "the manifest ends with the newest snapshot" =>
                    ids.last().copied() == newest.map(|(id, _)| id),
                "the index begins at the newest snapshot" => (floor.zxid, floor.chain)
                    == newest.map_or_default(|(_, meta)| (meta.zxid, meta.chain)),
            }
        }
        self.check_background_work(violated);
    }

    fn check_background_work(&self, violated: &mut Violated) {
        let mut bytes = 0;
        let mut removals = 0;
        let mut next = None;
        let mut is_completing = false;
        for (_, work) in &self.background {
            match work {
                Background::SnapshotBytes(more) | Background::StagedBytes(more) => bytes += more,
                Background::Removed(_) => removals += 1,
                Background::Segment(id) => next = Some(Next::Preparing(*id)),
                Background::SnapshotComplete { .. } | Background::StagedComplete => {
                    is_completing = true;
                }
                Background::Read(_) | Background::Scrub(_) => {}
            }
        }
        for step in self.after_manifests() {
            if let AfterManifest::SegmentListed(id) = step {
                next = Some(Next::AwaitingManifest(*id));
            }
        }
        let awaited =
            Some(self.segments.next).filter(|it| !matches!(it, Next::None | Next::Ready(_)));
        invariants! { violated;
            "the snapshot backlog equals a recount" => self.snapshots.backlog_bytes == bytes,
            "pending removals equal a recount" => self.room.removals == removals,
            "a segment is ready once its file and its manifest are durable" => awaited == next,
            "space is reserved only for an unfinished snapshot" =>
                is_completing || self.snapshots.completing.is_none(),
            "a write that waits for space is in flight" =>
                self.in_flight.is_some() || self.room.log_waits.is_none(),
        }
    }
}
