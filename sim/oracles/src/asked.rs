//! The less common reads: of ACLs, sessions, watches, or many nodes at once.

use crate::bytes::{Bytes, Malformed};
use crate::keeper::{Guard, List};
use crate::wire::{Request, parts, request};
use smol_str::SmolStr;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Asked {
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

impl Asked {
    /// Reads the body of a request, if it is one of these.
    pub fn read(code: i32, bytes: &mut Bytes<'_>) -> Result<Option<Self>, Malformed> {
        Ok(Some(match code {
            6 => Asked::Acl {
                path: bytes.text()?,
            },
            17 | 18 => Asked::Watches {
                path: bytes.text()?,
                kind: bytes.int()?,
                is_removal: code == 18,
            },
            22 => Asked::Many(parts(bytes, request)?),
            103 => Asked::Ephemerals {
                prefix: bytes.text()?,
            },
            104 => Asked::Descendants {
                path: bytes.text()?,
            },
            107 => Asked::WhoAmI,
            500 | 506 => Asked::List(List::read(code, bytes)?),
            501 | 504 => Asked::Guard(Guard::read(code, bytes)?),
            507 => Asked::Subtree {
                path: bytes.text()?,
                paths_max: bytes.int()?,
            },
            2260 => {
                let path = bytes.text()?;
                bytes.byte()?;
                Asked::Page {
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
            Asked::Acl { path } => format!("getACL {path}"),
            Asked::Ephemerals { prefix } => format!("getEphemerals {prefix}"),
            Asked::Descendants { path } => format!("getAllChildrenNumber {path}"),
            Asked::WhoAmI => "whoAmI".to_owned(),
            Asked::Many(parts) => {
                let parts: Vec<String> = parts.iter().map(Request::words).collect();
                format!("multiRead [{}]", parts.join(", "))
            }
            Asked::Page {
                path,
                names_max,
                before,
            } => format!("getChildrenPage {path} {names_max} before {before:#x}"),
            Asked::Watches {
                path,
                kind,
                is_removal: true,
            } => format!("removeWatches {path} {kind}"),
            Asked::Watches { path, kind, .. } => format!("checkWatches {path} {kind}"),
            Asked::Guard(guard) => guard.words(),
            Asked::List(list) => format!("filteredList {} filter {}", list.path, list.filter),
            Asked::Subtree { path, paths_max } => format!("listRecursive {path} limit {paths_max}"),
        }
    }
}
