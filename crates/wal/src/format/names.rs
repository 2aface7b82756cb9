//! Builds and parses file names. Files that are *set aside* are no longer part of the log, and are
//! kept under a prefix.

use crate::{Directory, File};
use alloc::format;
use alloc::string::{String, ToString};
use zk_types::{SnapshotId, Zxid};

/// The kind of a file, by its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Name {
    /// A log segment, by generation.
    Segment(u64),
    /// A retired segment, kept for reuse.
    Spare(u64),
    /// A complete snapshot, by zxid and checksum.
    Snapshot(Zxid, u64),
    /// A temporary file.
    Unfinished,
    /// An identity, the promise, the manifest or the history's id.
    Metadata,
}

pub(crate) fn identity() -> File {
    log_file("identity")
}

pub(crate) fn identity_unfinished() -> File {
    log_file("identity.tmp")
}

/// Identifies the log that belongs to the snapshots. The log may be on another disk, which may be
/// unmounted.
pub(crate) fn log_identity() -> File {
    data_file("log-identity")
}

/// Exists while an import writes to this directory. The names differ, because the directories may
/// be the same.
pub(crate) fn import_in_progress(directory: Directory) -> File {
    match directory {
        Directory::Log => log_file(LOG_IMPORT_IN_PROGRESS),
        Directory::Data => data_file(IMPORT_IN_PROGRESS),
    }
}

pub(crate) const IMPORT_IN_PROGRESS: &str = "import-in-progress";
const LOG_IMPORT_IN_PROGRESS: &str = "import-in-progress.log";

/// Holds the accepted epoch and the voter state.
pub(crate) fn promise() -> File {
    log_file("promise")
}

pub(crate) fn promise_unfinished() -> File {
    log_file("promise.tmp")
}

pub(crate) fn history() -> File {
    log_file("history")
}

pub(crate) fn history_unfinished() -> File {
    log_file("history.tmp")
}

pub(crate) fn manifest() -> File {
    log_file("manifest")
}

pub(crate) fn segment(generation: u64) -> File {
    // Every append names its segment, and `format!` would take several times as long.
    let mut file = log_file("log.0000000000000000");
    let digits = format!("{generation:x}");
    file.name.truncate(file.name.len() - digits.len());
    file.name.push_str(&digits);
    file
}

pub(crate) fn spare(generation: u64) -> File {
    log_file(&format!("spare.{generation:016x}"))
}

/// The name includes the checksum, so that a local snapshot and a leader's snapshot with the same
/// zxid never overwrite each other.
pub(crate) fn snapshot(id: SnapshotId) -> File {
    snapshot_named(id.zxid, id.checksum)
}

pub(crate) fn snapshot_named(zxid: Zxid, checksum: u64) -> File {
    data_file(&format!("snapshot.{:016x}-{checksum:016x}", zxid.0))
}

pub(crate) fn snapshot_unfinished() -> File {
    data_file("snapshot.tmp")
}

/// A hard link to a snapshot that is being copied.
pub(crate) fn kept() -> File {
    data_file("kept.tmp")
}

/// A snapshot that is being received from the leader.
pub(crate) fn staged() -> File {
    data_file("staged.tmp")
}

/// Why files were set aside.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Cause {
    /// They are known to differ from the ensemble's history.
    Diverged,
    /// A snapshot replaced them, and nothing proved that it continues them.
    Replaced,
}

impl Cause {
    fn word(self) -> &'static str {
        match self {
            Cause::Diverged => "diverged",
            Cause::Replaced => "replaced",
        }
    }
}

/// Identifies files that were set aside together. Of two with the same cause, the older sorts
/// first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct CopyId {
    pub(crate) cause: Cause,
    pub(crate) incarnation: u32,
}

const SET_ASIDE_UNFINISHED: &str = "manifest.tmp";

/// The common prefix of files that are set aside together. The incarnation makes it unique.
pub(crate) fn set_aside_prefix(cause: Cause, last: Zxid, incarnation: u32) -> String {
    format!("{}-{:x}-{incarnation}.", cause.word(), last.0)
}

/// The copy to which a file belongs, if it was set aside and still has that name.
pub(crate) fn copy_of(file: &File) -> Option<CopyId> {
    let (prefix, name) = file.name.split_once('.')?;
    let (word, numbers) = prefix.split_once('-')?;
    let cause = [Cause::Diverged, Cause::Replaced]
        .into_iter()
        .find(|cause| cause.word() == word)?;
    let incarnation = numbers.split_once('-')?.1.parse().ok()?;
    let original = File {
        directory: file.directory,
        name: name.to_string(),
    };
    (name == SET_ASIDE_UNFINISHED || parse(&original).is_some())
        .then_some(CopyId { cause, incarnation })
}

/// The last zxid that a copy's files show, from the name of one of them.
pub(crate) fn last_zxid_of_copy(file: &File) -> Option<Zxid> {
    let digits = file.name.split('-').nth(1)?;
    u64::from_str_radix(digits, 16).ok().map(Zxid)
}

/// The new name of a file that is set aside. [`parse`] treats it as foreign.
pub(crate) fn set_aside(prefix: &str, file: &File) -> File {
    File {
        directory: file.directory,
        name: format!("{prefix}{}", file.name),
    }
}

/// The copy of the manifest, until all other files are set aside.
pub(crate) fn set_aside_unfinished(prefix: &str) -> File {
    set_aside(prefix, &log_file(SET_ASIDE_UNFINISHED))
}

/// The prefix, if the file is a [`set_aside_unfinished`].
pub(crate) fn unfinished_prefix(file: &File) -> Option<&str> {
    let prefix = file.name.strip_suffix(SET_ASIDE_UNFINISHED)?;
    (file.directory == Directory::Log && copy_of(file).is_some()).then_some(prefix)
}

/// The kind of a file; `None` for a foreign file, which must not be touched.
pub(crate) fn parse(file: &File) -> Option<Name> {
    let name = file.name.as_str();
    match file.directory {
        Directory::Log => match name {
            "identity" | "promise" | "manifest" | "history" => Some(Name::Metadata),
            "identity.tmp" | "promise.tmp" | "history.tmp" => Some(Name::Unfinished),
            _ => name
                .strip_prefix("log.")
                .and_then(hex)
                .map(Name::Segment)
                .or_else(|| name.strip_prefix("spare.").and_then(hex).map(Name::Spare)),
        },
        Directory::Data => match name {
            "log-identity" => Some(Name::Metadata),
            "snapshot.tmp" | "staged.tmp" | "kept.tmp" => Some(Name::Unfinished),
            _ => {
                let (zxid, checksum) = name.strip_prefix("snapshot.")?.split_once('-')?;
                Some(Name::Snapshot(Zxid(hex(zxid)?), hex(checksum)?))
            }
        },
    }
}

fn hex(text: &str) -> Option<u64> {
    let plain = text
        .bytes()
        .all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
    if text.len() == 16 && plain {
        u64::from_str_radix(text, 16).ok()
    } else {
        None
    }
}

fn log_file(name: &str) -> File {
    File {
        directory: Directory::Log,
        name: name.to_string(),
    }
}

fn data_file(name: &str) -> File {
    File {
        directory: Directory::Data,
        name: name.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_name_reads_back_and_foreign_ones_are_left_alone() {
        let id = SnapshotId {
            zxid: Zxid(0x2_0000_0007),
            bytes: 1,
            checksum: u64::MAX,
        };
        assert_eq!(parse(&segment(9)), Some(Name::Segment(9)));
        assert_eq!(parse(&spare(u64::MAX)), Some(Name::Spare(u64::MAX)));
        assert_eq!(
            parse(&snapshot(id)),
            Some(Name::Snapshot(id.zxid, id.checksum))
        );
        for unfinished in [staged(), snapshot_unfinished(), identity_unfinished()] {
            assert_eq!(parse(&unfinished), Some(Name::Unfinished));
        }
        for small in [identity(), log_identity(), promise(), manifest()] {
            assert_eq!(parse(&small), Some(Name::Metadata));
        }
        for foreign in [
            "myid",
            "log.1",
            "log.000000000000000G",
            "snapshot.0000000000000001",
            "",
        ] {
            assert_eq!(parse(&log_file(foreign)), None);
            assert_eq!(parse(&data_file(foreign)), None);
        }
        assert_eq!(parse(&data_file("log.0000000000000001")), None);
    }
}
