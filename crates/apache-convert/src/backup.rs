//! Backups: snapshots of Vivarium or Apache ZooKeeper in separate files.

use super::compressed::{decompress, may_begin_with};
use super::history::read_alone;
use replica::StoredState;
use std::path::Path;
use vivarium_log::{Level, Log};
use znode_tree::TreeConfig;

/// Reads a whole backup, and verifies it.
///
/// # Errors
/// When it is damaged, incomplete, or no backup: what is wrong, as a sentence.
pub fn read_backup(file: &[u8]) -> Result<StoredState, String> {
    let contents = decompress(file);
    let contents = contents.map_err(|error| format!("the backup is damaged: {error}"))?;
    if contents.starts_with(OURS) {
        let state = StoredState::read_snapshot(&contents, TreeConfig::new(rand::random()));
        return state.map_err(|why| format!("the backup is damaged: {why}"));
    }
    if contents.starts_with(APACHES) {
        let state = read_alone(Path::new("the backup"), &contents, Log::new(Level::Error));
        return state.map_err(|error| error.to_string());
    }
    Err(NO_BACKUP.to_owned())
}

/// Whether a file with these first bytes may be a backup.
pub fn may_be_backup(beginning: &[u8]) -> bool {
    may_begin_with(beginning, &[OURS, APACHES])
}

/// What is said of any other file.
pub const NO_BACKUP: &str =
    "this file is no backup: neither a snapshot of vivarium nor one of Apache ZooKeeper";
const OURS: &[u8] = b"VIVSNAP";
const APACHES: &[u8] = b"ZKSN";
