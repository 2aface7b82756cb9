//! Finds out how old a snapshot is at least. Snapshots have no times, but later records may.

use super::Wal;
use crate::format::frame::{FRAME_HEADER_BYTES, Frame, Seed};
use crate::format::segment::HEADER_BYTES;
use crate::format::{as_u64, names};
use crate::{Disk, DiskOp};
use alloc::vec::Vec;
use zk_types::{Record, Zxid};

/// How many records of a segment are tried. Few in a row lack a time.
const RECORDS_MAX: usize = 4;

/// The age of snapshots.
#[doc(hidden)]
impl Wal {
    /// Pairs each snapshot's zxid, oldest first, with the time of a record in the first segment
    /// that follows it. Call this right after recovery. A segment that cannot be read has no time.
    pub fn times_after_snapshots<D: Disk, T>(
        &self,
        disk: &mut D,
        time_of: &dyn Fn(&Record) -> Option<T>,
    ) -> Vec<(Zxid, Option<T>)> {
        let mut time_after = |zxid| {
            let segment = self.segments.live.iter().find(|it| it.previous >= zxid)?;
            let id = segment.id;
            let mut offset = as_u64(HEADER_BYTES);
            let seed = Seed::new(self.storage_id, id.generation);
            let mut read = |offset, bytes: u64| {
                let op = DiskOp::Read {
                    file: names::segment(id.generation),
                    offset,
                    bytes_max: u32::try_from(bytes).ok()?,
                };
                disk.run(&op).ok()
            };
            for _ in 0..RECORDS_MAX {
                let length = Frame::stated_bytes(&read(offset, as_u64(FRAME_HEADER_BYTES))?)?;
                let bytes = read(offset, length.min(id.bytes))?;
                if let Some(time) = time_of(&Frame::read(&bytes, &seed)?.record()) {
                    return Some(time);
                }
                offset += length;
            }
            None
        };
        let zxids = self.snapshots.ids().iter().map(|id| id.zxid);
        zxids.map(|zxid| (zxid, time_after(zxid))).collect()
    }
}
