//! The znodes that a scenario's requests can touch, and those that they watch.

use super::layout::{first_word, parts};
use super::{ExpectedLine, Scenario, What};
use crate::fault::{Fault, LoadKind};
use crate::script::Ask;
use client_core::{AddWatchMode, ClientRequest, Create, CreateMode, MultiOp, MultiReadOp};

/// Every tree has these.
const BUILT_IN: [&str; 2] = ["/zookeeper/config", "/zookeeper/quota"];
const SEQUENCE_DIGITS: usize = 10;

/// A path as a request gives it.
pub(super) struct Named {
    pub(super) path: String,
    /// Whether the server appends a number.
    is_sequential: bool,
}

impl Named {
    fn exactly(path: &str) -> Self {
        Named {
            path: path.to_owned(),
            is_sequential: false,
        }
    }

    fn created_by(create: &Create) -> Self {
        Named {
            path: create.path.clone(),
            is_sequential: matches!(
                create.mode,
                CreateMode::PersistentSequential
                    | CreateMode::EphemeralSequential
                    | CreateMode::TtlSequential(_)
            ),
        }
    }

    /// Whether `path` is this znode, or one of its ancestors.
    fn touches(&self, path: &str) -> bool {
        let is_ancestor =
            path == "/" || (self.path.strip_prefix(path)).is_some_and(|it| it.starts_with('/'));
        let digits = usize::from(self.is_sequential) * SEQUENCE_DIGITS;
        let is_number = |it: &str| it.len() == digits && it.bytes().all(|it| it.is_ascii_digit());
        is_ancestor || path.strip_prefix(&self.path).is_some_and(is_number)
    }
}

/// The first path in the line's event or reply that no request and no load can touch.
pub(super) fn untouched(line: &ExpectedLine, scenario: &Scenario) -> Option<String> {
    let mut named = named(scenario);
    named.extend(BUILT_IN.map(Named::exactly));
    let has_load = scenario.faults().any(|it| matches!(it, Fault::Load { .. }));
    let is_touched =
        |path: &str| named.iter().any(|it| it.touches(path)) || has_load && LoadKind::writes(path);
    shown_by(line).into_iter().find(|path| !is_touched(path))
}

/// Whether some line sets a watch of this client that covers `path`, or without one, any watch.
pub(super) fn is_watched(client: usize, path: Option<&str>, scenario: &Scenario) -> bool {
    scenario.actions().iter().any(|(_, what)| match what {
        What::Ask {
            client: own,
            ask: Ask::Request(request),
        } => *own == client && watches(request, path),
        What::Do(Fault::Load {
            first, last, kind, ..
        }) => {
            (*first..=*last).contains(&client)
                && kind.watches()
                && path.is_none_or(LoadKind::writes)
        }
        What::Ask { .. } | What::Do(_) => false,
    })
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "a scenario's other requests set no watch"
)]
fn watches(request: &ClientRequest, wanted: Option<&str>) -> bool {
    match request {
        ClientRequest::AddWatch {
            path,
            mode: AddWatchMode::PersistentRecursive,
            ..
        } => wanted.is_none_or(|it| Named::exactly(it).touches(path)),
        ClientRequest::AddWatch { path, .. }
        | ClientRequest::Exists {
            path,
            watch: Some(_),
        }
        | ClientRequest::GetData {
            path,
            watch: Some(_),
        }
        | ClientRequest::GetChildren {
            path,
            watch: Some(_),
        } => wanted.is_none_or(|it| it == path),
        _ => false,
    }
}

fn shown_by(line: &ExpectedLine) -> Vec<String> {
    let Some((request, reply)) = line.request_and_reply() else {
        return Vec::from_iter(line.event_path().map(str::to_owned));
    };
    let (_, request) = first_word(request);
    let operations = parts(request.trim_prefix("reads "));
    let mut paths = Vec::new();
    for (index, reply) in parts(reply).into_iter().enumerate() {
        paths.extend(reply.strip_prefix("created ").map(str::to_owned));
        let list = reply.strip_circumfix('[', ']');
        let names = list.unwrap_or_default().split_terminator(", ");
        let (verb, arguments) = first_word(operations.get(index).unwrap_or(&""));
        let parent = first_word(arguments).0.trim_end_matches('/');
        match verb {
            // A quoted path has no promised wording.
            "ls" | "page" if !parent.starts_with('"') => {
                paths.extend(names.map(|name| format!("{parent}/{name}")));
            }
            "ephemerals" => paths.extend(names.map(str::to_owned)),
            _ => {}
        }
    }
    paths
}

/// The paths in all requests.
pub(super) fn named(scenario: &Scenario) -> Vec<Named> {
    let actions = scenario.actions();
    let paths = actions.iter().flat_map(|(_, what)| match what {
        What::Ask {
            ask: Ask::Request(request),
            ..
        } => named_by(request),
        What::Ask { .. } | What::Do(_) => Vec::new(),
    });
    paths.collect()
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "a scenario's other requests name no znode"
)]
fn named_by(request: &ClientRequest) -> Vec<Named> {
    match request {
        ClientRequest::Create(create) => vec![Named::created_by(create)],
        ClientRequest::Delete { path, .. }
        | ClientRequest::SetData { path, .. }
        | ClientRequest::Exists { path, .. }
        | ClientRequest::GetData { path, .. }
        | ClientRequest::GetChildren { path, .. }
        | ClientRequest::GetChildrenPage { path, .. }
        | ClientRequest::GetAllChildrenNumber { path }
        | ClientRequest::GetAcl { path }
        | ClientRequest::SetAcl { path, .. }
        | ClientRequest::Sync { path }
        | ClientRequest::AddWatch { path, .. }
        | ClientRequest::CheckWatches { path, .. }
        | ClientRequest::RemoveWatches { path, .. } => vec![Named::exactly(path)],
        ClientRequest::Multi(parts) => Vec::from_iter(parts.iter().map(|part| match part {
            MultiOp::Create(create) => Named::created_by(create),
            MultiOp::Delete { path, .. }
            | MultiOp::SetData { path, .. }
            | MultiOp::Check { path, .. } => Named::exactly(path),
        })),
        ClientRequest::MultiRead(parts) => Vec::from_iter(parts.iter().map(|part| match part {
            MultiReadOp::GetData { path } | MultiReadOp::GetChildren { path } => {
                Named::exactly(path)
            }
        })),
        _ => Vec::new(),
    }
}
