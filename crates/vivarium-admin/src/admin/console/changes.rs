//! Changes znodes for the super user.
//!
//! A dialog changes only the znode that it shows. It compares the version, and also the `czxid`,
//! because versions restart at 0 when a znode is deleted and created again. For a new child, it
//! compares the parent's `czxid`.
//!
//! - Data, create and delete compare it atomically, in a multi with `checkStat`.
//! - The ACL, which a multi cannot set, and any change during a live migration or with a real
//!   `/keeper/feature_flags`, compare it after a `sync`, just before the write.

use super::acl;
use super::failure::{Failure, Outcome, number, read_body, required};
use super::viewer::{Viewer, credentials};
use super::writer::{Change, Seen, client};
use crate::admin::Admin;
use crate::admin::json::{Json, field};
use crate::admin::operation::Operation;
use crate::http::{Body, Request};
use replica::Replica;
use vivarium_client::{Acl, Create, CreateMode, CreateReply, MultiOp};
use zk_types::{ErrorCode, Zxid};

const DATA_BYTES_MAX: usize = 16 << 20;

/// Creates or deletes a znode, or sets its data or ACL.
pub(super) async fn change(admin: &Admin, request: &Request, body: &mut Body) -> Outcome {
    let (user, auth) = credentials(admin, request).await?;
    let (path, version) = (required(request, "path")?, number(request, "version")?);
    let seen = seen(request, path)?;
    let data = read_body(body, DATA_BYTES_MAX).await?;
    let client = client(admin, auth).await?;
    // The name is the one in the audit log.
    let change = |name| {
        let mut operation = Operation::new(admin, request, name, Some(user.to_owned()));
        operation.path = Some(path.to_owned());
        Change {
            client,
            seen,
            operation,
        }
    };
    match required(request, "what")? {
        "data" => {
            // The page shows null data as empty, so saving that must leave it null.
            let is_null = data.is_empty() && has_null_data(admin, path, version).await?;
            let set = MultiOp::SetData {
                path: path.to_owned(),
                data: (!is_null).then_some(data),
                version,
            };
            change("setData").write(set).await?;
        }
        "create" => create(admin, &change("create"), path, data).await?,
        "delete" => {
            let path = path.to_owned();
            let delete = MultiOp::Delete { path, version };
            change("delete").write(delete).await?;
        }
        "acl" => set_acl(admin, &change("setAcl"), path, &data, version).await?,
        _ => {
            let why = "`what` must be data, create, delete or acl";
            return Err(Failure::new(400, why));
        }
    }
    Ok(vec![field("error", Json::Null)])
}

/// The parameter `czxid` belongs to the znode that is changed or, for a new one, to `below`.
fn seen<'r>(request: &'r Request, path: &'r str) -> Outcome<Option<Seen<'r>>> {
    let Some(text) = request.parameter("czxid") else {
        return Ok(None);
    };
    // A zxid is never negative, and -1 would match every znode.
    let czxid = (text.strip_prefix("0x"))
        .and_then(|digits| i64::from_str_radix(digits, 16).ok())
        .and_then(|czxid| u64::try_from(czxid).ok())
        .ok_or_else(|| Failure::new(400, "czxid must be a zxid like 0x100000002"))?;
    Ok(Some(Seen {
        path: request.parameter("below").unwrap_or(path),
        czxid: Zxid(czxid),
    }))
}

async fn create(admin: &Admin, change: &Change<'_>, path: &str, data: Vec<u8>) -> Outcome<()> {
    let create = MultiOp::Create(Create {
        path: path.to_owned(),
        data: Some(data),
        acl: Acl::open().to_vec(),
        mode: CreateMode::Persistent,
        reply: CreateReply::PathAndStat,
    });
    match change.write(create).await {
        Err(failure) if failure.is(ErrorCode::NoNode) => {
            let path = path.to_owned();
            let explain = move |replica: &Replica| {
                let mut ancestors = path.match_indices('/').skip(1).map(|(at, _)| &path[..at]);
                let missing = ancestors.find(|it| replica.tree().stat(it).is_none())?;
                Some(format!(
                    "cannot create {path}, because {missing} does not exist; create that first"
                ))
            };
            let why = admin.server.query_privileged(explain).await?;
            Err(why.map_or(failure, |why| Failure::refused(ErrorCode::NoNode, why)))
        }
        outcome => outcome,
    }
}

async fn set_acl(
    admin: &Admin,
    change: &Change<'_>,
    path: &str,
    text: &[u8],
    version: Option<i32>,
) -> Outcome<()> {
    let text = str::from_utf8(text).map_err(|_| Failure::new(400, "the ACL is not valid UTF-8"))?;
    let acl = acl::parse(text).map_err(|why| Failure::new(400, why))?;
    let stored = stored_acl(admin, path).await?;
    acl::check_save(&stored, &acl).map_err(|why| Failure::new(400, why))?;
    acl::check_digests(&stored, &acl).map_err(|why| Failure::new(400, why))?;
    match change.set_acl(path, &acl, version).await {
        Err(failure) if failure.is(ErrorCode::InvalidAcl) => {
            let path = path.to_owned();
            let explain = move |replica: &Replica| acl::why_invalid(replica.tree(), &path, &acl);
            let why = admin.server.query_privileged(explain).await?;
            Err(why.map_or(failure, |why| Failure::refused(ErrorCode::InvalidAcl, why)))
        }
        outcome => outcome,
    }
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
