//! Limits the space of files that were set aside. The files that were set aside together are one
//! *copy*.

use super::Wal;
use crate::format::names::{self, Cause, CopyId};
use crate::{Directory, DiskOp, File};
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use zk_types::Zxid;

/// How many copies are kept for each cause.
const COPIES_MAX: usize = 3;

#[derive(Clone, Debug, Default)]
pub(crate) struct Copies {
    files: BTreeMap<CopyId, Vec<File>>,
    /// The copies of files that were not whole, if their history is known.
    pub(crate) origins: Vec<Origin>,
    /// See [`Wal::keep_replaced_files`].
    pub(super) is_requested: bool,
    /// See [`Wal::take_replaced_prefix`].
    pub(super) replaced_prefix: Option<String>,
}

/// Where the records of a copy come from, and how far they reach.
#[derive(Clone, Debug)]
pub(crate) struct Origin {
    pub(crate) id: CopyId,
    /// The value of its `history` file.
    history: Vec<u8>,
    last: Zxid,
    /// See [`Wal::release_old_files`].
    is_released: bool,
}

impl Origin {
    pub(crate) fn new(id: CopyId, history: Vec<u8>, last: Zxid) -> Origin {
        Origin {
            id,
            history,
            last,
            is_released: false,
        }
    }
}

impl Copies {
    pub(crate) fn among(files: impl Iterator<Item = File>) -> Copies {
        let mut copies = Copies::default();
        files.for_each(|file| copies.add(file));
        // A crash can leave just the identity, which must not count as the oldest copy.
        copies.files.retain(|_, files| files.len() > 1);
        copies
    }

    pub(crate) fn add(&mut self, file: File) {
        if let Some(id) = names::copy_of(&file) {
            self.files.entry(id).or_default().push(file);
        }
    }

    /// Oldest first.
    fn with_cause(&self, cause: Cause) -> Vec<CopyId> {
        self.files
            .keys()
            .copied()
            .filter(|id| id.cause == cause)
            .collect()
    }
}

/// Removing old files.
#[doc(hidden)]
impl Wal {
    /// Whether [`Wal::release_old_files`] could have an effect.
    pub fn keeps_old_files(&self) -> bool {
        self.copies.origins.iter().any(|it| !it.is_released)
    }

    /// Allows the removal of files that were not whole, if the new ones do not fit beside them.
    /// `has_all` gets their value of [`Wal::write_history`] and their last zxid, and says whether
    /// an established leader has committed that much of that history. Otherwise they may hold the
    /// last copy of an acknowledged write.
    pub fn release_old_files(&mut self, has_all: &dyn Fn(&[u8], Zxid) -> bool) {
        for origin in &mut self.copies.origins {
            origin.is_released |= has_all(&origin.history, origin.last);
        }
    }

    /// Whether a snapshot or the next records do not fit, while `replaced-*` files take space.
    pub fn is_crowded_by_old_files(&self) -> bool {
        let mut ids = self.copies.files.keys();
        self.old_files.is_none()
            && ids.any(|id| id.cause == Cause::Replaced)
            && self.is_out_of_room()
    }

    pub(super) fn remove_released_copy(&mut self) {
        if let Some(origin) = self.copies.origins.iter().find(|it| it.is_released)
            && self.is_crowded_by_old_files()
        {
            self.remove_copy(origin.id);
        }
    }

    /// The oldest copy stays: it has the data from before the first incident, and later ones only
    /// what a leader sent since.
    pub(crate) fn remove_excess_copies(&mut self, cause: Cause) {
        let ids = self.copies.with_cause(cause);
        for id in ids
            .iter()
            .skip(1)
            .take(ids.len().saturating_sub(COPIES_MAX))
        {
            self.remove_copy(*id);
        }
    }

    /// Removes all but the newest snapshot of each copy that an install made. Recovery reads the
    /// same state without them.
    pub(super) fn trim_replaced_copies(&mut self) {
        // An install may still be renaming the files.
        if self.is_writing_install() || self.old_files.is_some() {
            return;
        }
        // `names::parse` treats files that were set aside as foreign. Their names are a prefix that
        // ends in a dot, and then the original name, so the snapshots of a copy still sort by zxid.
        let is_snapshot = |file: &File| file.name.contains(".snapshot.");
        for id in self.copies.with_cause(Cause::Replaced) {
            let files = self.copies.files.entry(id).or_default();
            let newest = files.iter().filter(|file| is_snapshot(file)).max().cloned();
            let older: Vec<File> = files
                .extract_if(.., |file| {
                    is_snapshot(file) && Some(&*file) != newest.as_ref()
                })
                .collect();
            if !older.is_empty() {
                self.remove_files(&older);
            }
        }
    }

    fn remove_copy(&mut self, id: CopyId) {
        self.copies.origins.retain(|origin| origin.id != id);
        let files = self.copies.files.remove(&id).unwrap_or_default();
        self.remove_files(&files);
    }

    fn remove_files(&mut self, files: &[File]) {
        for directory in [Directory::Log, Directory::Data] {
            let files = files.iter().filter(|file| file.directory == directory);
            let removals = files.cloned().map(|file| DiskOp::Remove { file });
            self.issue_removal(directory, removals.collect());
        }
    }
}
