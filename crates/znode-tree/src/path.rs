//! Path helpers.

use alloc::borrow::Cow;
use alloc::string::String;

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

/// Where `path` ends up when the subtree `from`, which contains it, moves to `to`.
pub(crate) fn moved<'p>(path: &'p str, from: &str, to: &str) -> Cow<'p, str> {
    if from == to {
        return Cow::Borrowed(path);
    }
    let rest = &path.trim_end_matches('/')[from.trim_end_matches('/').len()..];
    let path = [to.trim_end_matches('/'), rest].concat();
    Cow::Owned(String::from(or_root(&path)))
}
