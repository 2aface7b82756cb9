//! `ls -R` and `setAcl -R`, which go on past the znodes that are closed to the caller.

use crate::acl;
use crate::zkcli::answer::Answer;
use crate::zkcli::arguments::version;
use crate::zkcli::commands::Call;
use crate::zkcli::failure::Failure;
use crate::zkcli::reply::Reply;
use crate::zkcli::watches::keep_watch;
use futures::future::join_all;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use vivarium_client::{Children, Client, Error, ErrorCode};

/// Lists a znode's children, and watches them with `-w`.
pub(crate) async fn children(client: &Client, call: &Call, path: &str) -> Result<Children, Error> {
    if !call.has("w") {
        return client.get_many_children(path).await;
    }
    let (children, watch) = client.get_children_and_watch(path).await?;
    keep_watch(watch);
    Ok(children)
}

pub(crate) async fn list(client: &Client, call: &Call) -> Result<Reply, Failure> {
    let path = call.argument(0);
    if call.has("w") {
        // As in zkCli, the root's data is watched too.
        keep_watch(client.get_data_and_watch(path).await?.1);
    }
    let tree = Subtree::of(client, call, path).await?;
    let json = json!({ "path": path, "paths": tree.paths });
    let answer = (!tree.is_closed()).then(|| Answer::of(tree.paths.join("\n"), json));
    let code = ErrorCode::NoAuth;
    let closed = tree.closed.into_iter();
    Ok(Reply {
        answer,
        bytes: None,
        failures: closed.map(|path| Failure::Part { path, code }).collect(),
    })
}

/// Lists before it writes, because the new ACL may close a znode. A znode that was closed is listed
/// again afterwards, because the new ACL may open it.
///
/// The writes can be pipelined, because each depends only on the ACL of its own znode.
pub(crate) async fn set_acl(client: &Client, call: &Call) -> Result<Reply, Failure> {
    let (list, version) = (acl::parse(call.argument(1))?, version(call)?);
    let (mut answer, mut refused) = (Answer::done(), BTreeMap::new());
    let mut tree = Subtree::of(client, call, call.argument(0)).await?;
    while !tree.paths.is_empty() {
        for batch in tree.paths.chunks(REQUESTS_AT_ONCE) {
            let writes = batch
                .iter()
                .map(|path| client.set_acl(path, &list, version));
            for (path, written) in batch.iter().zip(join_all(writes).await) {
                match written {
                    Ok(stat) => answer = answer.with_stat_if(call.has("s"), &stat),
                    Err(error) => match error.code() {
                        // Another client deleted the node meanwhile.
                        Some(ErrorCode::NoNode) => {}
                        Some(code @ (ErrorCode::NoAuth | ErrorCode::BadVersion)) => {
                            refused.insert(path.clone(), code);
                        }
                        Some(_) | None => return Err(error.into()),
                    },
                }
            }
        }
        let written = BTreeSet::from_iter(tree.closed.iter().cloned());
        tree = Subtree::walk(client, call, tree.closed, None).await?;
        tree.paths.retain(|path| !written.contains(path));
        for path in tree.closed.extract_if(.., |path| written.contains(path)) {
            refused.entry(path).or_insert(ErrorCode::NoAuth);
        }
    }
    let failure = |(path, code)| Failure::Part { path, code };
    Ok(Reply {
        answer: refused.is_empty().then_some(answer),
        bytes: None,
        failures: refused.into_iter().map(failure).collect(),
    })
}

struct Subtree {
    /// The roots and their descendants: parents before children, siblings by name.
    paths: Vec<String>,
    /// The paths whose children the caller may not list, in the same order.
    closed: Vec<String>,
}

impl Subtree {
    async fn of(client: &Client, call: &Call, root: &str) -> Result<Subtree, Error> {
        Subtree::walk(client, call, vec![root.to_owned()], Some(root)).await
    }

    /// Any znode but the `required` one may be deleted meanwhile.
    async fn walk(
        client: &Client,
        call: &Call,
        roots: Vec<String>,
        required: Option<&str>,
    ) -> Result<Subtree, Error> {
        let (mut paths, mut closed) = (roots, Vec::new());
        let mut listed = 0;
        while listed < paths.len() {
            let end = paths.len().min(listed + REQUESTS_AT_ONCE);
            let batch = paths[listed..end].iter();
            let lists = join_all(batch.map(|path| children(client, call, path))).await;
            for (index, list) in (listed..end).zip(lists) {
                match list {
                    Ok(found) => {
                        let parent = paths[index].trim_end_matches('/').to_owned();
                        paths.extend(found.names.iter().map(|name| format!("{parent}/{name}")));
                    }
                    Err(error) => match error.code() {
                        Some(ErrorCode::NoNode) if required != Some(&paths[index]) => {}
                        Some(ErrorCode::NoAuth) => closed.push(paths[index].clone()),
                        Some(_) | None => return Err(error),
                    },
                }
            }
            listed = end;
        }
        for list in [&mut paths, &mut closed] {
            list.sort_by(|a, b| a.split('/').cmp(b.split('/')));
        }
        Ok(Subtree { paths, closed })
    }

    /// Whether the root itself cannot be listed.
    fn is_closed(&self) -> bool {
        self.closed.first() == self.paths.first()
    }
}

const REQUESTS_AT_ONCE: usize = 128;
