//! Listings, surveys and exports of a whole tree, against what plain reads return.

use crate::support::*;
use proptest::prelude::*;
use std::collections::BTreeMap;
use znode_tree::{Adoption, CreateOp, ErrorCode, Identity, Op, Perms, Tree, TreeConfig};

/// The kind of a write, its target among the existing znodes, and a number for its details.
type Step = (u8, usize, u8);

fn steps() -> impl Strategy<Value = Vec<Step>> {
    prop::collection::vec((0..10_u8, 0..60_usize, 0..60_u8), 0..30)
}

fn config() -> TreeConfig {
    TreeConfig::new([1, 2])
}

/// Also checks that a replay of the log gives the same tree.
fn grow(steps: &[Step]) -> Tree {
    let (mut server, mut adoption) = (Server::new(), Adoption::without_snapshot(config()));
    let (mut paths, identities) = (vec![String::new()], superuser());
    for &(kind, target, number) in steps {
        let path = paths[target % paths.len()].clone();
        let list = [acl(number.into(), "world", "anyone")];
        let op = match kind {
            0 => delete(&path, -1),
            1 | 2 => set(&path, &"x".repeat(number.into()), -1),
            3 | 4 => set_acl(&path, &list, -1),
            _ => {
                let child = format!("{path}/{}", number % 12);
                paths.push(child.clone());
                Op::Create(CreateOp {
                    data: (number > 9).then(|| vec![1; number.into()].into()),
                    ..create_op(&child, if kind == 5 { EPHEMERAL } else { PERSISTENT })
                })
            }
        };
        server.now += 1;
        let session = [ME, OTHER][usize::from(number % 2)];
        if server
            .prepare(&Sender::new(session, &identities), &op)
            .is_ok()
        {
            let (header, txn) = &server.queue[0];
            adoption.replay(header, txn).unwrap();
            server.apply();
            assert_eq!(adoption.digest(), server.tree.digest());
        }
    }
    let replayed = adoption.finish(server.tree.last_zxid(), |_| true).unwrap();
    assert_eq!(dump(&replayed), dump(&server.tree));
    server.tree
}

/// The nearest first.
fn ancestors(path: &str) -> impl Iterator<Item = &str> {
    let ends = path.rmatch_indices('/').map(|(end, _)| end.max(1));
    ends.map(|end| &path[..end])
}

fn list(tree: &Tree, path: &str, who: &[Identity], max: usize) -> Result<Vec<String>, ErrorCode> {
    let mut paths = Vec::new();
    let visited = tree.descendants(path, who, &mut |path| {
        paths.push(path);
        paths.len() < max
    })?;
    assert!((paths.len() + 1..2 * tree.node_count()).contains(&visited));
    Ok(paths)
}

fn list_by_reads(tree: &Tree, path: &str, who: &[Identity]) -> Result<Vec<String>, ErrorCode> {
    let mut paths = Vec::new();
    for name in tree.children(path, who)?.0 {
        let child = format!("{}/{name}", path.trim_end_matches('/'));
        if let Ok(below) = list_by_reads(tree, &child, who) {
            paths.extend(below.into_iter().chain([child]));
        }
    }
    paths.sort();
    Ok(paths)
}

/// Whether it is an estimate, and the znodes and bytes of each subtree.
fn survey(tree: &Tree, nodes_max: usize) -> (bool, BTreeMap<String, (u64, u64)>) {
    let mut survey = tree.begin_survey();
    let calls = (1..100_000).find(|_| tree.continue_survey(&mut survey, nodes_max));
    assert!(calls.unwrap() * nodes_max >= tree.node_count() - 1);
    assert!(survey.subtrees().is_sorted());
    let sizes = survey.subtrees().map(|it| (it.0.into(), (it.1, it.2)));
    (survey.is_estimate(), sizes.collect())
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(100))]

    #[test]
    fn descendants_are_what_the_client_may_read(steps in steps(), max in 1..9_usize) {
        let tree = grow(&steps);
        for path in dump(&tree).nodes.into_keys().chain(["/missing".into()]) {
            for who in [&[][..], &superuser()] {
                let mut listed = list(&tree, &path, who, usize::MAX);
                if let Ok(all) = &mut listed {
                    assert!(all.is_sorted_by_key(|it| ancestors(it).count()));
                    assert_eq!(list(&tree, &path, who, max).unwrap(), all[..max.min(all.len())]);
                    all.sort();
                }
                assert_eq!(listed, list_by_reads(&tree, &path, who));
            }
        }
    }

    #[test]
    fn ancestor_acls_go_from_the_nearest_existing_znode_to_the_root(steps in steps()) {
        let tree = grow(&steps);
        for existing in dump(&tree).nodes.into_keys().skip(1) {
            for path in ["", "x", "/x", "/x/y/z"].map(|end| format!("{existing}{end}")) {
                let expected = ancestors(&path).filter_map(|it| tree.acl_of(it));
                assert!(tree.ancestor_acls(&path).eq(expected), "{path}");
            }
        }
    }

    #[test]
    fn a_small_tree_is_surveyed_exactly(steps in steps(), nodes_max in 1..100_usize) {
        let (tree, mut sizes) = (grow(&steps), BTreeMap::<String, (u64, u64)>::new());
        let all = dump(&tree);
        for (path, (data, ..)) in &all.nodes {
            for root in ancestors(path).chain([&path[..]]) {
                let size = sizes.entry(root.into()).or_default();
                *size = (size.0 + 1, size.1 + data.as_ref().map_or(0, Vec::len) as u64);
            }
        }
        sizes.retain(|path, _| path != "/" && ancestors(path).count() <= 6);
        assert_eq!(survey(&tree, nodes_max), (false, sizes));
        for session in [ME, OTHER] {
            let owned = all.ephemerals.get(&session).map_or(0, Vec::len);
            assert_eq!(tree.ephemeral_count_of(session), owned);
        }
    }

    #[test]
    fn an_export_can_be_imported_without_the_ephemerals_of_ended_sessions(steps in steps()) {
        let (tree, mut adoption) = (grow(&steps), Adoption::new(config()));
        tree.each_stored(&mut |it| adoption.add(it.path, it.data, Some(it.acl), &it.stat).unwrap());
        let mut expected = dump(&tree);
        assert_eq!(dump(&adoption.clone().finish(tree.last_zxid(), |_| true).unwrap()), expected);
        for path in expected.ephemerals.remove(&OTHER).unwrap_or_default() {
            expected.nodes.remove(&path);
        }
        let found = dump(&adoption.finish(tree.last_zxid(), |it| it == ME).unwrap());
        assert!(found.nodes.keys().eq(expected.nodes.keys()));
        assert_eq!(found.ephemerals, expected.ephemerals);
    }
}

#[test]
fn an_import_gets_the_built_in_znodes_that_it_lacks() {
    let (new, mut adoption) = (Tree::new(config()), Adoption::new(config()));
    let open = [acl(Perms::ALL.0, "world", "anyone")];
    (adoption.add("/", None, Some(&open), &Default::default())).unwrap();
    let imported = adoption.finish(new.last_zxid(), |_| true).unwrap();
    let below_root = |tree| Vec::from_iter(dump(tree).nodes.into_iter().skip(1));
    assert_eq!(below_root(&imported), below_root(&new));
}

#[test]
fn deep_and_long_paths_count_only_towards_their_ancestors() {
    let mut server = Server::new();
    let (deepest, longest) = ("/d".repeat(6), format!("/d/{}", "l".repeat(253)));
    let omitted = [format!("{deepest}/d"), format!("{longest}l")];
    let listed = (1..=6)
        .map(|depth| "/d".repeat(depth))
        .chain([longest.clone()]);
    for path in listed.chain(omitted.clone()) {
        server.write(&create_with(&path, "12")).unwrap();
    }
    let (_, sizes) = survey(&server.tree, 1);
    assert_eq!(
        ["/d", &deepest, &longest].map(|it| sizes[it]),
        [(9, 18), (2, 4), (1, 2)]
    );
    assert!(!omitted.iter().any(|it| sizes.contains_key(it)));
}

#[test]
fn a_large_tree_is_estimated_even_if_it_was_created_in_a_cycle() {
    let mut server = Server::new();
    for path in ["/a", "/b", "/tiny"] {
        server.make(path);
    }
    (server.write(&create_with("/heavy", &"x".repeat(50_000)))).unwrap();
    for at in 0..6_000 {
        let (parent, bytes) = [("/a", 10), ("/b", 100)][at % 2];
        let op = create_with(&format!("{parent}/{at}"), &"x".repeat(bytes));
        server.write(&op).unwrap();
        let tree = &server.tree;
        assert_eq!(tree.begin_survey().is_estimate(), tree.node_count() > 4_096);
    }
    let (_, sizes) = survey(&server.tree, 1_000);
    assert_eq!(Vec::from_iter(sizes.keys()), ["/a", "/b", "/heavy"]);
    let is_near = |found: u64, exact: u64| found.abs_diff(exact) <= exact / 8;
    for (found, exact) in sizes
        .values()
        .zip([(3_001, 30_000), (3_001, 300_000), (1, 50_000)])
    {
        assert!(
            is_near(found.0, exact.0) && is_near(found.1, exact.1),
            "{sizes:?}"
        );
    }
}

#[test]
fn each_quota_is_reported_with_its_own_limits_and_usage() {
    let mut server = Server::new();
    for (path, data) in [("/b", "123"), ("/b/c", "45"), ("/a", "1234567")] {
        server.write(&create_with(path, data)).unwrap();
    }
    for (path, limits) in [("/b", "count=10,bytes=-1"), ("/a", "count=-1,bytes=20")] {
        for (name, data) in [
            ("", ""),
            ("/zookeeper_limits", limits),
            ("/zookeeper_stats", ""),
        ] {
            let path = format!("/zookeeper/quota{path}{name}");
            server.write(&create_with(&path, data)).unwrap();
        }
    }
    let reports = server.tree.quotas().map(|it| {
        let limits = [it.limits.count, it.limits.bytes].map(|it| Some(it?.value()));
        (it.path, it.count, it.bytes, limits)
    });
    let expected = [
        ("/a", 1, 7, [None, Some(20)]),
        ("/b", 2, 5, [Some(10), None]),
    ];
    assert_eq!(Vec::from_iter(reports), expected);
}
