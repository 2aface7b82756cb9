//! A transaction whose outcome is known.

use super::acl::RecipeAcl;
use super::task::{RecipeHandle, Turn};
use super::{failed, token};
use crate::Client;
use crate::error::MultiError;
use client_core::{ClientError, Create, CreateMode, CreateReply, MultiOp, PartResponse};
use recipes::Verdict;
use zk_types::{Acl, Zxid};

/// Atomic writes that are applied exactly once. After a lost reply, the transaction checks whether
/// it was committed, and retries if it was not.
///
/// For that check it creates an ephemeral marker node, which it deletes afterwards.
/// Finding the marker's [ACL](crate#acls) takes a round trip, which [`Transaction::acl`] saves.
///
/// ```no_run
/// use vivarium_client::recipes::Transaction;
///
/// # async fn example(client: &vivarium_client::Client) -> Result<(), vivarium_client::MultiError> {
/// Transaction::new(client, "/app/marks")
///     .set_data("/app/accounts/ann", b"90", Some(4))
///     .set_data("/app/accounts/ben", b"110", Some(7))
///     .commit()
///     .await?;
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
#[must_use = "a transaction does nothing before its commit"]
pub struct Transaction {
    client: Client,
    marks: String,
    acl: RecipeAcl,
    ops: Vec<MultiOp>,
}

/// A committed transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Committed {
    /// The transaction's zxid, which is the `czxid` of the created nodes.
    pub zxid: Zxid,
    /// The result of each write; empty if the reply was lost.
    pub parts: Vec<PartResponse>,
}

impl Transaction {
    /// An empty transaction. `marks` is the directory for marker nodes, and is created if missing.
    /// The transaction cannot delete it.
    pub fn new(client: &Client, marks: &str) -> Transaction {
        Transaction {
            client: client.clone(),
            marks: marks.to_owned(),
            acl: RecipeAcl::new(client, marks),
            ops: Vec::new(),
        }
    }

    /// Sets the ACL of the marker and its directory, in place of the [inherited](crate#acls) one.
    pub fn acl(mut self, acl: &[Acl]) -> Transaction {
        self.acl.set(acl);
        self
    }

    /// Adds a write.
    pub fn and(mut self, op: MultiOp) -> Transaction {
        self.ops.push(op);
        self
    }

    /// Creates a node.
    pub fn create(self, path: &str, data: &[u8], mode: CreateMode, acl: &[Acl]) -> Transaction {
        self.and(MultiOp::Create(Create {
            path: path.to_owned(),
            data: Some(data.to_vec()),
            acl: acl.to_vec(),
            mode,
            reply: CreateReply::PathAndStat,
        }))
    }

    /// Sets a node's data.
    pub fn set_data(self, path: &str, data: &[u8], version: Option<i32>) -> Transaction {
        self.and(MultiOp::SetData {
            path: path.to_owned(),
            data: Some(data.to_vec()),
            version,
        })
    }

    /// Deletes a node without children.
    pub fn delete(self, path: &str, version: Option<i32>) -> Transaction {
        let path = path.to_owned();
        self.and(MultiOp::Delete { path, version })
    }

    /// Aborts the transaction unless the node exists with this version.
    pub fn check(self, path: &str, version: Option<i32>) -> Transaction {
        let path = path.to_owned();
        self.and(MultiOp::Check { path, version })
    }

    /// Does all writes, or none. Dropping the future does not stop the transaction.
    ///
    /// # Errors
    /// See [`MultiError`]. The outcome is unknown only if the session ended before the transaction
    /// could find out, or could read its zxid. A server that keeps closing the connection over the
    /// request, because it does not know `create2`, also gives `ConnectionLoss`.
    pub async fn commit(self) -> Result<Committed, MultiError> {
        let Transaction {
            client,
            marks,
            acl,
            ops,
        } = self;
        let paths = ops.iter().map(crate::client::path_of).map(str::to_owned);
        let mut paths = paths.collect::<Vec<_>>().into_iter();
        let (directory, token) = (marks.clone(), token());
        let machine = move |acl| recipes::Transaction::new(&directory, &token, ops.clone(), acl);
        let turn = Turn::UntilItBegins;
        let mut recipe = RecipeHandle::start_creating(&client, &acl, turn, machine, |_| {});
        recipe.detach();
        let verdict = recipe.until(|transaction| transaction.verdict().cloned());
        let cause = match verdict.await {
            Some(Verdict::Committed { zxid, parts }) => return Ok(Committed { zxid, parts }),
            Some(Verdict::Refused { part, code }) => {
                return Err(MultiError::Part {
                    index: part,
                    path: paths.nth(part).unwrap_or_default(),
                    code,
                });
            }
            Some(Verdict::Failed(error)) => error,
            // The transaction never began, or its runtime has ended.
            _ => recipe.refusal().unwrap_or(ClientError::ConnectionLoss),
        };
        Err(failed("commit", &marks, cause).into())
    }
}
