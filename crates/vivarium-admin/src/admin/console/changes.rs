//! Changes znodes for the super user. The console writes as a client, so quotas and the audit log
//! apply.

use super::acl;
use super::failure::{Failure, Outcome, number, required};
use super::viewer::{Viewer, credentials};
use crate::admin::Admin;
use crate::admin::addresses::address;
use crate::admin::json::{Json, field};
use crate::http::{Body, Request};
use crate::server_handle::Unavailable;
use replica::Replica;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::timeout;
use vivarium_client::{Acl, Auth, Client, ConnectSettings, CreateMode, MultiError, MultiOp};
use zk_types::ErrorCode;

const TIMEOUT: Duration = Duration::from_secs(3);
const DATA_BYTES_MAX: usize = 16 << 20;

/// The cached client session through which the console writes, and the credentials that opened it.
#[derive(Default)]
pub(in crate::admin) struct Writer(Mutex<Option<(Auth, Client)>>);

/// Creates or deletes a znode, or sets its data or ACL.
pub(super) async fn change(admin: &Admin, request: &Request, body: &mut Body) -> Outcome {
    let (_, auth) = credentials(admin, request).await?;
    let (path, version) = (required(request, "path")?, number(request, "version")?);
    let data = read_body(body).await?;
    let client = client(admin, auth).await?;
    match required(request, "what")? {
        // The page shows null data as empty, so saving that must leave it null. A save for another
        // version fails as a plain request, whose audit entry has the path.
        "data" if data.is_empty() && has_null_data(admin, path, version).await? => {
            await_write(set_null_data(&client, path, version)).await
        }
        "data" => await_write(client.set_data(path, &data, version)).await,
        "create" => {
            await_write(client.create(path, &data, CreateMode::Persistent, &Acl::open())).await
        }
        "delete" => await_write(client.delete(path, version)).await,
        "acl" => {
            let text = str::from_utf8(&data);
            let text = text.map_err(|_| Failure::new(400, "the ACL is not valid UTF-8"))?;
            let acl = acl::parse(text).map_err(|why| Failure::new(400, why))?;
            let stored = stored_acl(admin, path).await?;
            acl::check_save(&stored, &acl).map_err(|why| Failure::new(400, why))?;
            match await_write(client.set_acl(path, &acl, version)).await {
                Err(failure) if failure.is(ErrorCode::InvalidAcl) => {
                    let path = path.to_owned();
                    let explain =
                        move |replica: &Replica| acl::why_invalid(replica.tree(), &path, &acl);
                    let why = admin.server.query_privileged(explain).await?;
                    Err(why.map_or(failure, |why| Failure::refused(ErrorCode::InvalidAcl, why)))
                }
                outcome => outcome,
            }
        }
        _ => Err(Failure::new(
            400,
            "`what` must be data, create, delete or acl",
        )),
    }
}

async fn read_body(body: &mut Body) -> Outcome<Vec<u8>> {
    let mut data = Vec::new();
    let bad_request = |error: std::io::Error| Failure::new(400, error.to_string());
    while let Some(part) = body.next().await.map_err(bad_request)? {
        data.extend_from_slice(&part);
        if data.len() > DATA_BYTES_MAX {
            return Err(Failure::new(413, "the data is too long"));
        }
    }
    Ok(data)
}

async fn has_null_data(admin: &Admin, path: &str, version: Option<i32>) -> Outcome<bool> {
    let path = path.to_owned();
    let is_null = move |replica: &Replica| {
        let found = replica
            .tree()
            .get_data(&path, &Viewer::SuperUser.identities());
        matches!(found, Ok((None, stat)) if version.is_none_or(|it| it == -1 || it == stat.version))
    };
    Ok(admin.server.query_privileged(is_null).await?)
}

/// Empty if the znode does not exist, which the write then reports.
async fn stored_acl(admin: &Admin, path: &str) -> Outcome<Vec<Acl>> {
    let path = path.to_owned();
    let read = move |replica: &Replica| replica.tree().acl_of(&path).map(|acl| acl.to_vec());
    let acl = admin.server.query_privileged(read).await?;
    Ok(acl.unwrap_or_default())
}

/// The client can send null data only in a multi.
async fn set_null_data(client: &Client, path: &str, version: Option<i32>) -> Outcome<()> {
    let set = MultiOp::SetData {
        path: path.to_owned(),
        data: None,
        version,
    };
    match client.multi(vec![set]).await {
        Ok(_) => Ok(()),
        Err(MultiError::Whole(error)) => Err(error.into()),
        Err(MultiError::Part { code, .. }) => Err(Failure::refused(
            code,
            format!("cannot set the data of {path}: {code}"),
        )),
    }
}

async fn await_write<T, E: Into<Failure>>(write: impl Future<Output = Result<T, E>>) -> Outcome {
    match timeout(TIMEOUT, write).await {
        Ok(Ok(_)) => Ok(vec![field("error", Json::Null)]),
        Ok(Err(error)) => Err(error.into()),
        Err(_) => Err(Unavailable::TimedOut.into()),
    }
}

/// A client of this server, authenticated with `auth`.
async fn client(admin: &Admin, auth: Auth) -> Outcome<Client> {
    let Some(port) = admin.server.query(admin.process.plain_port()).await? else {
        let why = "the console cannot change znodes, because the client port requires TLS; use `vivarium shell`";
        return Err(Failure::new(503, why));
    };
    let mut session = admin.console.0.lock().await;
    if let Some((cached_auth, client)) = &*session
        && *cached_auth == auth
        && matches!(timeout(TIMEOUT, client.connected()).await, Ok(Ok(())))
    {
        return Ok(client.clone());
    }
    let host = admin.process.local_client_host();
    let mut settings = ConnectSettings::default();
    settings.connect_within = TIMEOUT;
    settings.auths = vec![auth.clone()];
    let client = Client::open(&address(host, port), settings).await;
    let client = client.map_err(|error| Failure::new(503, error.to_string()))?;
    *session = Some((auth, client.clone()));
    Ok(client)
}
