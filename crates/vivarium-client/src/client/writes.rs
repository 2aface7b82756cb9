//! Requests that change something.

use super::{Client, Created, Node, mismatch, node};
use crate::error::{Error, MultiError, multi_result};
use client_core::{
    ClientRequest, Create, CreateMode, CreateReply, MultiOp, PartResponse, Response,
};
use zk_types::{Acl, Stat, Zxid};

impl Client {
    /// Creates a node.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn create(
        &self,
        path: &str,
        data: &[u8],
        mode: CreateMode,
        acl: &[Acl],
    ) -> Result<Created, Error> {
        self.create_node(path, Some(data), mode, acl).await
    }

    /// Creates a node with null data, as zkCli's `create` does without data. Java and kazoo can
    /// tell that from empty data; [`Client::get_data`] cannot.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn create_without_data(
        &self,
        path: &str,
        mode: CreateMode,
        acl: &[Acl],
    ) -> Result<Created, Error> {
        self.create_node(path, None, mode, acl).await
    }

    async fn create_node(
        &self,
        path: &str,
        data: Option<&[u8]>,
        mode: CreateMode,
        acl: &[Acl],
    ) -> Result<Created, Error> {
        let request = ClientRequest::Create(Create {
            path: path.to_owned(),
            data: data.map(<[u8]>::to_vec),
            acl: acl.to_vec(),
            mode,
            reply: CreateReply::PathAndStat,
        });
        let response = self.call("create", path, request).await?;
        let Response::Created {
            path,
            stat: Some(stat),
        } = response
        else {
            mismatch()
        };
        Ok(Created { path, stat })
    }

    /// Deletes a node without children.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn delete(&self, path: &str, version: Option<i32>) -> Result<(), Error> {
        let request = ClientRequest::Delete {
            path: path.to_owned(),
            version,
        };
        self.call("delete", path, request).await.map(drop)
    }

    /// Sets a node's data.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn set_data(
        &self,
        path: &str,
        data: &[u8],
        version: Option<i32>,
    ) -> Result<Stat, Error> {
        let data = Some(data.to_vec());
        let request = ClientRequest::SetData {
            path: path.to_owned(),
            data,
            version,
        };
        self.call("set_data", path, request)
            .await
            .map(|response| set(&response))
    }

    /// Sets a node's ACL. `version` is the expected ACL version.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn set_acl(
        &self,
        path: &str,
        acl: &[Acl],
        version: Option<i32>,
    ) -> Result<Stat, Error> {
        let acl = acl.to_vec();
        let request = ClientRequest::SetAcl {
            path: path.to_owned(),
            acl,
            version,
        };
        self.call("set_acl", path, request)
            .await
            .map(|response| set(&response))
    }

    /// Applies several writes atomically. Returns the results in order.
    ///
    /// # Errors
    /// See [`MultiError`].
    pub async fn multi(&self, ops: Vec<MultiOp>) -> Result<Vec<PartResponse>, MultiError> {
        let paths: Vec<String> = ops.iter().map(|op| path_of(op).to_owned()).collect();
        let response = self.call("multi", "", ClientRequest::Multi(ops)).await?;
        let Response::Multi(parts) = response else {
            mismatch()
        };
        multi_result(parts, |index| {
            paths.into_iter().nth(index).unwrap_or_default()
        })
    }

    /// Server only: applies `write` if the transaction `czxid` created the node at `path`. The check
    /// is operation 0 of a multi. First read `/keeper/feature_flags` on the same connection.
    ///
    /// # Errors
    /// See [`MultiError`].
    #[doc(hidden)]
    pub async fn guarded_write(
        &self,
        path: &str,
        czxid: Zxid,
        write: MultiOp,
    ) -> Result<(), MultiError> {
        let paths = [path, path_of(&write)].map(str::to_owned);
        let path = path.to_owned();
        let request = ClientRequest::GuardedWrite { path, czxid, write };
        let Response::Multi(parts) = self.call("multi", "", request).await? else {
            mismatch()
        };
        let path_at = |index| paths.into_iter().nth(index).unwrap_or_default();
        multi_result(parts, path_at).map(drop)
    }

    /// Adds `joining` servers (as `server.N=` lines) and removes the `leaving` ones (as ids);
    /// `version` is that of the configuration this changes. Returns the new configuration.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn reconfig(
        &self,
        joining: Option<&str>,
        leaving: Option<&str>,
        version: Option<i64>,
    ) -> Result<Node, Error> {
        let request = ClientRequest::Reconfig {
            joining: joining.map(str::to_owned),
            leaving: leaving.map(str::to_owned),
            members: None,
            version,
        };
        self.call("reconfig", "", request).await.map(node)
    }

    /// Replaces the whole configuration by `members`, as `server.N=` lines.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn reconfig_members(
        &self,
        members: &str,
        version: Option<i64>,
    ) -> Result<Node, Error> {
        let request = ClientRequest::Reconfig {
            joining: None,
            leaving: None,
            members: Some(members.to_owned()),
            version,
        };
        self.call("reconfig", "", request).await.map(node)
    }
}

fn set(response: &Response) -> Stat {
    let Response::Set(stat) = response else {
        mismatch()
    };
    *stat
}

pub(crate) fn path_of(op: &MultiOp) -> &str {
    match op {
        MultiOp::Create(create) => &create.path,
        MultiOp::Delete { path, .. }
        | MultiOp::SetData { path, .. }
        | MultiOp::Check { path, .. } => path,
    }
}
