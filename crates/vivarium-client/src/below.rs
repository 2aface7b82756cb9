//! Applies the per-handle chroot of [`crate::Client::below`] to requests, responses and events.

use client_core::{
    Chroot, ClientRequest, Create, MultiOp, MultiReadOp, PartResponse, Response, WatchedEvent,
};

/// Prepends the chroot to a request's paths. A relative path is left alone, and is rejected later.
pub(crate) fn add_chroot(chroot: &Chroot, request: &mut ClientRequest) {
    let add_chroot = |path: &mut String| {
        if path.starts_with('/') {
            *path = chroot.add(path).into_owned();
        }
    };
    let create = |create: &mut Create| {
        if create.mode.is_sequential() && create.path.starts_with('/') {
            create.path = chroot.add_prefix(&create.path).into_owned();
        } else {
            add_chroot(&mut create.path);
        }
    };
    let part = |op: &mut MultiOp| match op {
        MultiOp::Create(one) => create(one),
        MultiOp::Delete { path, .. }
        | MultiOp::SetData { path, .. }
        | MultiOp::Check { path, .. } => add_chroot(path),
    };
    match request {
        ClientRequest::Create(one) => create(one),
        ClientRequest::Delete { path, .. }
        | ClientRequest::Exists { path, .. }
        | ClientRequest::GetData { path, .. }
        | ClientRequest::SetData { path, .. }
        | ClientRequest::GetChildren { path, .. }
        | ClientRequest::GetChildrenPage { path, .. }
        | ClientRequest::GetAcl { path }
        | ClientRequest::GetParentAcl { path }
        | ClientRequest::SetAcl { path, .. }
        | ClientRequest::Sync { path }
        | ClientRequest::AddWatch { path, .. }
        | ClientRequest::RemoveWatches { path, .. }
        | ClientRequest::CheckWatches { path, .. }
        | ClientRequest::GetAllChildrenNumber { path } => add_chroot(path),
        ClientRequest::GetEphemerals { prefix } => {
            *prefix = chroot.add_prefix(prefix).into_owned();
        }
        ClientRequest::Multi(ops) => ops.iter_mut().for_each(part),
        ClientRequest::GuardedWrite { path, write, .. } => {
            add_chroot(path);
            part(write);
        }
        ClientRequest::MultiRead(ops) => ops.iter_mut().for_each(|op| match op {
            MultiReadOp::GetData { path } | MultiReadOp::GetChildren { path } => add_chroot(path),
        }),
        ClientRequest::ServerFeatures | ClientRequest::WhoAmI | ClientRequest::Reconfig { .. } => {}
    }
}

pub(crate) fn strip_chroot(chroot: &Chroot, response: &mut Response) {
    let strip_chroot = |path: &mut String| *path = chroot.strip(path).to_owned();
    match response {
        Response::Created { path, .. } => strip_chroot(path),
        Response::Ephemerals(paths) => paths.iter_mut().for_each(strip_chroot),
        Response::Multi(parts) => parts.iter_mut().for_each(|part| {
            if let Ok(PartResponse::Created { path, .. }) = part {
                strip_chroot(path);
            }
        }),
        Response::Done
        | Response::Exists(_)
        | Response::Set(_)
        | Response::Data { .. }
        | Response::Children { .. }
        | Response::Page { .. }
        | Response::Acl { .. }
        | Response::Number(_)
        | Response::WhoAmI(_) => {}
    }
}

/// Whether the event is about the session, or about a node within the chroot.
pub(crate) fn concerns(chroot: &Chroot, event: &WatchedEvent) -> bool {
    event.path.is_empty() || chroot.add(chroot.strip(&event.path)) == event.path
}

pub(crate) fn strip_event_chroot(chroot: &Chroot, mut event: WatchedEvent) -> WatchedEvent {
    event.path = chroot.strip(&event.path).to_owned();
    event
}
