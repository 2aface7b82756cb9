//! The requests of clients, decoded from their frames.

use crate::acl::Acl;
use crate::bytes::{Bytes, Malformed};
use crate::describe::create_mode;
use crate::keeper::KeeperWrite;
use crate::login::Login;
use crate::model::CONFIG;
use crate::query::Query;
use crate::wire::opcode;
use smol_str::SmolStr;
use std::rc::Rc;

/// A path that only the client library uses.
const GAP: &str = "/zookeeper/vivarium-watch-gap";

/// A client's request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    Create {
        path: SmolStr,
        data: Option<Rc<[u8]>>,
        acl: Acl,
        flags: i32,
        with_stat: bool,
        /// Whether an existing node is a success, as ClickHouse Keeper offers.
        may_exist: bool,
        /// −1 unless it is a TTL znode.
        ttl_ms: i64,
    },
    Delete {
        path: SmolStr,
        version: i32,
    },
    SetData {
        path: SmolStr,
        data: Option<Rc<[u8]>>,
        version: i32,
    },
    Check {
        path: SmolStr,
        version: i32,
    },
    SetAcl {
        path: SmolStr,
        acl: Acl,
        version: i32,
    },
    Multi(Vec<Request>),
    /// A write that only ClickHouse Keeper's protocol has.
    Keeper(Box<KeeperWrite>),
    Exists {
        path: SmolStr,
        watch: bool,
    },
    GetData {
        path: SmolStr,
        watch: bool,
    },
    GetChildren {
        path: SmolStr,
        watch: bool,
        with_stat: bool,
    },
    Sync,
    Ping,
    SetWatches(Box<SetWatches>),
    AddWatch {
        path: SmolStr,
        recursive: bool,
    },
    CloseSession,
    Query(Box<Query>),
    Login(Box<Login>),
    /// An opcode that the model does not cover.
    Other(i32),
}

/// The watches that a client restores on a new connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SetWatches {
    /// The last zxid that the client has seen.
    pub relative: u64,
    pub data: Vec<SmolStr>,
    pub exist: Vec<SmolStr>,
    pub child: Vec<SmolStr>,
    pub persistent: Vec<SmolStr>,
    pub recursive: Vec<SmolStr>,
}

impl Request {
    /// Whether it goes through the log.
    pub fn is_write(&self) -> bool {
        match self {
            Request::Create { .. }
            | Request::Delete { .. }
            | Request::SetData { .. }
            | Request::SetAcl { .. }
            | Request::Check { .. }
            | Request::Multi(_)
            | Request::Keeper(_)
            | Request::CloseSession => true,
            Request::Exists { .. }
            | Request::GetData { .. }
            | Request::GetChildren { .. }
            | Request::Sync
            | Request::Ping
            | Request::SetWatches(_)
            | Request::AddWatch { .. }
            | Request::Query(_)
            | Request::Login(_)
            | Request::Other(_) => false,
        }
    }

    /// Whether only ClickHouse Keeper has the request's opcode.
    #[expect(clippy::wildcard_enum_match_arm, reason = "Apache has all others")]
    pub fn is_keeper_only(&self) -> bool {
        match self {
            Request::Create { may_exist, .. } => *may_exist,
            Request::Keeper(_) => true,
            Request::Query(query) => {
                matches!(
                    **query,
                    Query::Guard(_) | Query::List(_) | Query::Subtree { .. }
                )
            }
            _ => false,
        }
    }

    /// Whether the application sent it, rather than the client library.
    pub fn is_from_application(&self) -> bool {
        match self {
            Request::Ping | Request::SetWatches(_) | Request::CloseSession | Request::Login(_) => {
                false
            }
            Request::GetData { path, .. } if path == CONFIG => false,
            // The library asks whether the server keeps several kinds of watch on one path.
            Request::Query(query) if matches!(&**query, Query::Watches { path, .. } if path == GAP) => {
                false
            }
            Request::Create { .. }
            | Request::Delete { .. }
            | Request::SetData { .. }
            | Request::Check { .. }
            | Request::Multi(_)
            | Request::Exists { .. }
            | Request::GetData { .. }
            | Request::GetChildren { .. }
            | Request::Sync
            | Request::AddWatch { .. }
            | Request::SetAcl { .. }
            | Request::Query(_)
            | Request::Keeper(_)
            | Request::Other(_) => true,
        }
    }

    /// The kind of the request and its path, for a failure report.
    pub fn words(&self) -> String {
        match self {
            Request::Create { path, flags, .. } => format!("create {path}{}", create_mode(*flags)),
            Request::Delete { path, version } => format!("delete {path} version {version}"),
            Request::SetData { path, version, .. } => format!("setData {path} version {version}"),
            Request::Check { path, version } => format!("check {path} version {version}"),
            Request::Multi(parts) => {
                let parts: Vec<String> = parts.iter().map(Request::words).collect();
                format!("multi [{}]", parts.join(", "))
            }
            Request::Exists { path, watch } => format!("exists {path}{}", watching(*watch)),
            Request::GetData { path, watch } => format!("getData {path}{}", watching(*watch)),
            Request::GetChildren { path, watch, .. } => {
                format!("getChildren {path}{}", watching(*watch))
            }
            Request::Sync => "sync".to_owned(),
            Request::Ping => "ping".to_owned(),
            Request::SetWatches(_) => "setWatches".to_owned(),
            Request::AddWatch { path, .. } => format!("addWatch {path}"),
            Request::CloseSession => "closeSession".to_owned(),
            Request::SetAcl { path, acl, .. } => format!("setACL {path} to {acl}"),
            Request::Keeper(write) => write.words(),
            Request::Login(login) => match &**login {
                Login::Packet { scheme, .. } => format!("addauth {scheme}"),
                Login::Sasl(token) => {
                    let (start, rest) = token.split_at(token.len().min(16));
                    let more = if rest.is_empty() { "" } else { "…" };
                    format!("SASL token \"{}{more}\"", start.escape_ascii())
                }
            },
            Request::Query(query) => query.words(),
            Request::Other(opcode::CREATE_SESSION) => "createSession".to_owned(),
            Request::Other(opcode::RECONFIG) => "reconfig".to_owned(),
            Request::Other(opcode::CHECK_WATCHES) => "checkWatches".to_owned(),
            Request::Other(opcode::REMOVE_WATCHES) => "removeWatches".to_owned(),
            Request::Other(opcode::DELETE_CONTAINER) => "deleteContainer".to_owned(),
            Request::Other(code) => format!("an unsupported request (opcode {code})"),
        }
    }
}

fn watching(watch: bool) -> &'static str {
    if watch { " watching" } else { "" }
}

pub fn request(code: i32, bytes: &mut Bytes<'_>) -> Result<Request, Malformed> {
    Ok(match code {
        opcode::CREATE
        | opcode::CREATE2
        | opcode::CREATE_CONTAINER
        | opcode::CREATE_TTL
        | opcode::CREATE_IF_NOT_EXISTS => Request::Create {
            path: bytes.text()?,
            data: bytes.buffer()?.map(Rc::from),
            acl: Acl::read(bytes)?,
            flags: bytes.int()?,
            with_stat: code != opcode::CREATE && code != opcode::CREATE_IF_NOT_EXISTS,
            may_exist: code == opcode::CREATE_IF_NOT_EXISTS,
            ttl_ms: if code == opcode::CREATE_TTL {
                bytes.long()?
            } else {
                -1
            },
        },
        opcode::DELETE => Request::Delete {
            path: bytes.text()?,
            version: bytes.int()?,
        },
        opcode::EXISTS => Request::Exists {
            path: bytes.text()?,
            watch: bytes.byte()? != 0,
        },
        opcode::GET_DATA => Request::GetData {
            path: bytes.text()?,
            watch: bytes.byte()? != 0,
        },
        opcode::SET_DATA => Request::SetData {
            path: bytes.text()?,
            data: bytes.buffer()?.map(Rc::from),
            version: bytes.int()?,
        },
        opcode::SET_ACL => Request::SetAcl {
            path: bytes.text()?,
            acl: Acl::read(bytes)?,
            version: bytes.int()?,
        },
        opcode::GET_CHILDREN | opcode::GET_CHILDREN2 => Request::GetChildren {
            path: bytes.text()?,
            watch: bytes.byte()? != 0,
            with_stat: code == opcode::GET_CHILDREN2,
        },
        opcode::SYNC => Request::Sync,
        opcode::PING => Request::Ping,
        opcode::CHECK => Request::Check {
            path: bytes.text()?,
            version: bytes.int()?,
        },
        opcode::MULTI => Request::Multi(parts(bytes, multi_part)?),
        opcode::AUTH => {
            let _auth_type = bytes.int()?;
            Request::Login(Box::new(Login::Packet {
                scheme: bytes.text()?,
                auth: bytes.buffer()?.unwrap_or_default().to_vec(),
            }))
        }
        opcode::SASL => {
            let token = bytes.buffer()?.ok_or(Malformed)?;
            Request::Login(Box::new(Login::Sasl(token.to_vec())))
        }
        opcode::REMOVE_RECURSIVE | opcode::TRY_REMOVE => multi_part(code, bytes)?,
        opcode::SET_WATCHES | opcode::SET_WATCHES2 => {
            let relative = bytes.long()?.cast_unsigned();
            let mut list = |wanted: bool| {
                if wanted {
                    bytes.texts()
                } else {
                    Ok(Vec::new())
                }
            };
            Request::SetWatches(Box::new(SetWatches {
                relative,
                data: list(true)?,
                exist: list(true)?,
                child: list(true)?,
                persistent: list(code == opcode::SET_WATCHES2)?,
                recursive: list(code == opcode::SET_WATCHES2)?,
            }))
        }
        opcode::ADD_WATCH => Request::AddWatch {
            path: bytes.text()?,
            recursive: bytes.int()? == 1,
        },
        opcode::CLOSE_SESSION => Request::CloseSession,
        _ => match Query::read(code, bytes)? {
            Some(query) => Request::Query(Box::new(query)),
            None => Request::Other(code),
        },
    })
}

fn multi_part(code: i32, bytes: &mut Bytes<'_>) -> Result<Request, Malformed> {
    match code {
        opcode::CHECK_NOT_EXISTS
        | opcode::REMOVE_RECURSIVE
        | opcode::CHECK_STAT
        | opcode::TRY_REMOVE => Ok(Request::Keeper(Box::new(KeeperWrite::read(code, bytes)?))),
        _ => request(code, bytes),
    }
}

/// Reads the parts of a multi or of a multi-read.
pub fn parts(
    bytes: &mut Bytes<'_>,
    part: fn(i32, &mut Bytes<'_>) -> Result<Request, Malformed>,
) -> Result<Vec<Request>, Malformed> {
    let mut parts = Vec::new();
    loop {
        let code = bytes.int()?;
        let done = bytes.byte()? != 0;
        let _error = bytes.int()?;
        if done {
            return Ok(parts);
        }
        parts.push(part(code, bytes)?);
    }
}
