//! Directory entries, and what happens to unsynced ones in a power loss.

use super::counters::Counters;
use super::{SimDisk, Survival};
use crate::rng::Rng;
use std::collections::BTreeMap;
use wal::{Directory, File};

/// A directory change, which is durable only once the directory is synced.
#[derive(Clone, Debug)]
pub(super) enum NameChange {
    Bind(File, usize),
    Rename(File, File, usize),
    Unbind(File),
}

impl NameChange {
    pub(super) fn inode(&self) -> Option<usize> {
        match self {
            NameChange::Bind(_, inode) | NameChange::Rename(_, _, inode) => Some(*inode),
            NameChange::Unbind(_) => None,
        }
    }

    fn is_in(&self, directory: Directory) -> bool {
        match self {
            NameChange::Bind(file, _) | NameChange::Rename(file, ..) | NameChange::Unbind(file) => {
                file.directory == directory
            }
        }
    }

    /// A rename is atomic: a file never loses its old name without getting the new one.
    fn apply(&self, names: &mut BTreeMap<File, usize>) {
        match self {
            NameChange::Bind(file, inode) => {
                names.insert(file.clone(), *inode);
            }
            NameChange::Rename(from, to, inode) => {
                if names.get(from) == Some(inode) {
                    names.remove(from);
                }
                names.insert(to.clone(), *inode);
            }
            NameChange::Unbind(file) => {
                names.remove(file);
            }
        }
    }
}

impl SimDisk {
    pub(super) fn sync_directory(&mut self, directory: Directory) {
        let durable = &mut self.durable;
        self.names_pending.retain(|change| {
            let settles = change.is_in(directory);
            if settles {
                change.apply(durable);
            }
            !settles
        });
        self.free_unused_inodes();
        self.durable_version += 1;
    }

    /// In each directory, either a prefix of the unsynced changes survives, or any subset.
    pub(super) fn names_after_power_loss(&mut self, survival: Survival, rng: &mut Rng) {
        let changes = std::mem::take(&mut self.names_pending);
        for directory in [Directory::Log, Directory::Data] {
            let here: Vec<&NameChange> = changes
                .iter()
                .filter(|change| change.is_in(directory))
                .collect();
            let in_order = rng.percent(50).then(|| rng.index(here.len() + 1));
            for (at, change) in here.into_iter().enumerate() {
                let survives = in_order.map_or_else(|| rng.percent(50), |count| at < count);
                if survives && survival != Survival::Lost {
                    change.apply(&mut self.durable);
                    count_kept(change, &mut self.counters);
                } else {
                    count_lost(change, &mut self.counters);
                }
            }
        }
        self.cached = self.durable.clone();
    }
}

fn count_kept(change: &NameChange, counters: &mut Counters) {
    if let NameChange::Rename(..) = change {
        counters.count("rename durable before its sync");
    }
}

fn count_lost(change: &NameChange, counters: &mut Counters) {
    match change {
        NameChange::Bind(..) | NameChange::Rename(..) => counters.count("name lost without a sync"),
        NameChange::Unbind(_) => counters.count("old file reappeared"),
    }
}
