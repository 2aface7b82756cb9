//! Chooses the files that a mistake strikes, and what it leaves in their place.

use sim_model::image::{Files, Image, is_snapshot};
use sim_script::fault::FileSet;
use wal::{Directory, File};

/// What a mistake does to a server's files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Harm {
    /// An empty mount point stands in for one directory, or with `None` for both.
    Unmounted {
        only: Option<Directory>,
    },
    Files(FileSet, Change),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    Hidden,
    /// Only this share of the bytes in use is there.
    Cut {
        permille: u32,
    },
    /// The file is as in an earlier copy.
    Older,
    Unreadable,
}

/// The files that `harm` strikes, each with what takes its place. `copy` is from an earlier time.
pub(super) fn struck(harm: Harm, files: &Files, copy: &Files) -> Vec<(File, Option<Vec<u8>>)> {
    let (set, change) = match harm {
        Harm::Files(set, change) => (set, change),
        Harm::Unmounted { only } => {
            let is_on_volume = |file: &&File| only.is_none_or(|only| file.directory == only);
            let on_volume = files.keys().filter(is_on_volume);
            return on_volume.map(|file| (file.clone(), None)).collect();
        }
    };
    let image = Image::of(files);
    let strike = |file: File| {
        let bytes = &files[&file];
        let instead = match change {
            Change::Hidden => None,
            Change::Unreadable => Some(bytes.clone()),
            Change::Cut { permille } => {
                let used = bytes.iter().rposition(|byte| *byte != 0)?;
                Some(bytes[..used * permille.min(1_000) as usize / 1_000].to_vec())
            }
            Change::Older => {
                let older = copy.get(&file).filter(|older| *older != bytes)?;
                is_inconsistent(&file, &Image::of(copy), &image).then_some(())?;
                Some(older.clone())
            }
        };
        Some((file, instead))
    };
    let named = named(set, files, &image);
    named.into_iter().filter_map(strike).collect()
}

/// Whether the other files contradict the older version of this one. If not, the disk is a
/// consistent earlier copy, which no server can detect; a lying disk covers that within the budget.
fn is_inconsistent(file: &File, older: &Image, now: &Image) -> bool {
    let is_contradicted = if file.name == "promise" {
        let accepted = older.promise.map(|promise| u64::from(promise.accepted));
        accepted < Some(now.last() >> 32)
    } else if file.name.starts_with("log.") {
        now.used_segments().last().is_some_and(|last| file < last)
    } else {
        true
    };
    older.storage_id == now.storage_id && is_contradicted
}

fn named(set: FileSet, files: &Files, image: &Image) -> Vec<File> {
    let matching = |matches: &dyn Fn(&str) -> bool| {
        Vec::from_iter(files.keys().filter(|file| matches(&file.name)).cloned())
    };
    let from_end = |files: Vec<File>, nth| Vec::from_iter(files.into_iter().nth_back(nth));
    let name = match set {
        FileSet::Snapshots => return matching(&is_snapshot),
        FileSet::NewestSnapshot => return from_end(matching(&is_snapshot), 0),
        FileSet::Segments => return matching(&|name| name.starts_with("log.")),
        FileSet::NewestSegment => return from_end(image.used_segments(), 0),
        FileSet::MiddleSegment => return from_end(image.used_segments(), 1),
        FileSet::Manifest => "manifest",
        FileSet::Promise => "promise",
        FileSet::History => "history",
        FileSet::Identity => "identity",
        FileSet::LogIdentity => "log-identity",
    };
    matching(&|other| other == name)
}
