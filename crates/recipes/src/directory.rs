//! Creates a znode and its missing ancestors, like `mkdir -p`.

use crate::machine::{NO_NODE, NODE_EXISTS, is_transient};
use alloc::string::String;
use alloc::vec::Vec;
use client_core::{ClientError, ClientRequest, Create, CreateMode, CreateReply, Response};
use core::iter::successors;
use zk_types::Acl;

/// The path of `name` in `directory`, which may be the root.
pub fn child(directory: &str, name: &str) -> String {
    let separator = if directory == "/" { "" } else { "/" };
    [directory, separator, name].concat()
}

/// The last component of a path.
pub(crate) fn name_of(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or_default()
}

/// The path, and then the paths above it.
pub(crate) fn lineage(path: &str) -> impl Iterator<Item = &str> {
    successors(Some(path), |&path| {
        let end = path.rfind('/').filter(|_| path != "/")?;
        Some(&path[..end.max(1)])
    })
}

/// A directory creation in progress. It starts at the full path and walks up only as far as needed,
/// because the client may lack permission to create nodes near the root.
#[derive(Clone, Debug)]
pub(crate) struct EnsurePath {
    path: String,
    /// The data and the mode of the directory itself.
    data: Vec<u8>,
    pub(crate) mode: CreateMode,
    /// `path[..end]` is the node to create next.
    end: usize,
}

/// The next step after a reply.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Progress {
    Send(ClientRequest),
    Done,
    Failed(ClientError),
}

impl EnsurePath {
    pub(crate) fn new(path: &str) -> EnsurePath {
        EnsurePath::with_data(path, Vec::new())
    }

    pub(crate) fn with_data(path: &str, data: Vec<u8>) -> EnsurePath {
        EnsurePath {
            path: path.into(),
            data,
            mode: CreateMode::Persistent,
            end: path.len(),
        }
    }

    pub(crate) fn request(&self, acl: &[Acl]) -> ClientRequest {
        let is_parent = self.end < self.path.len();
        let (data, mode): (&[u8], _) = if is_parent {
            (&[], CreateMode::Persistent)
        } else {
            (&self.data, self.mode)
        };
        ClientRequest::Create(Create {
            path: self.path[..self.end].into(),
            data: Some(data.into()),
            acl: acl.into(),
            mode,
            reply: CreateReply::Path,
        })
    }

    pub(crate) fn on_reply(
        &mut self,
        result: &Result<Response, ClientError>,
        acl: &[Acl],
    ) -> Progress {
        match result {
            Ok(_) | Err(NODE_EXISTS) if self.end == self.path.len() => return Progress::Done,
            Ok(_) | Err(NODE_EXISTS) => {
                // The root's path already includes the slash before the next name.
                let is_root = self.end == ROOT_END;
                let name = if is_root { ROOT_END } else { self.end + 1 };
                let rest = &self.path[name..];
                self.end = name + rest.find('/').unwrap_or(rest.len());
            }
            Err(NO_NODE) => match self.path[..self.end].rfind('/') {
                Some(parent) if parent > 0 => self.end = parent,
                // The chroot node itself is missing.
                Some(_) if self.end > ROOT_END => self.end = ROOT_END,
                Some(_) | None => return Progress::Failed(NO_NODE),
            },
            Err(error) if is_transient(*error) => {}
            Err(error) => return Progress::Failed(*error),
        }
        Progress::Send(self.request(acl))
    }
}

const ROOT_END: usize = "/".len();
