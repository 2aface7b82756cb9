//! Path helpers.

use alloc::borrow::Cow;
use alloc::string::String;
use alloc::vec::Vec;

/// The path of the parent, `""` for the root, and the name; `None` for the root itself.
pub(crate) fn split(path: &str) -> Option<(&str, &str)> {
    match path.rsplit_once('/') {
        None | Some(("", "")) => None,
        Some(parts) => Some(parts),
    }
}

/// Maps the empty parent path from [`split`] to `/`.
pub(crate) fn or_root(path: &str) -> &str {
    if path.is_empty() { "/" } else { path }
}

/// Whether `path` is `root` or one of its descendants.
pub fn is_within(path: &str, root: &str) -> bool {
    let rest = path.strip_prefix(root);
    rest.is_some_and(|rest| root == "/" || rest.is_empty() || rest.starts_with('/'))
}

/// The longest path of a sorted set that [contains](is_within) `path`. `floor` returns the set's
/// last path that is not greater than its argument. Unlike a lookup of every ancestor, this is not
/// quadratic in the depth of `path`.
pub fn nearest_container<'s>(
    mut path: &str,
    mut floor: impl FnMut(&str) -> Option<&'s str>,
) -> Option<&'s str> {
    loop {
        let found = floor(path).filter(|found| !found.is_empty())?;
        if is_within(path, found) {
            return Some(found);
        }
        // A container in the set sorts before `found`, so it is a prefix of both paths.
        let pairs = path.bytes().zip(found.bytes());
        let common = pairs.take_while(|(ours, theirs)| ours == theirs).count();
        let mut before = path.bytes().take(common + 1);
        path = or_root(&path[..before.rposition(|byte| byte == b'/')?]);
    }
}

/// The deepest proper ancestor of `path` for which `exists` holds; `/` counts as its own ancestor.
/// It bisects, because each lookup costs as much as the ancestor is long.
pub(crate) fn deepest_ancestor(path: &str, mut exists: impl FnMut(&str) -> bool) -> Option<&str> {
    let ends: Vec<usize> = path.match_indices('/').map(|(end, _)| end).collect();
    let existing = ends.partition_point(|end| exists(or_root(&path[..*end])));
    Some(or_root(&path[..*ends[..existing].last()?]))
}

/// Where `path` ends up when the subtree `from`, which contains it, moves to `to`.
pub(crate) fn moved<'p>(path: &'p str, from: &str, to: &str) -> Cow<'p, str> {
    if from == to {
        return Cow::Borrowed(path);
    }
    let rest = &path.trim_end_matches('/')[from.trim_end_matches('/').len()..];
    let path = [to.trim_end_matches('/'), rest].concat();
    Cow::Owned(String::from(or_root(&path)))
}

#[cfg(test)]
mod tests {
    use super::*;

    const DEPTH: usize = 1_000_000;

    /// The container, and the number of lookups.
    fn search<'s>(path: &str, set: &[&'s str]) -> (Option<&'s str>, usize) {
        let mut lookups = 0;
        let found = nearest_container(path, |path| {
            lookups += 1;
            set.iter().copied().filter(|it| *it <= path).max()
        });
        (found, lookups)
    }

    #[test]
    fn the_nearest_container_is_the_longest_in_every_set() {
        let paths = [
            "/", "/a", "/a!", "/a/a", "/a/b", "/a/b/è", "/a/b/é", "/ab", "/b",
        ];
        for members in 0..1 << paths.len() {
            let chosen = (0..paths.len()).filter(|at| members >> at & 1 == 1);
            let set: Vec<&str> = chosen.map(|at| paths[at]).collect();
            for path in paths {
                let containers = set.iter().copied().filter(|it| is_within(path, it));
                assert_eq!(search(path, &set).0, containers.max(), "{path} in {set:?}");
            }
        }
    }

    #[test]
    fn the_container_of_a_deep_path_takes_few_lookups() {
        let stem = "/a".repeat(DEPTH);
        let (sibling, path) = ([&stem, "/b"].concat(), [&stem, "/c"].concat());
        assert_eq!(search(&path, &["/a", &sibling]), (Some("/a"), 2));
    }

    #[test]
    fn the_deepest_ancestor_of_a_deep_path_takes_few_lookups() {
        let path = "/a".repeat(DEPTH);
        for existing in [1, 2, DEPTH, path.len() - 2] {
            let mut bytes = 0;
            let found = deepest_ancestor(&path, |ancestor| {
                bytes += ancestor.len();
                ancestor.len() <= existing
            });
            assert_eq!(found, Some(&path[..existing]));
            assert!(bytes < 25 * path.len(), "{bytes}");
        }
    }
}
