//! Computes the correct reply to a read from the model's tree at the zxid in the reply's header.

mod difference;
mod lists;

use crate::timeline::Timeline;
use sim_model::acl::{Acl, Caller, perms};
use sim_model::bytes::{Bytes, Malformed};
use sim_model::evidence::{FEATURES, KEEPER_FLAGS, TOP};
use sim_model::model::{CONFIG, Node, code, is_valid_path};
use sim_model::query::Query;
use sim_model::wire::{Request, opcode, stat};
use std::borrow::Cow;

/// A client that reads the tree as it was at the zxid `stamp`.
#[derive(Clone, Copy)]
pub(crate) struct Reader<'t> {
    pub timeline: &'t Timeline,
    pub session: i64,
    pub caller: &'t Caller,
    pub stamp: u64,
}

/// The fixed reply to a read of a virtual path that lists the server's extensions.
pub(crate) fn announcement(request: &Request) -> Option<&'static [u8]> {
    let Request::GetData { path, .. } = request else {
        return None;
    };
    match path.as_str() {
        FEATURES => Some(b"children-pages\n"),
        KEEPER_FLAGS => Some(b"\xff\xfe"),
        _ => None,
    }
}

pub(crate) fn reads_top(request: &Request) -> bool {
    matches!(request, Request::GetData { path, .. } if path == TOP)
}

/// Only the super user gets the load report. The model does not predict its contents.
pub(crate) fn top_is_right(caller: &Caller, error: i32, body: &[u8]) -> Result<bool, Malformed> {
    if !caller.has_scheme("super") {
        return Ok(error == zk_types::ErrorCode::NoAuth.code());
    }
    let bytes = &mut Bytes(body);
    Ok(error == 0 && bytes.buffer()?.is_some() && stat(bytes).is_ok())
}

impl<'t> Reader<'t> {
    /// Whether a reply has the right error, or the right contents.
    pub(crate) fn is_right(
        &self,
        request: &Request,
        error: i32,
        body: &[u8],
    ) -> Result<bool, Malformed> {
        let bytes = &mut Bytes(body);
        if let Some(data) = announcement(request) {
            return Ok(error == 0 && bytes.buffer()? == Some(data));
        }
        if reads_top(request) {
            return top_is_right(self.caller, error, body);
        }
        let is_checked_elsewhere = matches!(request, Request::Other(_))
            || matches!(request, Request::Query(query) if matches!(**query, Query::Watches { .. }));
        match self.outcome(request) {
            _ if is_checked_elsewhere => Ok(true),
            Err(code) => Ok(error == code),
            Ok(()) => Ok(error == 0 && self.body_matches(request, bytes)?),
        }
    }

    /// The error that a read must get.
    #[expect(clippy::wildcard_enum_match_arm, reason = "other reads cannot fail")]
    pub(crate) fn outcome(&self, request: &Request) -> Result<(), i32> {
        match request {
            Request::Exists { path, .. }
            | Request::GetData { path, .. }
            | Request::GetChildren { path, .. } => self.check_permission(perms::READ, path),
            Request::AddWatch { path, .. } if !is_valid_path(path) => Err(code::BAD_ARGUMENTS),
            Request::Query(query) => match &**query {
                Query::Acl { path } => self.check_permission(perms::READ | perms::ADMIN, path),
                Query::Descendants { path }
                | Query::Page { path, .. }
                | Query::Subtree { path, .. } => self.check_permission(perms::READ, path),
                Query::Guard(guard) => guard.check(self.node(&guard.path), self.caller),
                Query::List(list) => self.may_list(list),
                Query::Many(parts)
                    if !self.caller.knows_keeper && !parts.iter().all(is_supported_by_apache) =>
                {
                    Err(code::MARSHALLING)
                }
                _ => Ok(()),
            },
            _ => Ok(()),
        }
    }

    fn node(&self, path: &str) -> Option<&'t Node> {
        self.timeline.node_at(path, self.stamp)
    }

    fn existing(&self, path: &str) -> Cow<'t, Node> {
        let stored = self.node(path).expect("a read of a missing node fails");
        let usage = self.timeline.last.usage_node(path, self.stamp);
        usage.map_or(Cow::Borrowed(stored), Cow::Owned)
    }

    fn check_permission(&self, perms: i32, path: &str) -> Result<(), i32> {
        let node = self.node(path).ok_or(code::NO_NODE)?;
        node.allows(perms, self.caller)
    }

    /// Checks the body of a read that succeeds.
    #[expect(clippy::wildcard_enum_match_arm, reason = "other reads show nothing")]
    fn body_matches(&self, request: &Request, bytes: &mut Bytes<'_>) -> Result<bool, Malformed> {
        Ok(match request {
            Request::Exists { path, .. } => stat(bytes)? == self.existing(path).stat(),
            Request::GetData { path, .. } if path == CONFIG => self.members_are_right(bytes)?,
            Request::GetData { path, .. } => {
                let node = self.existing(path);
                bytes.buffer()? == node.data.as_deref() && stat(bytes)? == node.stat()
            }
            Request::GetChildren {
                path, with_stat, ..
            } => {
                self.names_are_right(path, bytes)?
                    && (!with_stat || stat(bytes)? == self.existing(path).stat())
            }
            Request::Query(query) => self.query_body_matches(query, bytes)?,
            _ => true,
        })
    }

    fn query_body_matches(&self, query: &Query, bytes: &mut Bytes<'_>) -> Result<bool, Malformed> {
        Ok(match query {
            Query::Acl { path } => {
                let node = self.existing(path);
                Acl::read(bytes)?.entries() == node.acl.shown_to(self.caller)
                    && stat(bytes)? == node.stat()
            }
            Query::Ephemerals { prefix } => is_same_set(bytes.words()?, self.ephemerals(prefix)),
            Query::Descendants { path } => {
                usize::try_from(bytes.int()?) == Ok(self.timeline.below(path, self.stamp).count())
            }
            Query::WhoAmI => {
                let shown = bytes.list(|info| Ok((info.word()?, info.word()?)))?;
                let own = self.caller.ids.iter();
                is_same_set(
                    shown,
                    own.map(|id| (id.scheme.as_str(), id.user())).collect(),
                )
            }
            Query::Many(parts) => self.many_are_right(parts, bytes)?,
            Query::Page {
                path,
                names_max,
                before,
            } => self.page_is_right(path, *names_max, *before, bytes)?,
            Query::List(list) => self.list_is_right(list, bytes)?,
            Query::Subtree { path, paths_max } => self.subtree_is_right(path, *paths_max, bytes)?,
            Query::Guard(_) | Query::Watches { .. } => true,
        })
    }

    fn ephemerals(&self, prefix: &str) -> Vec<&'t str> {
        let all = self.timeline.below("/", self.stamp);
        let owned =
            all.filter(|(path, node)| node.owner == self.session && path.starts_with(prefix));
        owned.map(|(path, _)| path).collect()
    }

    fn many_are_right(&self, parts: &[Request], bytes: &mut Bytes<'_>) -> Result<bool, Malformed> {
        for part in parts {
            if !self.part_is_right(part, bytes)? {
                return Ok(false);
            }
        }
        Ok(bytes.int()? == -1 && bytes.byte()? == 1)
    }

    fn part_is_right(&self, part: &Request, bytes: &mut Bytes<'_>) -> Result<bool, Malformed> {
        let header = (bytes.int()?, bytes.byte()?, bytes.int()?);
        let opcode = result_opcode(part);
        Ok(match self.outcome(part) {
            Ok(()) => header == (opcode, 0, 0) && self.body_matches(part, bytes)?,
            Err(code) if self.caller.knows_keeper => {
                let is_recursive = opcode == opcode::GET_CHILDREN && part.is_keeper_only();
                header
                    == (
                        if is_recursive {
                            opcode::LIST_RECURSIVE
                        } else {
                            opcode
                        },
                        0,
                        code,
                    )
            }
            Err(code) => header == (-1, 0, code) && bytes.int()? == code,
        })
    }

    /// Until the log names members, each server shows those of its own config file.
    fn members_are_right(&self, bytes: &mut Bytes<'_>) -> Result<bool, Malformed> {
        let Some(node) = self.node(CONFIG).filter(|node| node.mzxid != 0) else {
            return Ok(true);
        };
        let data_is_right = bytes.buffer()? == node.data.as_deref();
        let shown = stat(bytes)?;
        Ok(data_is_right && (shown.mzxid, shown.mtime) == (node.mzxid, node.mtime))
    }
}

/// Whether Apache accepts this part in a multi-read.
fn is_supported_by_apache(part: &Request) -> bool {
    matches!(result_opcode(part), opcode::GET_DATA | opcode::GET_CHILDREN) && !part.is_keeper_only()
}

#[expect(clippy::wildcard_enum_match_arm, reason = "others are no parts")]
fn result_opcode(part: &Request) -> i32 {
    match part {
        Request::Exists { .. } => opcode::EXISTS,
        Request::GetData { .. } => opcode::GET_DATA,
        Request::GetChildren { with_stat, .. } if *with_stat => opcode::GET_CHILDREN2,
        Request::Query(query) => match &**query {
            Query::List(list) => list.details.map_or(opcode::GET_CHILDREN2, |_| {
                opcode::FILTERED_LIST_WITH_DETAILS
            }),
            _ => opcode::GET_CHILDREN,
        },
        _ => opcode::GET_CHILDREN,
    }
}

fn is_same_set<T: Ord>(mut one: Vec<T>, mut other: Vec<T>) -> bool {
    one.sort();
    other.sort();
    one == other
}
