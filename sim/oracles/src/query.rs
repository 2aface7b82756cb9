//! The less common reads: of ACLs, sessions, watches, or many nodes at once.

use crate::bytes::{Bytes, Malformed};
use crate::keeper::{Guard, List};
use crate::wire::{Request, parts, request};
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
            6 => Query::Acl {
                path: bytes.text()?,
            },
            17 | 18 => Query::Watches {
                path: bytes.text()?,
                kind: bytes.int()?,
                is_removal: code == 18,
            },
            22 => Query::Many(parts(bytes, request)?),
            103 => Query::Ephemerals {
                prefix: bytes.text()?,
            },
            104 => Query::Descendants {
                path: bytes.text()?,
            },
            107 => Query::WhoAmI,
            500 | 506 => Query::List(List::read(code, bytes)?),
            501 | 504 => Query::Guard(Guard::read(code, bytes)?),
            507 => Query::Subtree {
                path: bytes.text()?,
                paths_max: bytes.int()?,
            },
            2260 => {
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
            } => format!("removeWatches {path} {kind}"),
            Query::Watches { path, kind, .. } => format!("checkWatches {path} {kind}"),
            Query::Guard(guard) => guard.words(),
            Query::List(list) => format!("filteredList {} filter {}", list.path, list.filter),
            Query::Subtree { path, paths_max } => format!("listRecursive {path} limit {paths_max}"),
        }
    }
}
