//! Which watchers receive which events.

#[path = "support/model.rs"]
mod model;
#[path = "support/steps.rs"]
mod steps;

use proptest::prelude::*;
use watch::{EventKind, RemoveKind, Table, WatchTable};

use EventKind::{ChildrenChanged, Created, DataChanged, Deleted};

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn the_table_agrees_with_two_plain_maps(steps in steps::steps()) {
        prop_assert_eq!(model::run(&steps), Ok(()));
    }
}

type Event = (u8, EventKind, String);

/// The effects of a creation, a change and a deletion, in the order a server triggers them.
fn create(watches: &mut WatchTable<u8>, parent: &str, path: &str) -> Vec<Event> {
    collect(|out| {
        watches.created(path, out);
        watches.children_changed(parent, out);
    })
}

fn set_data(watches: &mut WatchTable<u8>, path: &str) -> Vec<Event> {
    collect(|out| watches.data_changed(path, out))
}

fn delete(watches: &mut WatchTable<u8>, parent: &str, path: &str) -> Vec<Event> {
    collect(|out| {
        watches.deleted(path, out);
        watches.children_changed(parent, out);
    })
}

fn collect(trigger: impl FnOnce(&mut dyn FnMut(u8, EventKind, &str))) -> Vec<Event> {
    let mut events = Vec::new();
    trigger(&mut |watcher, kind, path| events.push((watcher, kind, path.to_owned())));
    events
}

fn event(watcher: u8, kind: EventKind, path: &str) -> Event {
    (watcher, kind, path.to_owned())
}

fn empty() -> WatchTable<u8> {
    WatchTable::new([0, 1])
}

#[test]
fn a_standard_watch_fires_once() {
    let mut watches = empty();
    watches.add_standard(Table::Data, "/a", 1);
    watches.add_standard(Table::Data, "/a", 1);
    assert_eq!(create(&mut watches, "/", "/a"), [event(1, Created, "/a")]);
    assert_eq!(set_data(&mut watches, "/a"), []);
    assert_eq!(
        (watches.watches(), watches.paths(), watches.watchers()),
        (0, 0, 0)
    );
}

#[test]
fn a_persistent_watch_fires_for_the_node_and_its_child_list() {
    let mut watches = empty();
    watches.add_persistent("/p", 1);
    assert_eq!(
        create(&mut watches, "/p", "/p/a"),
        [event(1, ChildrenChanged, "/p")]
    );
    assert_eq!(set_data(&mut watches, "/p"), [event(1, DataChanged, "/p")]);
    assert_eq!(set_data(&mut watches, "/p/a"), []);
    assert_eq!(delete(&mut watches, "/", "/p"), [event(1, Deleted, "/p")]);
    assert_eq!(create(&mut watches, "/", "/p"), [event(1, Created, "/p")]);
    assert_eq!(watches.watches(), 2);
}

#[test]
fn a_recursive_watch_fires_for_descendants_but_not_child_lists() {
    let mut watches = empty();
    watches.add_recursive("/p", 1);
    assert_eq!(
        create(&mut watches, "/p", "/p/a"),
        [event(1, Created, "/p/a")]
    );
    assert_eq!(
        set_data(&mut watches, "/p/a/b/c"),
        [event(1, DataChanged, "/p/a/b/c")]
    );
    assert_eq!(
        delete(&mut watches, "/p", "/p/a"),
        [event(1, Deleted, "/p/a")]
    );
    assert_eq!(set_data(&mut watches, "/pq"), []);
    assert_eq!(set_data(&mut watches, "/"), []);
}

#[test]
fn a_recursive_watch_on_the_root_fires_for_every_node() {
    let mut watches = empty();
    watches.add_recursive("/", 1);
    for path in ["/", "/a", "/a/b", "/é/ü"] {
        assert_eq!(set_data(&mut watches, path), [event(1, DataChanged, path)]);
    }
}

#[test]
fn a_watcher_with_several_matching_watches_gets_one_event() {
    let mut watches = empty();
    watches.add_recursive("/", 1);
    watches.add_recursive("/p", 1);
    watches.add_recursive("/p/a", 1);
    watches.add_persistent("/p/a", 1);
    watches.add_standard(Table::Data, "/p/a", 1);
    assert_eq!(
        set_data(&mut watches, "/p/a"),
        [event(1, DataChanged, "/p/a")]
    );
}

#[test]
fn the_child_event_precedes_the_child_list_event() {
    let mut watches = empty();
    watches.add_persistent("/p", 1);
    watches.add_recursive("/p", 1);
    assert_eq!(
        create(&mut watches, "/p", "/p/a"),
        [event(1, Created, "/p/a"), event(1, ChildrenChanged, "/p")]
    );
}

#[test]
fn a_deletion_notifies_each_watcher_once_and_clears_both_tables() {
    let mut watches = empty();
    watches.add_standard(Table::Data, "/a", 1);
    watches.add_standard(Table::Child, "/a", 1);
    watches.add_standard(Table::Child, "/a", 0);
    watches.add_standard(Table::Child, "/", 1);
    assert_eq!(
        delete(&mut watches, "/", "/a"),
        [
            event(1, Deleted, "/a"),
            event(0, Deleted, "/a"),
            event(1, ChildrenChanged, "/")
        ]
    );
    assert_eq!(watches.watches(), 0);
}

#[test]
fn a_recursive_and_a_child_watch_yield_one_deletion_event() {
    let mut watches = empty();
    watches.add_recursive("/", 1);
    watches.add_standard(Table::Child, "/a", 1);
    assert_eq!(delete(&mut watches, "/", "/a"), [event(1, Deleted, "/a")]);
    assert_eq!(watches.watches(), 1);
}

#[test]
fn a_removal_matches_only_its_kind_and_path() {
    let mut watches = empty();
    watches.add_standard(Table::Data, "/a", 1);
    watches.add_recursive("/a", 1);
    assert!(!watches.remove(1, "/a", RemoveKind::Children));
    assert!(!watches.remove(1, "/a", RemoveKind::Persistent));
    assert!(!watches.remove(1, "/a/b", RemoveKind::PersistentRecursive));
    assert!(!watches.remove(2, "/a", RemoveKind::Any));
    assert!(watches.contains(1, "/a", RemoveKind::PersistentRecursive));
    assert!(watches.remove(1, "/a", RemoveKind::PersistentRecursive));
    assert!(watches.remove(1, "/a", RemoveKind::Data));
    assert!(!watches.remove(1, "/a", RemoveKind::Any));
}

#[test]
fn dropping_a_watcher_removes_only_its_watches() {
    let mut watches = empty();
    for path in ["/a", "/b", "/c"] {
        watches.add_standard(Table::Data, path, 1);
        watches.add_persistent(path, 2);
    }
    watches.drop_watcher(1);
    watches.drop_watcher(3);
    assert_eq!(
        (watches.watches(), watches.paths(), watches.watchers()),
        (6, 3, 1)
    );
    assert_eq!(set_data(&mut watches, "/b"), [event(2, DataChanged, "/b")]);
}

#[test]
fn a_closed_watcher_gets_no_events_during_incremental_removal() {
    let mut watches = empty();
    let paths: Vec<String> = (0..10_000).map(|number| format!("/{number:05}")).collect();
    for path in &paths {
        watches.add_standard(Table::Data, path, 1);
    }
    watches.add_standard(Table::Child, "/a", 1);
    watches.add_recursive("/", 1);
    watches.add_standard(Table::Data, "/09999", 2);
    watches.close_watcher(3);
    assert!(!watches.has_closed(), "it has no watches");

    watches.close_watcher(1);
    assert_eq!(create(&mut watches, "/a", "/a/b"), []);
    assert_eq!(
        set_data(&mut watches, "/09999"),
        [event(2, DataChanged, "/09999")]
    );
    assert_eq!(watches.paths(), 10_000);
    watches.remove_closed(1_000);
    assert_eq!(watches.paths(), 9_000);
    for path in &paths[..1_000] {
        watches.add_standard(Table::Data, path, 2);
        assert_eq!(
            watches.paths(),
            9_000,
            "a new watch takes the place of a closed one"
        );
    }
    watches.remove_closed(usize::MAX);
    assert!(!watches.has_closed());
    let left = paths[..1_000].iter().map(String::as_str).collect();
    assert_eq!(watches.by_watcher().collect::<Vec<_>>(), [(2, left)]);
}

#[test]
fn many_watchers_of_one_path_are_notified_in_order_and_removed() {
    let mut watches = WatchTable::new([0, 1]);
    for watcher in (0..10_000u32).rev() {
        watches.add_standard(Table::Child, "/group", watcher);
    }
    let mut notified = Vec::new();
    watches.children_changed("/group", &mut |watcher, _, _| notified.push(watcher));
    assert_eq!(notified, (0..10_000).collect::<Vec<_>>());
    assert_eq!(
        (watches.watches(), watches.paths(), watches.watchers()),
        (0, 0, 0)
    );
}

#[test]
fn codes_match_the_wire_protocol() {
    let kinds = [Created, Deleted, DataChanged, ChildrenChanged];
    assert_eq!(kinds.map(EventKind::code), [1, 2, 3, 4]);
    let removals: Vec<_> = (0..=6).map(RemoveKind::from_code).collect();
    assert_eq!(
        removals,
        [
            None,
            Some(RemoveKind::Children),
            Some(RemoveKind::Data),
            Some(RemoveKind::Any),
            Some(RemoveKind::Persistent),
            Some(RemoveKind::PersistentRecursive),
            None,
        ]
    );
}
