//! Reads a snapshot file as a backup, without keeping its large values in memory.

use alloc::string::ToString;
use alloc::sync::Arc;
use alloc::vec::Vec;
use wal::{Refused, SnapshotError, SnapshotReader, SnapshotSink};
use zk_types::SnapshotMeta;
use znode_tree::{Backup, LoadError, Loader, Spool, TreeConfig};

/// Verifies a snapshot file that arrives in pieces, and builds a [`Backup`].
pub struct BackupReader {
    reader: SnapshotReader,
    length: u64,
    body: Body,
}

/// Skips the session table, which a restore does not need.
struct Body {
    prefix: Vec<u8>,
    skipped: usize,
    tree: Loader,
}

impl BackupReader {
    /// A reader at the start of the file, which keeps only what a restore of `subtree` needs.
    pub fn new(config: TreeConfig, subtree: &str) -> BackupReader {
        BackupReader {
            reader: SnapshotReader::new(),
            length: 0,
            body: Body {
                prefix: Vec::new(),
                skipped: 0,
                tree: Loader::for_backup(config).only(subtree),
            },
        }
    }

    /// Parses the next bytes, and returns those to append to the spool.
    ///
    /// # Errors
    /// When the file is damaged.
    pub fn push(&mut self, bytes: &[u8]) -> Result<Vec<u8>, SnapshotError> {
        self.length += bytes.len() as u64;
        self.reader.push(bytes, &mut self.body)?;
        Ok(self.body.tree.take_spooled())
    }

    /// The estimated memory of the backup so far, in bytes.
    pub fn memory_bytes(&self) -> u64 {
        self.body.tree.backup_bytes()
    }

    /// Ends the file.
    ///
    /// # Errors
    /// When it is incomplete or inconsistent.
    pub fn finish(self, spool: Arc<dyn Spool>) -> Result<Backup, SnapshotError> {
        let length = self.length;
        self.reader
            .finished()
            .ok_or(SnapshotError::Short { length })?;
        let backup = self.body.tree.finish_backup(spool);
        backup.map_err(|error| SnapshotError::Refused {
            reason: error.to_string(),
        })
    }
}

impl SnapshotSink for Body {
    fn begin(&mut self, _: &SnapshotMeta) {}

    fn body(&mut self, bytes: &[u8]) -> Result<(), Refused> {
        let (prefix, bytes) = bytes.split_at(bytes.len().min(4 - self.prefix.len()));
        self.prefix.extend_from_slice(prefix);
        let Some(length) = self.prefix.first_chunk() else {
            return Ok(());
        };
        let count = bytes
            .len()
            .min(u32::from_be_bytes(*length) as usize - self.skipped);
        self.skipped += count;
        self.tree
            .push(&bytes[count..])
            .map_err(|error: LoadError| Refused {
                reason: error.to_string(),
            })
    }

    fn end(&mut self) -> Result<(), Refused> {
        Ok(())
    }

    fn discard(&mut self) {}
}
