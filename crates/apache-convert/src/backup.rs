//! Backups: snapshots of Vivarium or Apache ZooKeeper in separate files.

use super::compressed::{APACHE_MAGIC, GZIP, decompress, decompress_within, may_begin_with};
use super::history::read_snapshot_only;
use flate2::read::MultiGzDecoder;
use replica::{BackupReader, StoredState};
use std::fs::File;
use std::io::{self, Read, Write};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;
use vivarium_log::{Level, Log};
use znode_tree::{Backup, Spool, TreeConfig};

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

/// Like [`read_backup`], with at most about `memory_max` bytes of memory, and `spool_max` bytes of
/// the empty file `spool`. A backup in Vivarium's format needs them only for `subtree`.
///
/// # Errors
/// As [`read_backup`], and when either limit does not suffice.
pub fn spool_backup(
    file: &mut dyn Read,
    subtree: &str,
    mut spool: File,
    (memory_max, spool_max): (u64, u64),
) -> Result<Backup, String> {
    let unreadable = |error: io::Error| format!("cannot read the backup: {error}");
    let damaged = |why| format!("the backup is damaged: {why}");
    let read = |file: &mut dyn Read, length: u64, mut to: Vec<u8>| {
        file.take(length).read_to_end(&mut to).map_err(unreadable)?;
        Ok::<_, String>(to)
    };
    let magic = read(file, 2, Vec::new())?;
    let mut file: Box<dyn Read> = if magic == GZIP {
        Box::new(MultiGzDecoder::new(magic.chain(file)))
    } else {
        Box::new(magic.chain(file))
    };
    let mut part = read(&mut file, PART_BYTES, Vec::new())?;
    if !part.starts_with(VIVARIUM_MAGIC) {
        if !may_be_backup(&part) {
            return Err(NO_BACKUP.to_owned());
        }
        // Apache's format is parsed as a whole, and its tree can be three times as large as the
        // file.
        let bytes_max = memory_max / 4;
        let whole = read(&mut file, bytes_max, part)?;
        let contents = decompress_within(&whole, bytes_max).map_err(unreadable)?;
        return Ok(read_backup(&contents.ok_or(APACHE_TOO_LARGE)?)?.tree.into());
    }
    let (mut reader, mut spooled) = (
        BackupReader::new(TreeConfig::new(rand::random()), subtree),
        0,
    );
    while !part.is_empty() {
        let values = reader.push(&part).map_err(damaged)?;
        spooled += values.len() as u64;
        if reader.memory_bytes() > memory_max {
            return Err("the backup has more znodes than this server has memory for; raise vivarium.memoryLimit".into());
        }
        if spooled > spool_max {
            return Err(
                "the backup needs more than half of the free space in dataDir; free up disk space"
                    .into(),
            );
        }
        let written = spool.write_all(&values);
        written.map_err(|error| format!("cannot copy the backup to dataDir: {error}"))?;
        part = read(&mut file, PART_BYTES, Vec::new())?;
    }
    reader.finish(Arc::new(SpoolFile(spool))).map_err(damaged)
}

#[derive(Debug)]
struct SpoolFile(File);

impl Spool for SpoolFile {
    fn read(&self, offset: u64, value: &mut [u8]) -> Result<(), String> {
        let read = self.0.read_exact_at(value, offset);
        read.map_err(|error| format!("cannot read the copy of the backup in dataDir: {error}"))
    }
}

const PART_BYTES: u64 = 256 << 10;
const APACHE_TOO_LARGE: &str = "this server lacks the memory to read such a large Apache snapshot; put it in an empty \
    directory DIR as snapshot.0, convert it with `vivarium import DIR --to NEWDIR --accept-fuzzy-snapshot` and \
    `vivarium backup --from NEWDIR FILE`, and restore the result";

/// Whether a file with these first bytes may be a backup.
pub fn may_be_backup(beginning: &[u8]) -> bool {
    may_begin_with(beginning, &[VIVARIUM_MAGIC, APACHE_MAGIC])
}

/// Whether this is a backup in Vivarium's format, plain or in gzip. Reads only its beginning.
#[doc(hidden)]
pub fn is_vivarium_backup(mut file: impl Read) -> bool {
    let mut magic = [0; VIVARIUM_MAGIC.len()];
    let mut read = file.read_exact(&mut magic);
    if magic.starts_with(&GZIP) {
        read = MultiGzDecoder::new(io::Cursor::new(magic).chain(file)).read_exact(&mut magic);
    }
    read.is_ok() && magic == VIVARIUM_MAGIC
}

/// The error message for a file that is not a backup.
pub const NO_BACKUP: &str =
    "this file is no backup: neither a snapshot of vivarium nor one of Apache ZooKeeper";
const VIVARIUM_MAGIC: &[u8] = b"VIVSNAP";
