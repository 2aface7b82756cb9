//! The counts of `wchs` equal a recount, also while closed watchers await removal.

use proptest::prelude::*;
use watch::{DataWatches, RemoveKind, Table, WatchTable};

/// Enough for every form in which a path stores its watchers.
const WATCHERS: u32 = 14;

proptest! {
    #[test]
    fn the_counts_equal_a_recount(
        steps in prop::collection::vec((0..24_usize, 0..3_usize, 0..WATCHERS), 0..400),
    ) {
        let mut table = WatchTable::new([1, 2]);
        let mut open: Vec<u32> = (0..WATCHERS).collect();
        for (step, path, slot) in steps {
            let (path, watcher) = (["/", "/a", "/a/b"][path], &mut open[slot as usize]);
            let ignore = &mut |_, _, _: &str| {};
            match step {
                0 => table.data_changed(path, ignore),
                1 => table.children_changed(path, ignore),
                2 => table.deleted(path, ignore),
                3 => table.drop_watcher(*watcher),
                4 => {
                    table.close_watcher(*watcher);
                    *watcher += WATCHERS;
                }
                5 => table.remove_closed(1),
                6..11 => {
                    use RemoveKind::{Any, Children, Data, Persistent, PersistentRecursive};
                    let kind = [Any, Children, Data, Persistent, PersistentRecursive][step - 6];
                    table.remove(*watcher, path, kind);
                }
                11 => table.add_persistent(path, *watcher),
                12 => table.add_recursive(path, *watcher),
                13..18 => table.add_standard(Table::Child, path, *watcher),
                _ => table.add_standard(Table::Data, path, *watcher),
            }
            let recount = DataWatches {
                watchers: table.by_watcher().count(),
                paths: table.by_path().count(),
                pairs: table.by_path().map(|(_, watchers)| watchers.len()).sum(),
            };
            prop_assert_eq!(table.data_watches(), recount);
        }
    }
}
