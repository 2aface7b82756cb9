//! Disks that report lost data as durable. The loss shows only after a power failure, or after an
//! operator restored the disk.

use super::inode::Inode;
use super::{FAULT_STREAM, SECTOR, SimDisk, put};
use crate::rng::Rng;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use wal::File;

/// How a disk lies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LieKind {
    /// One write never reaches the medium.
    PhantomWrite,
    /// Syncs do nothing for a while, so the sectors that they cover may be stale.
    LyingSync,
    /// After a reset the controller shows the disk as it was a while ago.
    StaleImage,
    /// An operator restores a backup.
    OldBackup,
}

impl LieKind {
    /// Its name in reports.
    pub fn name(self) -> &'static str {
        match self {
            LieKind::PhantomWrite => "phantom write",
            LieKind::LyingSync => "lying sync",
            LieKind::StaleImage => "stale image",
            LieKind::OldBackup => "old backup",
        }
    }
}

/// What a lying disk really holds.
#[derive(Clone, Debug)]
pub(super) struct Lie {
    pub(super) kind: LieKind,
    names: BTreeMap<File, usize>,
    contents: BTreeMap<usize, Vec<u8>>,
    /// The dropped write: its inode, its offset and the old bytes.
    phantom: Option<(usize, usize, Vec<u8>)>,
    /// Whether the loss shows at the next start.
    is_due: bool,
    /// Seeds the choice of what is lost.
    pub(super) key: u64,
}

impl Lie {
    /// The machine lost power. That reveals every lie but a backup, which an operator has to
    /// restore.
    pub(super) fn power_lost(&mut self) {
        self.is_due |= self.kind != LieKind::OldBackup;
    }

    /// A write is about to happen.
    pub(super) fn written(
        &mut self,
        file: &File,
        inode: usize,
        offset: usize,
        length: usize,
        durable: &[u8],
    ) {
        if self.kind != LieKind::PhantomWrite || self.is_due {
            return;
        }
        match &self.phantom {
            None if file.name.starts_with("log.") => {
                let mut before = vec![0; length];
                let end = durable.len().min(offset + length);
                if let Some(there) = durable.get(offset..end) {
                    before[..there.len()].copy_from_slice(there);
                }
                self.phantom = Some((inode, offset, before));
            }
            // A later write to the same place replaces the dropped one.
            Some((phantom, at, before))
                if *phantom == inode && offset < at + before.len() && *at < offset + length =>
            {
                self.phantom = None;
            }
            None | Some(_) => {}
        }
    }
}

impl SimDisk {
    /// Makes the disk lie from now on.
    pub fn lie(&mut self, kind: LieKind, key: u64) {
        let contents = self
            .durable
            .values()
            .map(|inode| (*inode, self.inodes[inode].durable.to_vec()))
            .collect();
        self.lie = Some(Lie {
            kind,
            names: self.durable.clone(),
            contents,
            phantom: None,
            is_due: false,
            key,
        });
    }

    /// How the disk lies, if it does.
    pub fn lies(&self) -> Option<LieKind> {
        self.lie.as_ref().map(|lie| lie.kind)
    }

    /// Restores the disk's contents from when the lie began, while the machine is off.
    pub fn restore(&mut self) {
        if let Some(lie) = &mut self.lie {
            lie.is_due = true;
        }
    }

    /// Ends a lie whose loss is due, and returns the real disk and the kind of lie.
    pub fn reveal_lie(&mut self) -> Option<(SimDisk, LieKind)> {
        if !self.lie.as_ref()?.is_due {
            return None;
        }
        let lie = self.lie.take()?;
        let rng = &mut Rng::new(lie.key, FAULT_STREAM, 1);
        let mut actual = self.clone();
        match (lie.kind, lie.phantom) {
            (LieKind::PhantomWrite, None) => return None,
            (LieKind::PhantomWrite, Some((number, offset, before))) => {
                let inode = actual.inodes.get_mut(&number)?;
                put(&mut inode.durable, offset, &before);
            }
            (LieKind::LyingSync, _) => actual.mix_with(&lie.names, lie.contents, rng),
            (LieKind::StaleImage | LieKind::OldBackup, _) => {
                let inodes = lie.contents.into_iter();
                actual.inodes = inodes
                    .map(|(number, bytes)| (number, Inode::durable(bytes)))
                    .collect();
                actual.durable = lie.names;
            }
        }
        for inode in actual.inodes.values_mut() {
            *inode = Inode::durable(std::mem::take(&mut *inode.durable));
        }
        actual.cached = actual.durable.clone();
        // A backup can be restored after a process has exited with unsynced names.
        actual.names_pending.clear();
        actual.free_unused_inodes();
        actual.note_external_change();
        actual.counters.count(lie.kind.name());
        Some((actual, lie.kind))
    }

    /// Randomly reverts names and sectors that changed since the lie began.
    fn mix_with(
        &mut self,
        names: &BTreeMap<File, usize>,
        contents: BTreeMap<usize, Vec<u8>>,
        rng: &mut Rng,
    ) {
        let in_part = rng.percent(50);
        for (number, old) in contents {
            let inode = self
                .inodes
                .entry(number)
                .or_insert_with(|| Inode::durable(old.clone()));
            let sectors = inode.durable.len().div_ceil(SECTOR);
            for sector in 0..sectors {
                let (from, to) = (sector * SECTOR, ((sector + 1) * SECTOR).min(old.len()));
                if from < to && !(in_part && rng.percent(50)) {
                    put(&mut inode.durable, from, &old[from..to]);
                }
            }
        }
        if !in_part {
            self.durable.clone_from(names);
        }
    }
}
