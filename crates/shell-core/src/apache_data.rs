//! Keeps a server from starting beside Apache's data if its own lacks writes that are there.
//! `vivarium import` shares this module; it is no stable API.

use apache_files::FileName;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use wal_fs::DataDirectories;
use xxhash_rust::xxh3::xxh3_64;

/// The file in `dataDir/vivarium-1` that lists what an import has read; see `docs/formats/log.md`.
pub const RECORD: &str = "imported-from";

/// Why a server must not start.
#[derive(Debug, thiserror::Error)]
pub enum Refusal {
    /// Apache's directory.
    #[error("{0} contains Apache ZooKeeper data that was not imported")]
    NotImported(PathBuf),
    /// One of Apache's files.
    #[error(
        "{0} has changed since the import, so Apache ZooKeeper may have writes that this server lacks"
    )]
    Changed(PathBuf),
}

/// Checks a server's `dataDir` and `dataLogDir`.
///
/// # Errors
/// If they have Apache's data, and it was not imported or has changed since.
pub fn check(directories: [&Path; 2]) -> Result<(), Refusal> {
    let mut files: Vec<PathBuf> = directories
        .into_iter()
        .flat_map(|directory| entries(&directory.join("version-2")))
        .filter(|path| FileName::parse(&name_of(path)).is_some())
        .collect();
    let Some(found) = files.first().and_then(|path| path.parent()) else {
        return Ok(());
    };
    if directories.iter().all(|it| our_files(it).is_empty()) {
        return Err(Refusal::NotImported(found.to_path_buf()));
    }
    let Ok(record) = fs::read_to_string(ours(directories[0]).join(RECORD)) else {
        return Ok(());
    };
    files.sort();
    files.dedup();
    let changed = files.into_iter().find(|path| has_changed(&record, path));
    changed.map(Refusal::Changed).map_or(Ok(()), Err)
}

/// Whether a file is new or different. One that is gone or unreadable is no change: an operator may
/// remove Apache's data, and it may belong to another user.
pub fn has_changed(record: &str, path: &Path) -> bool {
    let start = format!("{} ", name_of(path));
    let mut lines = record.split_inclusive('\n');
    lines.find(|it| it.starts_with(&start)).is_none_or(|known| {
        let has_hash = known.split(' ').count() > 2;
        line(path, has_hash).is_ok_and(|found| found != known)
    })
}

/// A file's line in the record.
///
/// Apache appends only to its newest log. That is preallocated, so its length shows no write. Nor
/// does a modification time, which a copy changes.
pub fn line(path: &Path, with_hash: bool) -> io::Result<String> {
    let (name, length) = (name_of(path), fs::metadata(path)?.len());
    Ok(match with_hash {
        true => format!("{name} {length} {:016x}\n", xxh3_64(&fs::read(path)?)),
        false => format!("{name} {length}\n"),
    })
}

/// The `vivarium-1` in a directory.
pub fn ours(directory: &Path) -> PathBuf {
    directory.join(DataDirectories::SUBDIRECTORY)
}

/// The names in `vivarium-1`, apart from the lock.
pub fn our_files(directory: &Path) -> Vec<String> {
    let names = entries(&ours(directory)).map(|path| name_of(&path));
    names.filter(|name| name != "lock").collect()
}

fn entries(directory: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries.map(|entry| entry.path())
}

fn name_of(path: &Path) -> String {
    path.file_name().unwrap_or_default().display().to_string()
}
