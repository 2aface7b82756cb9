//! Lists and searches znodes.
//!
//! The tree keeps children in creation order, so a sorted page needs a pass over all of them. To
//! avoid delaying clients, the server thread only copies names, in small batches. The admin port's
//! thread filters and sorts them.

use super::failure::{Failure, Outcome, number, read_body, required};
use super::sorted_page::{PAGE_NAMES, SEPARATOR, SortedPage};
use super::viewer::Viewer;
use super::znodes::summary;
use crate::admin::Admin;
use crate::admin::json::{Json, field};
use crate::http::{Body, Request};
use replica::Replica;
use zk_types::Zxid;
use znode_tree::{Before, Tree, Walk};

/// The number of znodes in a batch. Copying them takes well under a millisecond.
const BATCH_ZNODES: usize = 8192;
/// A search fails if the paths in one batch exceed this size.
const BATCH_BYTES_MAX: usize = 32 << 20;
const NEWEST_PAGE_NAMES: usize = 200;
/// The longest request for [`rows`], which anybody may send.
const ROWS_BYTES_MAX: usize = 256 << 10;

/// The zxid and name of the last child in a batch, after which the next batch starts.
type Cursor = (Zxid, String);

/// Returns the sorted page after the name `after`. It lists the children of `path` or, with
/// `filter`, the matching descendants.
pub(super) async fn sorted(admin: &Admin, request: &Request) -> Outcome {
    let viewer = Viewer::of(admin, request).await?;
    let path = required(request, "path")?;
    let filter = request.parameter("filter").unwrap_or_default();
    let parent = with_trailing_slash(path);
    let mut page = SortedPage::new(&parent, filter, request.parameter("after"));
    // It is read first, so that it also reveals a child that the scan has missed.
    let read = |replica: &Replica, path: &str| Ok(pzxid_of(replica.tree(), path));
    let pzxid = viewer.read(admin, path, read).await?;
    if filter.is_empty() {
        scan_children(admin, viewer, path, &mut page).await?;
    } else {
        scan_descendants(admin, viewer, path, &mut page).await?;
    }
    let names = page.names;
    let read =
        move |replica: &Replica, path: &str| Ok(describe(replica.tree(), viewer, path, &names));
    Ok(vec![
        field("total", page.total),
        field("skipped", page.skipped),
        field("scanned_bytes", page.scanned_bytes),
        field("pzxid", pzxid),
        field("znodes", viewer.read(admin, path, read).await?),
    ])
}

/// Describes the children that the body names, without a scan. This keeps a page of a large
/// directory up to date.
pub(super) async fn rows(admin: &Admin, request: &Request, body: &mut Body) -> Outcome {
    let viewer = Viewer::of(admin, request).await?;
    let text = read_body(body, ROWS_BYTES_MAX).await?;
    let text = String::from_utf8_lossy(&text);
    let names = text.split(SEPARATOR).filter(|name| !name.is_empty());
    let names: Vec<String> = names.take(PAGE_NAMES + 1).map(str::to_owned).collect();
    // A deeper znode may be below one that the viewer may not list.
    if names.len() > PAGE_NAMES || names.iter().any(|name| name.contains('/')) {
        let why = format!("the body must name at most {PAGE_NAMES} children");
        return Err(Failure::new(400, why));
    }
    let read = move |replica: &Replica, path: &str| {
        Ok(vec![
            field("pzxid", pzxid_of(replica.tree(), path)),
            field("znodes", describe(replica.tree(), viewer, path, &names)),
        ])
    };
    viewer.read(admin, required(request, "path")?, read).await
}

/// Returns a page of children, newest first, starting after the child that `zxid` and `name`
/// identify. The console now uses [`sorted`]; this route remains for scripts.
pub(super) async fn newest_first(admin: &Admin, request: &Request) -> Outcome {
    let viewer = Viewer::of(admin, request).await?;
    let name = request.parameter("name").map(str::to_owned);
    let after = number(request, "zxid")?.map(Zxid).zip(name);
    let read = move |replica: &Replica, path: &str| {
        let tree = replica.tree();
        let (names, next) = children(tree, viewer, path, after.as_ref(), NEWEST_PAGE_NAMES)?;
        let names: Vec<String> = names.into_iter().map(str::to_owned).collect();
        let next =
            next.map(|(zxid, name)| vec![field("zxid", zxid.0.to_string()), field("name", name)]);
        Ok(vec![
            field("total", tree.stat(path).map(|stat| stat.num_children)),
            field("children", describe(tree, viewer, path, &names)),
            field("next", next),
        ])
    };
    viewer.read(admin, required(request, "path")?, read).await
}

async fn scan_children(
    admin: &Admin,
    viewer: Viewer,
    path: &str,
    page: &mut SortedPage,
) -> Outcome<()> {
    let mut after = None;
    loop {
        let read = move |replica: &Replica, path: &str| {
            let (names, next) =
                children(replica.tree(), viewer, path, after.as_ref(), BATCH_ZNODES)?;
            Ok((names.join(SEPARATOR), next))
        };
        let (names, next) = viewer.read(admin, path, read).await?;
        page.add_batch(&names);
        if next.is_none() {
            return Ok(());
        }
        after = next;
    }
}

async fn scan_descendants(
    admin: &Admin,
    viewer: Viewer,
    path: &str,
    page: &mut SortedPage,
) -> Outcome<()> {
    // The traversal stores every path that it has yet to visit, so it counts as a large response.
    let _permit = admin.large_responses.acquire().await;
    let begin = move |replica: &Replica, path: &str| {
        let walk = replica.tree().begin_walk(path, &viewer.identities());
        // The tree shows a protected znode whose parent is readable, so a search must find it.
        walk.map(Walk::naming_unreadable)
            .map_err(Failure::unreadable)
    };
    let mut walk = viewer.read(admin, path, begin).await?;
    while !walk.is_over() {
        let read = move |replica: &Replica, path: &str| {
            let paths = descendants(replica, viewer, path, &mut walk)?;
            Ok((paths, walk))
        };
        let (paths, rest) = viewer.read(admin, path, read).await?;
        page.add_batch(&paths);
        walk = rest;
    }
    Ok(())
}

/// Returns up to `count` child names, and a cursor if there are more.
fn children<'t>(
    tree: &'t Tree,
    viewer: Viewer,
    path: &str,
    after: Option<&Cursor>,
    count: usize,
) -> Outcome<(Vec<&'t str>, Option<Cursor>)> {
    let before = after.map(|(zxid, name)| Before { zxid: *zxid, name });
    let page = tree.children_page(path, &viewer.identities(), before, count);
    let page = page.map_err(Failure::unreadable)?;
    let last = page.names.last().map(|&name| name.to_owned());
    Ok((page.names, page.next.zip(last)))
}

/// Advances a traversal by one batch. Returns the paths relative to `root`, joined by
/// [`SEPARATOR`].
fn descendants(replica: &Replica, viewer: Viewer, root: &str, walk: &mut Walk) -> Outcome<String> {
    let (tree, prefix) = (replica.tree(), with_trailing_slash(root).len());
    // With `skipACL`, the walk also enters subtrees that the viewer may not list.
    let skips_acls = replica.config().skip_acl;
    let is_hidden = |path: &str| {
        let below_root = path[prefix..].matches('/').count();
        let mut acls = tree.ancestor_acls(path).take(below_root);
        acls.any(|acl| !viewer.may_read(acl))
    };
    let mut paths = String::new();
    tree.go_on_walking(walk, &viewer.identities(), BATCH_ZNODES, &mut |path| {
        if !(skips_acls && is_hidden(path)) {
            paths.push_str(&path[prefix..]);
            paths.push_str(SEPARATOR);
        }
        paths.len() <= BATCH_BYTES_MAX
    });
    if paths.len() > BATCH_BYTES_MAX {
        return Err(Failure::new(
            400,
            "the paths below this znode are too long to search",
        ));
    }
    Ok(paths)
}

/// The znodes below `parent` that still exist. Those that the viewer may not read have only a name.
fn describe(tree: &Tree, viewer: Viewer, parent: &str, names: &[String]) -> Json {
    let prefix = with_trailing_slash(parent);
    let describe = |name: &String| {
        let path = format!("{prefix}{name}");
        let stat = tree.stat(&path)?;
        let mut fields = vec![field("name", name.as_str())];
        if viewer.check(tree, &path).is_ok() {
            fields.extend(summary(tree, &path, &stat));
        }
        Some(fields)
    };
    names.iter().filter_map(describe).collect()
}

fn pzxid_of(tree: &Tree, path: &str) -> Option<String> {
    tree.stat(path).map(|stat| stat.pzxid.to_string())
}

fn with_trailing_slash(path: &str) -> String {
    format!("{}/", path.trim_end_matches('/'))
}
