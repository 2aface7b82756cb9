//! Requests that read.

use super::{Children, ChildrenPage, Client, Node, children, mismatch, node};
use crate::error::Error;
use client_core::{
    ClientError, ClientRequest, MultiReadOp, PageEnd, PartError, PartResponse, Response,
};
use zk_types::{Acl, ErrorCode, Identity, Stat};

/// The number of names per page.
const PAGE_NAMES: usize = 10_000;

/// The most children that are listed without pages: names may be long.
const UNPAGED_NAMES: i32 = 256;

impl Client {
    /// The Stat of a node, `None` for a missing node.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn exists(&self, path: &str) -> Result<Option<Stat>, Error> {
        let request = ClientRequest::Exists {
            path: path.to_owned(),
            watch: None,
        };
        let Response::Exists(stat) = self.call("exists", path, request).await? else {
            mismatch()
        };
        Ok(stat)
    }

    /// Reads a node.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn get_data(&self, path: &str) -> Result<Node, Error> {
        let request = ClientRequest::GetData {
            path: path.to_owned(),
            watch: None,
        };
        self.call("get_data", path, request).await.map(node)
    }

    /// Lists the children of a node.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn get_children(&self, path: &str) -> Result<Children, Error> {
        let request = ClientRequest::GetChildren {
            path: path.to_owned(),
            watch: None,
        };
        self.call("get_children", path, request).await.map(children)
    }

    /// Lists any number of children, with pagination if there are many and the server supports it.
    /// A child that exists during the whole listing is listed exactly once.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn get_many_children(&self, path: &str) -> Result<Children, Error> {
        let stat = self.exists(path).await?;
        let many = stat.is_some_and(|stat| stat.num_children > UNPAGED_NAMES);
        if !many || !self.knows_children_pages().await? {
            return self.get_children(path).await;
        }
        let mut page = self.get_children_page(path, PAGE_NAMES, None).await?;
        let mut names = page.names;
        while let Some(end) = page.end {
            page = self.get_children_page(path, PAGE_NAMES, Some(end)).await?;
            names.append(&mut page.names);
        }
        Ok(Children {
            names,
            stat: page.stat,
        })
    }

    /// Lists a page of `names_max` children, or fewer if the reply would be too large. Children
    /// created by one transaction share a page. Fails with `Unimplemented` if the server does not
    /// [support pagination](Client::knows_children_pages).
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn get_children_page(
        &self,
        path: &str,
        names_max: usize,
        after: Option<PageEnd>,
    ) -> Result<ChildrenPage, Error> {
        let request = ClientRequest::GetChildrenPage {
            path: path.to_owned(),
            names_max,
            after,
        };
        // Servers accept page requests only after a features request on the same connection.
        if !self.knows_children_pages().await? {
            return Err(Error {
                operation: "get_children_page",
                path: path.to_owned(),
                cause: ClientError::Server(ErrorCode::Unimplemented),
            });
        }
        let mut answer = self.call("get_children_page", path, request.clone()).await;
        if matches!(&answer, Err(error) if error.code() == Some(ErrorCode::Unimplemented)) {
            // The client has reconnected since the features request.
            self.knows_children_pages().await?;
            answer = self.call("get_children_page", path, request).await;
        }
        let Response::Page { names, stat, end } = answer? else {
            mismatch()
        };
        Ok(ChildrenPage { names, stat, end })
    }

    /// Whether the server lists children in pages.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn knows_children_pages(&self) -> Result<bool, Error> {
        let asked = self
            .call("features", "", ClientRequest::ServerFeatures)
            .await;
        match asked.map(node) {
            Ok(node) => Ok(node
                .data
                .split(|&byte| byte == b'\n')
                .any(|line| line == b"children-pages")),
            Err(Error {
                cause: ClientError::Server(ErrorCode::NoNode | ErrorCode::NoAuth),
                ..
            }) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Reads a node's ACL.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn get_acl(&self, path: &str) -> Result<(Vec<Acl>, Stat), Error> {
        let request = ClientRequest::GetAcl {
            path: path.to_owned(),
        };
        let Response::Acl { acl, stat } = self.call("get_acl", path, request).await? else {
            mismatch()
        };
        Ok((acl, stat))
    }

    /// Catches the server up with its leader: later reads see all earlier writes.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn sync(&self, path: &str) -> Result<(), Error> {
        let request = ClientRequest::Sync {
            path: path.to_owned(),
        };
        self.call("sync", path, request).await.map(drop)
    }

    /// Syncs before a read that decides whether to write. A read-only server takes no write anyway.
    pub(crate) async fn catch_up(&self, path: &str) -> Result<(), Error> {
        match self.sync(path).await {
            Err(error) if error.code() == Some(ErrorCode::NotReadOnly) => Ok(()),
            synced => synced,
        }
    }

    /// Runs several reads, which succeed or fail independently.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn multi_read(
        &self,
        ops: Vec<MultiReadOp>,
    ) -> Result<Vec<Result<PartResponse, PartError>>, Error> {
        let Response::Multi(parts) = self
            .call("multi_read", "", ClientRequest::MultiRead(ops))
            .await?
        else {
            mismatch()
        };
        Ok(parts)
    }

    /// The paths of this session's ephemeral nodes below `prefix`. The prefix `/` selects all.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn get_ephemerals(&self, prefix: &str) -> Result<Vec<String>, Error> {
        let request = ClientRequest::GetEphemerals {
            prefix: prefix.to_owned(),
        };
        let Response::Ephemerals(paths) = self.call("get_ephemerals", prefix, request).await?
        else {
            mismatch()
        };
        Ok(paths)
    }

    /// How many nodes are below a node.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn get_all_children_number(&self, path: &str) -> Result<i32, Error> {
        let request = ClientRequest::GetAllChildrenNumber {
            path: path.to_owned(),
        };
        let Response::Number(number) = self.call("get_all_children_number", path, request).await?
        else {
            mismatch()
        };
        Ok(number)
    }

    /// The identities of the connection.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn who_am_i(&self) -> Result<Vec<Identity>, Error> {
        let Response::WhoAmI(identities) = self.call("who_am_i", "", ClientRequest::WhoAmI).await?
        else {
            mismatch()
        };
        Ok(identities)
    }
}
