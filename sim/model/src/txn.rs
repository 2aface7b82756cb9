//! The oracles' own parser of transactions. A record's payload starts with 16 bytes that identify
//! the server and the request that it came from (its *origin*). A transaction in Apache's format
//! follows.

use crate::acl::Acl;
use crate::bytes::{Bytes, Malformed};
use crate::wire::opcode;
use smol_str::SmolStr;
use std::rc::Rc;

/// The contents of a record, for the oracles.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The server that received the request.
    pub origin: u64,
    pub session: i64,
    pub cxid: i32,
    pub zxid: u64,
    pub time: i64,
    pub change: Change,
}

impl Entry {
    /// Whether an operator's restore made the transaction, and no client's request.
    pub fn is_restore(&self) -> bool {
        self.session == 0 && matches!(self.change, Change::Multi(_))
    }
}

/// The effect of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    CreateSession {
        timeout_ms: i32,
    },
    CloseSession {
        paths: Vec<SmolStr>,
    },
    Create(Created),
    Delete {
        path: SmolStr,
    },
    SetData {
        path: SmolStr,
        data: Option<Rc<[u8]>>,
        version: i32,
    },
    SetAcl {
        path: SmolStr,
        acl: Acl,
        version: i32,
    },
    /// A reconfiguration, which changes `/zookeeper/config`.
    Members {
        data: Rc<[u8]>,
    },
    /// The leader deleted a container or TTL znode.
    Reap {
        path: SmolStr,
    },
    /// A write that succeeds without a change.
    Check,
    /// A multi, or a recursive deletion.
    Multi(Vec<Change>),
    Error(i32),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Created {
    pub path: SmolStr,
    pub data: Option<Rc<[u8]>>,
    pub acl: Acl,
    /// The owning session, 0 for none.
    pub owner: i64,
    pub parent_cversion: i32,
    pub mortality: Mortality,
}

/// When the leader deletes a znode without a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum Mortality {
    #[default]
    Never,
    /// When it has no children any more.
    Emptied,
    /// When it has no children and was not changed for so many milliseconds.
    After(i64),
}

/// The opening of a session may end with the hash of its password.
const PASSWORD_HASH_BYTES: usize = 12;

/// Reads the payload of a transaction's record.
pub fn read(payload: &[u8]) -> Result<Entry, Malformed> {
    let mut bytes = Bytes(payload);
    let entry = entry(&mut bytes)?;
    let has_hash = matches!(entry.change, Change::CreateSession { .. })
        && bytes.0.len() == PASSWORD_HASH_BYTES;
    if bytes.is_empty() || has_hash {
        Ok(entry)
    } else {
        Err(Malformed)
    }
}

/// The members that a configuration record names for the first time; none where it repeats them.
pub fn members(zxid: u64, body: &[u8]) -> Option<Entry> {
    let mut bytes = Bytes(body);
    let text = bytes.word().ok()?;
    let (_, version) = text.rsplit_once("version=")?;
    let time = match bytes.0.len() {
        MEMBERS_ORIGIN_BYTES => Bytes(&bytes.0[16..]).long().ok()?,
        _ => 0,
    };
    let is_first = u64::from_str_radix(version, 16) == Ok(zxid);
    is_first.then(|| Entry {
        origin: 0,
        session: 0,
        cxid: 0,
        zxid,
        time,
        change: Change::Members {
            data: text.as_bytes().into(),
        },
    })
}

/// The server, the request and the time of a reconfiguration that a client requested.
const MEMBERS_ORIGIN_BYTES: usize = 24;

/// How many bytes of a payload are the transaction; Apache's logs have a digest after it.
pub fn length(payload: &[u8]) -> Result<usize, Malformed> {
    let mut bytes = Bytes(payload);
    entry(&mut bytes)?;
    Ok(payload.len() - bytes.0.len())
}

fn entry(bytes: &mut Bytes<'_>) -> Result<Entry, Malformed> {
    let origin = bytes.long()?.cast_unsigned();
    bytes.take(8)?;
    let session = bytes.long()?;
    let cxid = bytes.int()?;
    let zxid = bytes.long()?.cast_unsigned();
    let time = bytes.long()?;
    let kind = bytes.int()?;
    Ok(Entry {
        origin,
        session,
        cxid,
        zxid,
        time,
        change: change(session, kind, bytes)?,
    })
}

fn change(session: i64, kind: i32, bytes: &mut Bytes<'_>) -> Result<Change, Malformed> {
    Ok(match kind {
        opcode::CREATE_SESSION => Change::CreateSession {
            timeout_ms: bytes.int()?,
        },
        opcode::CLOSE_SESSION => Change::CloseSession {
            paths: bytes.texts()?,
        },
        opcode::CREATE | opcode::CREATE2 | opcode::CREATE_CONTAINER | opcode::CREATE_TTL => {
            let path = bytes.text()?;
            let data = bytes.buffer()?.map(Rc::from);
            let acl = Acl::read(bytes)?;
            let ephemeral = matches!(kind, opcode::CREATE | opcode::CREATE2) && bytes.byte()? != 0;
            let parent_cversion = bytes.int()?;
            let mortality = match kind {
                opcode::CREATE_CONTAINER => Mortality::Emptied,
                opcode::CREATE_TTL => Mortality::After(bytes.long()?),
                _ => Mortality::Never,
            };
            let owner = if ephemeral { session } else { 0 };
            Change::Create(Created {
                path,
                data,
                acl,
                owner,
                parent_cversion,
                mortality,
            })
        }
        opcode::DELETE => Change::Delete {
            path: bytes.text()?,
        },
        opcode::DELETE_CONTAINER => Change::Reap {
            path: bytes.text()?,
        },
        opcode::SET_DATA | opcode::RECONFIG => Change::SetData {
            path: bytes.text()?,
            data: bytes.buffer()?.map(Rc::from),
            version: bytes.int()?,
        },
        opcode::SET_ACL => Change::SetAcl {
            path: bytes.text()?,
            acl: Acl::read(bytes)?,
            version: bytes.int()?,
        },
        opcode::CHECK | opcode::CHECK_NOT_EXISTS | opcode::CHECK_STAT => {
            bytes.text()?;
            bytes.int()?;
            Change::Check
        }
        opcode::MULTI => Change::Multi(bytes.list(|part| {
            let kind = part.int()?;
            let record = part.buffer()?.ok_or(Malformed)?;
            change(session, kind, &mut Bytes(record))
        })?),
        opcode::CREATE_IF_NOT_EXISTS => match bytes.int()? {
            0 => bytes.text().map(|_| Change::Check)?,
            kind => change(session, kind, bytes)?,
        },
        opcode::REMOVE_RECURSIVE => {
            Change::Multi(bytes.list(|paths| change(session, opcode::DELETE, paths))?)
        }
        opcode::TRY_REMOVE => match (bytes.text()?, bytes.byte()?) {
            (_, 0) => Change::Check,
            (path, _) => Change::Delete { path },
        },
        -1 => Change::Error(bytes.int()?),
        _ => return Err(Malformed),
    })
}
