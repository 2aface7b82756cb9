//! Reports for operators: `wchs`, `wchc`, `wchp`.

use crate::modes::Modes;
use crate::paths::PathId;
use crate::table::{DataWatches, WatchTable};
use alloc::vec::Vec;

impl<W: Copy + Ord> WatchTable<W> {
    /// Number of watches: pairs of path and watcher in either table. A persistent watch counts
    /// twice.
    pub fn watches(&self) -> usize {
        self.watches
    }

    /// Number of watched paths.
    pub fn paths(&self) -> usize {
        self.paths.len()
    }

    /// Number of watchers.
    pub fn watchers(&self) -> usize {
        self.by_watcher.len()
    }

    /// Number of paths on which a watcher has watches of any kind.
    pub fn paths_of(&self, watcher: W) -> usize {
        self.by_watcher
            .get(&watcher)
            .map_or(0, |watched| watched.ids.len())
    }

    /// Size of the data table. Takes constant time.
    pub fn data_watches(&self) -> DataWatches {
        self.data
    }

    pub(crate) fn watches_data(&self, id: PathId, watcher: W) -> bool {
        self.paths.watchers(id).modes_of(watcher).in_data_table()
    }

    /// Watchers in the data table with their paths, in ascending order, for `wchc`.
    pub fn by_watcher(&self) -> impl Iterator<Item = (W, Vec<&str>)> + '_ {
        self.by_watcher.iter().filter_map(|(&watcher, watched)| {
            let ids = watched
                .ids
                .iter()
                .filter(|&&id| self.watches_data(id, watcher));
            let mut paths: Vec<&str> = ids.map(|&id| self.paths.path(id)).collect();
            paths.sort_unstable();
            (!paths.is_empty()).then_some((watcher, paths))
        })
    }

    /// Paths in the data table with their watchers, in ascending order, for `wchp`.
    pub fn by_path(&self) -> impl Iterator<Item = (&str, Vec<W>)> + '_ {
        let mut ids: Vec<_> = self.paths.ids().collect();
        ids.sort_unstable_by_key(|&id| self.paths.path(id));
        ids.into_iter().filter_map(|id| {
            let mut watchers = Vec::new();
            let of_path = self.paths.watchers(id);
            of_path.collect(Modes::DATA_TABLE, &mut watchers);
            watchers.sort_unstable();
            watchers.dedup();
            (!watchers.is_empty()).then_some((self.paths.path(id), watchers))
        })
    }
}
