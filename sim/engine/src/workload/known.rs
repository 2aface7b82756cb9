//! What a client has learned about the tree from replies. The workload uses it to draw requests
//! that can succeed.

use client_core::{ClientRequest, PageEnd, Response};
use sim_model::evidence::FEATURES;
use std::collections::BTreeMap;

/// How many child names are kept per znode.
const CHILDREN_MAX: usize = 32;

/// How many of the client's own sequential znodes are kept.
const CREATED_MAX: usize = 16;

#[derive(Clone, Debug, Default)]
pub(crate) struct Known {
    versions: BTreeMap<String, i32>,
    children: BTreeMap<String, Vec<String>>,
    /// The cursor of each unfinished paged listing of children.
    pages: BTreeMap<String, PageEnd>,
    /// Whether the connected server has announced the `children-pages` extension.
    supports_paging: bool,
    /// The sequential znodes that the client created, oldest first.
    created: Vec<String>,
}

impl Known {
    /// The version that a node was seen at last.
    pub(super) fn version(&self, path: &str) -> Option<i32> {
        self.versions.get(path).copied()
    }

    /// The first child of a node by name, when its children were seen last.
    pub(super) fn first_child(&self, path: &str) -> Option<&str> {
        self.children.get(path)?.first().map(String::as_str)
    }

    pub(super) fn page_end(&self, path: &str) -> Option<PageEnd> {
        self.pages.get(path).cloned()
    }

    pub(super) fn supports_paging(&self) -> bool {
        self.supports_paging
    }

    /// The next server has to announce its features again.
    pub(crate) fn disconnected(&mut self) {
        self.supports_paging = false;
    }

    /// One of the client's own sequential znodes below `path`.
    pub(super) fn own_sequential_below(&self, path: &str) -> Option<&str> {
        let is_below = |created: &&String| created.starts_with(path);
        self.created.iter().find(is_below).map(String::as_str)
    }

    pub(crate) fn learn(&mut self, request: &ClientRequest, response: &Response) {
        match (request, response) {
            (ClientRequest::GetData { path, .. }, Response::Data { data, .. })
                if path == FEATURES =>
            {
                self.supports_paging = data.as_deref() == Some(b"children-pages\n");
            }
            (ClientRequest::Exists { path, .. }, Response::Exists(Some(stat)))
            | (ClientRequest::GetData { path, .. }, Response::Data { stat, .. })
            | (
                ClientRequest::SetData { path, .. } | ClientRequest::SetAcl { path, .. },
                Response::Set(stat),
            ) => {
                self.versions.insert(path.clone(), stat.version);
            }
            (ClientRequest::GetChildren { path, .. }, Response::Children { names, stat }) => {
                let mut names = names.clone();
                names.sort();
                names.truncate(CHILDREN_MAX);
                self.children.insert(path.clone(), names);
                self.versions.insert(path.clone(), stat.version);
            }
            (ClientRequest::GetChildrenPage { path, .. }, Response::Page { end, .. }) => {
                match end {
                    Some(end) => self.pages.insert(path.clone(), end.clone()),
                    None => self.pages.remove(path),
                };
            }
            (ClientRequest::Create(create), Response::Created { path, .. })
                if create.mode.is_sequential() =>
            {
                if self.created.len() == CREATED_MAX {
                    self.created.remove(0);
                }
                self.created.push(path.clone());
            }
            (ClientRequest::Delete { path, .. }, _) => {
                self.created.retain(|created| created != path);
            }
            _ => {}
        }
    }
}
