//! Two ways to preallocate a log segment.
//!
//! A sync of blocks that were written before needs no journal commit, so segments are normally filled with zeros. That
//! writes the log twice, which costs more than the journal does if each sync is large.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// The size of one write of zeros. The system caches them as one piece, and a later sync examines every block
/// of a changed piece.
const ZEROS_BYTES: usize = 16 << 10;
/// Zeros are synced in steps, so that a concurrent sync of the log waits for one step at most.
pub(crate) const SYNCED_BYTES: u64 = 1 << 20;
/// The average sync from which on zeros do not pay off.
pub(crate) const LARGE_SYNC_BYTES: u64 = 256 << 10;

/// The log's writes and syncs since the last allocation.
#[derive(Debug, Default)]
pub(crate) struct SyncSizes {
    bytes: AtomicU64,
    syncs: AtomicU64,
}

impl SyncSizes {
    pub(crate) fn on_write(&self, bytes: usize) {
        self.bytes.fetch_add(bytes as u64, Relaxed);
    }

    pub(crate) fn on_sync(&self) {
        self.syncs.fetch_add(1, Relaxed);
    }

    /// Whether the average sync since the last call was large.
    pub(crate) fn were_large(&self) -> bool {
        let (bytes, syncs) = (self.bytes.swap(0, Relaxed), self.syncs.swap(0, Relaxed));
        bytes / syncs.max(1) >= LARGE_SYNC_BYTES
    }
}

/// Reserves blocks that read as zeros. Returns false if the system cannot.
pub(crate) fn reserve(file: &File, bytes: u64) -> bool {
    #[cfg(target_os = "linux")]
    return rustix::fs::fallocate(file, rustix::fs::FallocateFlags::empty(), 0, bytes).is_ok();
    #[cfg(not(target_os = "linux"))]
    {
        let _ = (file, bytes);
        false
    }
}

/// Writes zeros, and syncs them.
pub(crate) fn fill(file: &File, bytes: u64, is_stopping: impl Fn() -> bool) -> io::Result<()> {
    let zeros = vec![0; ZEROS_BYTES];
    let mut written = 0;
    while written < bytes {
        if is_stopping() {
            return Err(io::Error::new(
                io::ErrorKind::Interrupted,
                "the server is stopping",
            ));
        }
        let rest = usize::try_from(bytes - written).unwrap_or(ZEROS_BYTES);
        let chunk = &zeros[..rest.min(ZEROS_BYTES)];
        file.write_all_at(chunk, written)?;
        written += chunk.len() as u64;
        if written.is_multiple_of(SYNCED_BYTES) {
            file.sync_data()?;
        }
    }
    file.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_syncs_since_the_last_allocation_count() {
        let sizes = SyncSizes::default();
        assert!(!sizes.were_large());
        for (syncs, is_large) in [(4, true), (5, false), (1, true)] {
            sizes.on_write(1 << 20);
            (0..syncs).for_each(|_| sizes.on_sync());
            assert_eq!(sizes.were_large(), is_large, "{syncs} syncs");
        }
    }
}
