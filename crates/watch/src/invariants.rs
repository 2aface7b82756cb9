//! Checks the table's counters and its two indexes against each other.

use crate::modes::Modes;
use crate::{DataWatches, WatchTable};
use alloc::vec::Vec;
use zk_types::{Violated, invariants};

impl<W: Copy + Ord> WatchTable<W> {
    /// For the simulator. Takes linear time.
    #[doc(hidden)]
    pub fn check_invariants(&self, is_open: impl Fn(W) -> bool, violated: &mut Violated) {
        let (mut watches, mut recursive, mut closed_bytes, mut pairs) = (0, 0, 0, 0);
        let mut data = DataWatches::default();
        for (&watcher, watched) in &self.by_watcher {
            let (mut bytes, mut data_paths) = (0, 0);
            for &id in &watched.ids {
                let modes = self.paths.watchers(id).modes_of(watcher);
                watches += modes.tables();
                data_paths += usize::from(modes.in_data_table());
                recursive += usize::from(modes.intersects(Modes::RECURSIVE));
                bytes += Self::first_watch_bytes(self.paths.path(id));
            }
            let is_closed = self.closed.contains(&watcher);
            closed_bytes += if is_closed { bytes } else { 0 };
            pairs += watched.ids.len();
            data.watchers += usize::from(data_paths > 0);
            data.pairs += data_paths;
            invariants! { violated;
                "a watcher's memory equals a recount" => bytes > 0 && watched.bytes == bytes,
                "exactly the open connections get events" => is_open(watcher) != is_closed,
            }
        }
        let (mut paths, mut path_bytes, mut pairs_by_path) = (0, 0, 0);
        for id in self.paths.ids() {
            let mut watchers = Vec::new();
            self.paths.watchers(id).collect(Modes::ALL, &mut watchers);
            watchers.sort_unstable();
            watchers.dedup();
            pairs_by_path += watchers.len();
            paths += 1;
            data.paths += usize::from(self.paths.watchers(id).has_any(Modes::DATA_TABLE));
            path_bytes += self.paths.path(id).len();
        }
        invariants! { violated;
            "both indexes have the same watches" => pairs == pairs_by_path,
            "watch counts equal a recount" =>
                (self.watches, self.recursive, self.data) == (watches, recursive, data),
            "the memory of closed watchers equals a recount" => self.closed_bytes == closed_bytes,
            "only watched paths are kept" =>
                (self.paths.len(), self.paths.bytes()) == (paths, path_bytes),
        }
    }
}
