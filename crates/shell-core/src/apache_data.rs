//! Keeps a server from starting beside Apache's data if its own lacks writes that are there.
//! `vivarium import` shares this module; it is no stable API.

mod pieces;
mod progress;
#[cfg(test)]
mod tests;

use crate::clock::Clock;
use crate::durable;
use apache_files::{FileName, LastChange};
use progress::{Absence, Own, Progress, Seen};
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use wal::Wal;
use wal_fs::{DataDirectories, FileDisk};
use zk_types::Zxid;

const IN_USE: &str = "version-2";
/// The name of Apache's directory on the servers that were not imported.
pub const RENAMED: &str = "version-2.apache";
/// Where Apache's files may be. The last is the result of a second `mv` to the same name.
const PLACES: [&str; 3] = [IN_USE, RENAMED, "version-2.apache/version-2"];

/// The file in `dataDir/vivarium-1` that says how far Apache had come.
pub const SEEN: &str = "apache-seen";

/// The file in `dataDir/vivarium-1` that lists what an import has read; see `docs/formats/log.md`.
pub const RECORD: &str = "imported-from";

/// Why a server must not start.
#[derive(Debug, thiserror::Error)]
pub enum Refusal {
    /// Apache's directory.
    #[error("{0} contains Apache ZooKeeper data that was not imported")]
    NotImported(PathBuf),
    /// Apache has run again.
    #[error(
        "{path} has changed since the import or this server's last run, so Apache ZooKeeper may have writes that \
         this server lacks"
    )]
    Changed {
        /// One of Apache's files, or their directory.
        path: PathBuf,
        /// That directory, relative to `dataDir` and `dataLogDir`.
        place: &'static str,
    },
}

/// Checks a server's `dataDir` and `dataLogDir` before they are locked, and writes nothing.
///
/// # Errors
/// If they have Apache's data, and it was not imported or Apache has run since.
pub fn check(directories: [&Path; 2]) -> Result<(), Refusal> {
    let own = || {
        let opened = DataDirectories::open_read_only(directories[0], directories[1]);
        Own::read(&mut FileDisk::new(opened.ok()?))
    };
    judge(directories, Clock::start().wall().0, own).map(drop)
}

/// As [`check`], for the server that has claimed the disk. Records what it has accepted, and
/// returns [`Accepted::ignored`].
pub(crate) fn admit(
    directories: &DataDirectories,
    disk: &mut FileDisk,
) -> Result<Option<PathBuf>, Refusal> {
    let (configured, now) = (directories.configured(), Clock::start().wall().0);
    let accepted = judge(configured, now, || Own::read(disk))?;
    if let Some(seen) = accepted.record
        && directories.check_paths().is_ok()
    {
        // A full disk must not stop the start. The next one compares the last transactions.
        let _ = record(configured[0], &seen.text());
    }
    Ok(accepted.ignored)
}

/// The last transaction in Apache's renamed files, if there are any that can be read.
pub(crate) fn last_renamed(directories: [&Path; 2]) -> Option<Zxid> {
    let renamed = PLACES.into_iter().filter(|place| *place != IN_USE);
    let found = renamed.map(|place| Progress::list(directories, place).read(directories[0], ""));
    found.filter_map(|it| it.written).max()
}

/// Records that there is nothing of Apache, so that files that appear later are known to be new.
/// Call it only if the server's own files are whole: otherwise a volume may be missing, with
/// Apache's files on it.
pub(crate) fn record_absence(directories: &DataDirectories) {
    let configured = directories.configured();
    if is_newly_absent(configured) && directories.check_paths().is_ok() {
        // A full disk must not stop the start.
        let _ = record(configured[0], &Absence(Clock::start().wall().0).text());
    }
}

fn is_newly_absent(directories: [&Path; 2]) -> bool {
    let has_record = match fs::read(ours(directories[0]).join(SEEN)) {
        Ok(bytes) => {
            let text = String::from_utf8_lossy(&bytes);
            Seen::parse(&text).is_some() || Absence::parse(&text).is_some()
        }
        Err(error) => error.kind() != io::ErrorKind::NotFound,
    };
    let is_empty = |found: Progress| found.is_readable && found.files.is_empty();
    let mut found = PLACES.into_iter().map(|it| Progress::list(directories, it));
    !has_record && found.all(is_empty)
}

fn record(data_dir: &Path, text: &str) -> io::Result<()> {
    let (path, mode) = (ours(data_dir).join(SEEN), Permissions::from_mode(0o640));
    durable::replace(&path, text.as_bytes(), &mode)
}

/// The outcome of a check that lets the server start.
#[derive(Default)]
struct Accepted {
    record: Option<Seen>,
    /// A directory of Apache's files that were not imported, and that no record covers yet.
    ignored: Option<PathBuf>,
}

/// `own` is slow, and is needed only when Apache's files are first seen.
fn judge(
    directories: [&Path; 2],
    now: i64,
    own: impl FnOnce() -> Option<Own>,
) -> Result<Accepted, Refusal> {
    let found = PLACES.map(|place| Progress::list(directories, place));
    let names = directories.map(our_files).concat();
    // Recovery refuses an unfinished import, with better advice.
    if found.iter().all(|it| it.files.is_empty()) || names.iter().any(|it| it == Wal::IMPORT_MARKER)
    {
        return Ok(Accepted::default());
    }
    if names.is_empty()
        && let Some(directory) = directory_of(&found[0])
    {
        return Err(Refusal::NotImported(directory));
    }
    let read = |name| fs::read_to_string(ours(directories[0]).join(name)).ok();
    let imported = read(RECORD);
    let found = found.map(|it| it.read(directories[0], imported.as_deref().unwrap_or("")));
    let is_readable = found.iter().all(|it| it.is_readable);
    let accept = |seen| is_readable.then(|| found.iter().fold(seen, Seen::with));
    if names.is_empty() {
        // The operator has renamed the files in order to start without them.
        let (record, ignored) = (accept(Seen::nothing(now)), None);
        return Ok(Accepted { record, ignored });
    }
    let not_imported = found.iter().find(|it| !it.changed.is_empty());
    let ignored = not_imported.and_then(directory_of);
    let [in_use, ..] = &found;
    // Not for renamed files: with 0.1.5, renaming was the way to choose Vivarium's data.
    if let Some(path) = imported.as_ref().and_then(|it| written_since(it, in_use)) {
        let place = in_use.place;
        return Err(Refusal::Changed { path, place });
    }
    let recorded = read(SEEN).unwrap_or_default();
    if let Some(seen) = Seen::parse(&recorded) {
        refuse_newest(found.iter().filter(|it| seen.is_behind(it)))?;
        let record = accept(seen).filter(|it| *it != seen);
        let ignored = record.and(ignored);
        return Ok(Accepted { record, ignored });
    }
    let is_unknown = |it: &&Progress| it.last.is_some() && !it.changed.is_empty();
    let unknown: Vec<_> = found.iter().filter(is_unknown).collect();
    if !unknown.is_empty() {
        let Some(own) = own() else {
            return Ok(Accepted::default());
        };
        let is_ahead = |it: &&Progress| match Absence::parse(&recorded) {
            Some(absence) => absence.is_behind(own, it),
            None => own.last.is_behind(it),
        };
        refuse_newest(unknown.into_iter().filter(is_ahead))?;
    }
    let record = accept(Seen::nothing(now));
    Ok(Accepted { record, ignored })
}

fn refuse_newest<'a>(ahead: impl Iterator<Item = &'a Progress>) -> Result<(), Refusal> {
    let ahead = ahead.filter_map(|it| Some((it.last, it.zxid, it.place, directory_of(it)?)));
    match ahead.max() {
        Some((.., place, path)) => Err(Refusal::Changed { path, place }),
        None => Ok(()),
    }
}

fn directory_of(found: &Progress) -> Option<PathBuf> {
    Some(found.files.last()?.1.parent()?.to_path_buf())
}

/// A file that Apache has written since an import listed them. An older file may come from a
/// backup, and a shorter one from an unfinished copy.
fn written_since(record: &str, found: &Progress) -> Option<PathBuf> {
    let listed = record.lines().filter_map(|line| {
        let mut fields = line.split(' ');
        let name = fields.next()?;
        let (FileName::Log(zxid) | FileName::Snapshot(zxid, _)) = FileName::parse(name)?;
        Some((name, zxid, fields.next()?.parse().ok()?))
    });
    let listed: Vec<(&str, Zxid, u64)> = listed.collect();
    let written = found.files.iter().find(|(zxid, path)| {
        match listed.iter().find(|(name, ..)| path.ends_with(name)) {
            Some((.., length)) => {
                fs::metadata(path).is_ok_and(|it| it.len() >= *length)
                    && found.changed.contains(path)
            }
            None => listed.iter().all(|(_, known, _)| known < zxid),
        }
    });
    written.map(|(_, path)| path.clone())
}

/// Whether a file is new or different. One that is gone or unreadable is no change: an operator may
/// remove Apache's data, and it may belong to another user.
pub fn has_changed(record: &str, path: &Path) -> bool {
    differs(record, path, None)
}

/// As [`has_changed`]. `hash` is that of the file, if it is known.
fn differs(record: &str, path: &Path, hash: Option<u64>) -> bool {
    recorded_line(record, path).is_none_or(|known| {
        let found = match hash {
            Some(_) => line_with(path, hash),
            None => line(path, has_hash(record, path)),
        };
        found.is_ok_and(|found| found != known)
    })
}

fn recorded_line<'r>(record: &'r str, path: &Path) -> Option<&'r str> {
    let start = format!("{} ", name_of(path));
    let mut lines = record.split_inclusive('\n');
    lines.find(|it| it.starts_with(&start))
}

fn has_hash(record: &str, path: &Path) -> bool {
    recorded_line(record, path).is_some_and(|it| it.split(' ').count() > 2)
}

/// A file's line in the record.
///
/// Apache appends only to its newest log. That is preallocated, so its length shows no write. Nor
/// does a modification time, which a copy changes.
pub fn line(path: &Path, with_hash: bool) -> io::Result<String> {
    line_with(
        path,
        with_hash.then(|| pieces::hash(path, None)).transpose()?,
    )
}

fn line_with(path: &Path, hash: Option<u64>) -> io::Result<String> {
    let (name, length) = (name_of(path), fs::metadata(path)?.len());
    Ok(match hash {
        Some(hash) => format!("{name} {length} {hash:016x}\n"),
        None => format!("{name} {length}\n"),
    })
}

/// The last transaction that can be read from one of Apache's logs.
pub fn last_logged(log: &Path) -> Option<Zxid> {
    let mut search = LastChange::of_log();
    pieces::each(log, |piece| search.push(piece)).ok()?;
    search.found().map(|(_, zxid)| zxid)
}

/// The `vivarium-1` in a directory.
pub fn ours(directory: &Path) -> PathBuf {
    directory.join(DataDirectories::SUBDIRECTORY)
}

/// The names in `vivarium-1`, apart from those that a start creates before any data.
pub fn our_files(directory: &Path) -> Vec<String> {
    let names = entries(&ours(directory)).map(|path| name_of(&path));
    names
        .filter(|name| name != "lock" && !name.starts_with(SEEN))
        .collect()
}

fn entries(directory: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries.map(|entry| entry.path())
}

fn name_of(path: &Path) -> String {
    path.file_name().unwrap_or_default().display().to_string()
}
