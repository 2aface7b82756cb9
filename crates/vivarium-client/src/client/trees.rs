//! Recursive operations on subtrees.

use super::Client;
use crate::error::{Error, MultiError};
use client_core::{CreateMode, MultiOp};
use futures::future::join_all;
use zk_types::{Acl, ErrorCode};

impl Client {
    /// Creates a node and its missing ancestors, persistent and without data. Existing nodes do not
    /// change. The node that the client sees as the root, such as `/app` in `zk1:2181/app`, is
    /// created as well if its parent exists.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn ensure_path(&self, path: &str, acl: &[Acl]) -> Result<(), Error> {
        self.catch_up(path).await?;
        let (mut missing, mut above) = (Vec::new(), path);
        while self.is_missing(above).await? {
            missing.push(above);
            above = match above.rfind('/') {
                Some(0) if above != "/" => "/",
                Some(0) | None => break,
                Some(end) => &above[..end],
            };
        }
        for path in missing.into_iter().rev() {
            match self.create(path, b"", CreateMode::Persistent, acl).await {
                Err(error) if error.code() != Some(ErrorCode::NodeExists) => return Err(error),
                Ok(_) | Err(_) => {}
            }
        }
        Ok(())
    }

    /// `NoAuth` means that the node exists, but may not be read.
    async fn is_missing(&self, path: &str) -> Result<bool, Error> {
        match self.exists(path).await {
            Err(error) if error.code() == Some(ErrorCode::NoAuth) => Ok(false),
            found => Ok(found?.is_none()),
        }
    }

    /// The paths of a node and of its descendants: parents before children, siblings by name. Nodes
    /// that are deleted during the search may be missing.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn subtree(&self, path: &str) -> Result<Vec<String>, Error> {
        let mut found = vec![path.to_owned()];
        let mut listed = 0;
        while listed < found.len() {
            let end = found.len().min(listed + LISTS_AT_ONCE);
            let batch = &found[listed..end];
            let lists = join_all(batch.iter().map(|path| self.get_many_children(path))).await;
            for (index, list) in (listed..end).zip(lists) {
                match list {
                    Ok(children) => {
                        let parent = found[index].trim_end_matches('/').to_owned();
                        let names = children.names.iter();
                        found.extend(names.map(|name| format!("{parent}/{name}")));
                    }
                    Err(error) if error.code() == Some(ErrorCode::NoNode) && index > 0 => {}
                    Err(error) => return Err(error),
                }
            }
            listed = end;
        }
        found.sort_by(|a, b| a.split('/').cmp(b.split('/')));
        Ok(found)
    }

    /// Deletes a node and its descendants, at most 1,000 per transaction. Returns the number of
    /// nodes. If other clients add nodes meanwhile, it lists the rest again, up to 32 times.
    ///
    /// # Errors
    /// See [`MultiError`]. Some of the descendants may be deleted then.
    pub async fn delete_recursive(&self, path: &str) -> Result<usize, MultiError> {
        self.catch_up(path).await?;
        let (mut deleted, mut passes) = (0, 0);
        loop {
            let mut paths = match self.subtree(path).await {
                Err(error) if passes > 0 && error.code() == Some(ErrorCode::NoNode) => Vec::new(),
                listed => listed?,
            };
            paths.reverse();
            passes += 1;
            let result = self.delete_counting(&paths, DELETIONS_AT_ONCE, &mut deleted);
            match result.await {
                Err(error) if is_not_empty(&error) && passes <= RELISTS_MAX => {}
                result => return result.map(|()| deleted),
            }
        }
    }

    /// Deletes nodes in this order, at most `at_once` in a transaction. Nodes that another client
    /// deletes meanwhile count as deleted.
    ///
    /// # Errors
    /// See [`MultiError`]. The nodes of earlier transactions are deleted then.
    pub async fn delete_many(&self, paths: &[String], at_once: usize) -> Result<(), MultiError> {
        crate::runtime::checkpoint();
        self.delete_counting(paths, at_once, &mut 0).await
    }

    async fn delete_counting(
        &self,
        paths: &[String],
        at_once: usize,
        deleted: &mut usize,
    ) -> Result<(), MultiError> {
        let mut rest = paths;
        while !rest.is_empty() {
            let (batch, later) = rest.split_at(batch_length(rest, at_once));
            rest = later;
            let delete = |path: &String| MultiOp::Delete {
                path: path.clone(),
                version: None,
            };
            match self.multi(batch.iter().map(delete).collect()).await {
                Ok(_) => *deleted += batch.len(),
                Err(MultiError::Part {
                    code: ErrorCode::NoNode,
                    ..
                }) => {
                    for path in batch {
                        self.delete_if_exists(path).await?;
                        *deleted += 1;
                    }
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    async fn delete_if_exists(&self, path: &str) -> Result<(), Error> {
        match self.delete(path, None).await {
            Err(error) if error.code() != Some(ErrorCode::NoNode) => Err(error),
            Ok(()) | Err(_) => Ok(()),
        }
    }
}

fn is_not_empty(error: &MultiError) -> bool {
    match error {
        MultiError::Whole(error) => error.code() == Some(ErrorCode::NotEmpty),
        MultiError::Part { code, .. } => *code == ErrorCode::NotEmpty,
    }
}

/// How many of the leading paths fit into one request without exceeding the frame limit.
fn batch_length(paths: &[String], at_once: usize) -> usize {
    let mut bytes = 0;
    let fitting = paths.iter().take(at_once).take_while(|path| {
        bytes += path.len();
        bytes <= BATCH_PATH_BYTES
    });
    fitting.count().max(1)
}

const RELISTS_MAX: u32 = 32;
const LISTS_AT_ONCE: usize = 128;
const DELETIONS_AT_ONCE: usize = 1_000;
const BATCH_PATH_BYTES: usize = 256 * 1024;
