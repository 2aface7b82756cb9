//! Sends the console's writes as a client, so that quotas and the audit log apply.
//!
//! A version does not identify a znode, because it restarts at 0 when the znode is deleted and
//! created again. So a write can also name the `czxid` of the znode that the user saw.

use super::failure::{Failure, Outcome};
use crate::admin::Admin;
use crate::admin::addresses::address;
use crate::admin::operation::Operation;
use std::time::Duration;
use tokio::time::timeout;
use vivarium_client::{
    Acl, Auth, Client, ClientError, ConnectSettings, Error, MultiError, MultiOp,
};
use zk_types::{ErrorCode, Zxid};

const TIMEOUT: Duration = Duration::from_secs(3);
/// Reading this virtual znode lets a connection use `checkStat`.
const KEEPER_FEATURES: &str = "/keeper/feature_flags";

/// The znode that the user saw.
#[derive(Clone, Copy)]
pub(super) struct Seen<'r> {
    pub(super) path: &'r str,
    pub(super) czxid: Zxid,
}

/// One change, before it is sent.
pub(super) struct Change<'r> {
    pub(super) client: Client,
    pub(super) seen: Option<Seen<'r>>,
    /// Audits a refusal, if the server's own entry would lack the path or not exist.
    pub(super) operation: Operation,
}

impl Change<'_> {
    /// Creates or deletes a znode, or sets its data.
    pub(super) async fn write(&self, write: MultiOp) -> Outcome<()> {
        let client = &self.client;
        if let Some(seen) = self.seen {
            if before_write(has_check_stat(client)).await? {
                return self.write_atomically(seen, write).await;
            }
            self.check_after_sync(seen).await?;
        }
        // The audit entry of a failed multi has no path, so only null data is sent in one.
        let outcome = match write {
            MultiOp::Create(it) => {
                let data = it.data.unwrap_or_default();
                await_write(client.create(&it.path, &data, it.mode, &it.acl)).await
            }
            MultiOp::Delete { path, version } => await_write(client.delete(&path, version)).await,
            MultiOp::SetData {
                path,
                data: Some(data),
                version,
            } => await_write(client.set_data(&path, &data, version)).await,
            write @ (MultiOp::SetData { .. } | MultiOp::Check { .. }) => {
                await_write(client.multi(vec![write])).await
            }
        };
        outcome.map_err(|error| self.failure(error))
    }

    /// A multi cannot contain `setACL`, so the check is a request of its own.
    pub(super) async fn set_acl(
        &self,
        path: &str,
        acl: &[Acl],
        version: Option<i32>,
    ) -> Outcome<()> {
        if let Some(seen) = self.seen {
            self.check_after_sync(seen).await?;
        }
        let outcome = await_write(self.client.set_acl(path, acl, version)).await;
        outcome.map_err(|error| self.failure(error))
    }

    async fn write_atomically(&self, seen: Seen<'_>, write: MultiOp) -> Outcome<()> {
        let write = self.client.guarded_write(seen.path, seen.czxid, write);
        await_write(write).await.map_err(|error| match error {
            Some(MultiError::Part { index: 0, code, .. }) => self.not_as_seen(seen, code),
            error => self.failure(error),
        })
    }

    /// After the sync, this server has every write that was committed when the user confirmed.
    /// Only a znode that is replaced between this check and the write goes unnoticed.
    async fn check_after_sync(&self, seen: Seen<'_>) -> Outcome<()> {
        let read = async {
            self.client.sync(seen.path).await?;
            self.client.exists(seen.path).await
        };
        match before_write(read).await? {
            Some(stat) if stat.czxid == seen.czxid => Ok(()),
            Some(_) => Err(self.not_as_seen(seen, ErrorCode::BadVersion)),
            None => Err(self.not_as_seen(seen, ErrorCode::NoNode)),
        }
    }

    fn not_as_seen(&self, seen: Seen<'_>, code: ErrorCode) -> Failure {
        self.operation.log_denial();
        let path = seen.path;
        let why = if code == ErrorCode::BadVersion {
            format!("{path} was deleted and created again")
        } else if code == ErrorCode::NoNode {
            format!("{path} no longer exists")
        } else {
            format!("{path} cannot be checked: {code}")
        };
        Failure::refused(code, format!("nothing was changed, because {why}"))
    }

    /// Says what the user asked for, and not which requests that took.
    fn failure(&self, error: Option<MultiError>) -> Failure {
        let path = self.operation.path.as_deref().unwrap_or_default();
        let cause = match error.filter(|error| !error.is_outcome_unknown()) {
            None => return Failure::unconfirmed(),
            Some(MultiError::Whole(error)) => error.cause,
            Some(MultiError::Part { code, .. }) => {
                self.operation.log_denial();
                ClientError::Server(code)
            }
        };
        let verb = match self.operation.name {
            "setData" => "save",
            "setAcl" => "save the ACL of",
            verb => verb,
        };
        let ClientError::Server(code) = cause else {
            return Failure::new(400, format!("cannot {verb} {path}: {cause}"));
        };
        let why = if code == ErrorCode::BadArguments && verb == "delete" {
            "it belongs to the servers".to_owned()
        } else {
            code.to_string()
        };
        Failure::refused(code, format!("cannot {verb} {path}: {why}"))
    }
}

/// A client of this server, authenticated with `auth`. It is not kept for the next change, because
/// an open session stops a large restore.
pub(super) async fn client(admin: &Admin, auth: Auth) -> Outcome<Client> {
    let Some(port) = admin
        .server
        .query_briefly(admin.process.plain_port())
        .await?
    else {
        let why = "the console cannot change znodes, because the client port requires TLS; use `vivarium shell`";
        return Err(Failure::new(503, why));
    };
    let host = admin.process.local_client_host();
    let mut settings = ConnectSettings::default();
    settings.connect_within = TIMEOUT;
    settings.auths = vec![auth];
    let client = Client::open(&address(host, port), settings).await;
    client.map_err(|error| Failure::new(503, format!("nothing was changed: {error}")))
}

/// A migration or a real znode at its path hides the virtual znode, whose `czxid` is 0.
async fn has_check_stat(client: &Client) -> Result<bool, Error> {
    match client.get_data(KEEPER_FEATURES).await {
        Ok(node) => Ok(node.stat.czxid == Zxid(0)),
        Err(error) if error.code().is_some() => Ok(false),
        Err(error) => Err(error),
    }
}

/// Waits for a read. If it fails, the write is never sent.
async fn before_write<T>(read: impl Future<Output = Result<T, Error>>) -> Outcome<T> {
    let message = match timeout(TIMEOUT, read).await {
        Ok(Ok(found)) => return Ok(found),
        Ok(Err(error)) => format!("nothing was changed: {error}"),
        Err(_) => "nothing was changed, because the ensemble is not responding".to_owned(),
    };
    Err(Failure::new(503, message))
}

/// The error is `None` if there is no reply in time.
async fn await_write<T, E: Into<MultiError>>(
    write: impl Future<Output = Result<T, E>>,
) -> Result<(), Option<MultiError>> {
    let reply = timeout(TIMEOUT, write).await.map_err(|_| None)?;
    reply.map(drop).map_err(|error| Some(error.into()))
}
