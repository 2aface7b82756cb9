//! Decodes the less common read requests: those for ACLs, sessions, watches, or many nodes at once.

use crate::bytes::{Bytes, Malformed};
use crate::describe::watch_kind;
use crate::keeper::{Guard, List};
use crate::wire::{Request, opcode, parts, request};
use smol_str::SmolStr;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Query {
    Acl {
        path: SmolStr,
    },
    Ephemerals {
        prefix: SmolStr,
    },
    Descendants {
        path: SmolStr,
    },
    WhoAmI,
    Many(Vec<Request>),
    Page {
        path: SmolStr,
        names_max: i32,
        before: i64,
    },
    Watches {
        path: SmolStr,
        kind: i32,
        is_removal: bool,
    },
    Guard(Guard),
    List(List),
    Subtree {
        path: SmolStr,
        paths_max: i32,
    },
}

impl Query {
    /// Reads the body of a request, if it is one of these.
    pub fn read(code: i32, bytes: &mut Bytes<'_>) -> Result<Option<Self>, Malformed> {
        Ok(Some(match code {
            opcode::GET_ACL => Query::Acl {
                path: bytes.text()?,
            },
            opcode::CHECK_WATCHES | opcode::REMOVE_WATCHES => Query::Watches {
                path: bytes.text()?,
                kind: bytes.int()?,
                is_removal: code == opcode::REMOVE_WATCHES,
            },
            opcode::MULTI_READ => Query::Many(parts(bytes, request)?),
            opcode::GET_EPHEMERALS => Query::Ephemerals {
                prefix: bytes.text()?,
            },
            opcode::GET_ALL_CHILDREN_NUMBER => Query::Descendants {
                path: bytes.text()?,
            },
            opcode::WHO_AM_I => Query::WhoAmI,
            opcode::FILTERED_LIST | opcode::FILTERED_LIST_WITH_DETAILS => {
                Query::List(List::read(code, bytes)?)
            }
            opcode::CHECK_NOT_EXISTS | opcode::CHECK_STAT => {
                Query::Guard(Guard::read(code, bytes)?)
            }
            opcode::LIST_RECURSIVE => Query::Subtree {
                path: bytes.text()?,
                paths_max: bytes.int()?,
            },
            opcode::GET_CHILDREN_PAGE => {
                let path = bytes.text()?;
                bytes.byte()?;
                Query::Page {
                    path,
                    names_max: bytes.int()?,
                    before: bytes.long()?,
                }
            }
            _ => return Ok(None),
        }))
    }

    /// The kind of the request and its path, for a failure report.
    pub fn words(&self) -> String {
        match self {
            Query::Acl { path } => format!("getACL {path}"),
            Query::Ephemerals { prefix } => format!("getEphemerals {prefix}"),
            Query::Descendants { path } => format!("getAllChildrenNumber {path}"),
            Query::WhoAmI => "whoAmI".to_owned(),
            Query::Many(parts) => {
                let parts: Vec<String> = parts.iter().map(Request::words).collect();
                format!("multiRead [{}]", parts.join(", "))
            }
            Query::Page {
                path,
                names_max,
                before,
            } => format!("getChildrenPage {path} {names_max} before {before:#x}"),
            Query::Watches {
                path,
                kind,
                is_removal: true,
            } => format!("removeWatches {path} {}", watch_kind(*kind)),
            Query::Watches { path, kind, .. } => {
                format!("checkWatches {path} {}", watch_kind(*kind))
            }
            Query::Guard(guard) => guard.words(),
            Query::List(list) => format!("filteredList {} filter {}", list.path, list.filter),
            Query::Subtree { path, paths_max } => format!("listRecursive {path} limit {paths_max}"),
        }
    }
}
