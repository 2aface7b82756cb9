//! The limits that are in force at a server, as sizes of the next record.

use super::Host;
use super::disk_lanes::{LOG_LANE, LogEnd};
use sim_model::peer_frames::RECORD_OVERHEAD_BYTES;
use sim_script::settings::Settings;
use wal::DiskOp;
use zk_types::Bytes;

/// From `docs/formats/`.
const SEGMENT_HEADER_BYTES: usize = 64;
const LOG_FRAME_HEADER_BYTES: usize = 48;
const SECTOR_BYTES: usize = 512;
/// What a peer's frame adds to one proposal, approximately: its numbers have variable lengths.
const PEER_FRAME_BYTES: usize = 32;

impl Host {
    pub(super) fn log_end_after(&self, op: &DiskOp) -> Option<LogEnd> {
        let DiskOp::Write {
            file,
            offset,
            bytes,
        } = op
        else {
            return None;
        };
        let segment = self.disk.durable_file(file);
        Some(LogEnd {
            offset: usize::try_from(*offset).ok()? + bytes.len(),
            segment_bytes: segment.filter(|_| file.name.starts_with("log."))?.len(),
        })
    }

    /// The lengths of a record's body with which it ends a sector or the current segment, or has a
    /// segment to itself.
    pub(crate) fn bodies_that_fill_the_log(&self) -> Vec<usize> {
        let Some(end) = self.lanes[LOG_LANE].log_end else {
            return Vec::new();
        };
        let rest = end.segment_bytes.saturating_sub(end.offset);
        let sector = SECTOR_BYTES - end.offset % SECTOR_BYTES;
        let whole = end.segment_bytes.saturating_sub(SEGMENT_HEADER_BYTES);
        let frames = [rest, rest, rest, sector, whole];
        Vec::from_iter(frames.map(|it| it.saturating_sub(LOG_FRAME_HEADER_BYTES)))
    }

    /// The lengths of a record's body with which it fills a batch, a window, a buffer or a chunk.
    pub(crate) fn bodies_that_fill_memory(&self, settings: &Settings) -> Vec<usize> {
        let (config, sizes) = (&self.config, settings.sizes);
        let in_memory = [
            config.window_bytes_max,
            config.backlog_bytes_max,
            sizes.proposal_batch_bytes,
            sizes.apply_backlog_bytes,
            sizes.link_window_bytes,
        ];
        let others = [
            sizes.log_batch_bytes.saturating_sub(LOG_FRAME_HEADER_BYTES),
            sizes.link_buffer_bytes.saturating_sub(PEER_FRAME_BYTES),
            config.chunk_bytes as usize,
            Bytes::LARGE,
        ];
        let in_memory = in_memory.map(|it| it.saturating_sub(RECORD_OVERHEAD_BYTES));
        [&in_memory[..], &others].concat()
    }
}
