//! Backups: snapshots of Vivarium or Apache ZooKeeper in separate files.

use super::compressed::{decompress, may_begin_with};
use super::history::read_snapshot_only;
use replica::StoredState;
use std::path::Path;
use vivarium_log::{Level, Log};
use znode_tree::TreeConfig;

/// Reads a whole backup, and verifies it.
///
/// # Errors
/// When the file is corrupt, incomplete, or not a backup.
pub fn read_backup(file: &[u8]) -> Result<StoredState, String> {
    let contents = decompress(file);
    let contents = contents.map_err(|error| format!("the backup is damaged: {error}"))?;
    if contents.starts_with(VIVARIUM_MAGIC) {
        let state = StoredState::read_snapshot(&contents, TreeConfig::new(rand::random()));
        return state.map_err(|why| format!("the backup is damaged: {why}"));
    }
    if contents.starts_with(APACHE_MAGIC) {
        let state = read_snapshot_only(Path::new("the backup"), &contents, Log::new(Level::Error));
        return state.map_err(|error| error.to_string());
    }
    Err(NO_BACKUP.to_owned())
}

/// Whether a file with these first bytes may be a backup.
pub fn may_be_backup(beginning: &[u8]) -> bool {
    may_begin_with(beginning, &[VIVARIUM_MAGIC, APACHE_MAGIC])
}

/// The error message for a file that is not a backup.
pub const NO_BACKUP: &str =
    "this file is no backup: neither a snapshot of vivarium nor one of Apache ZooKeeper";
const VIVARIUM_MAGIC: &[u8] = b"VIVSNAP";
const APACHE_MAGIC: &[u8] = b"ZKSN";
