//! Compares a request of the client library's caller with the one on the wire.

use client_core::{AddWatchMode, ClientRequest, Create, CreateMode, CreateReply};
use client_core::{MultiOp, MultiReadOp};
use sim_model::evidence::FEATURES;
use sim_model::query::Query;
use sim_model::wire::{Request, opcode};
use zk_types::Acl;

/// Whether `sent` is `path` below the chroot.
fn is_at(chroot: &str, path: &str, sent: &str) -> bool {
    let is_chroot = path == "/" && !chroot.is_empty();
    sent.strip_prefix(chroot) == Some(if is_chroot { "" } else { path })
}

fn is_acl(acl: &[Acl], sent: &sim_model::acl::Acl) -> bool {
    let sent = sent.entries().iter();
    let own = acl.iter().map(|it| (it.perms.0, &*it.scheme, &*it.id));
    own.eq(sent.map(|(perms, it)| (*perms, &*it.scheme, &*it.id)))
}

pub(super) fn is_sent_as(chroot: &str, call: &ClientRequest, sent: &Request) -> bool {
    let at = |path: &str, sent: &str| is_at(chroot, path, sent);
    match (call, sent) {
        (ClientRequest::Create(create), _) => is_create(chroot, create, sent),
        (
            ClientRequest::Delete { path, version },
            Request::Delete {
                path: p,
                version: v,
            },
        ) => at(path, p) && version.unwrap_or(-1) == *v,
        (
            ClientRequest::SetData {
                path,
                data,
                version,
            },
            Request::SetData {
                path: p,
                data: d,
                version: v,
            },
        ) => at(path, p) && data.as_deref() == d.as_deref() && version.unwrap_or(-1) == *v,
        (
            ClientRequest::SetAcl { path, acl, version },
            Request::SetAcl {
                path: p,
                acl: a,
                version: v,
            },
        ) => at(path, p) && is_acl(acl, a) && version.unwrap_or(-1) == *v,
        (ClientRequest::Exists { path, watch }, Request::Exists { path: p, watch: w })
        | (ClientRequest::GetData { path, watch }, Request::GetData { path: p, watch: w })
        | (
            ClientRequest::GetChildren { path, watch },
            Request::GetChildren {
                path: p, watch: w, ..
            },
        ) => at(path, p) && watch.is_some() == *w,
        (ClientRequest::AddWatch { path, mode, .. }, Request::AddWatch { path: p, recursive }) => {
            at(path, p) && (*mode == AddWatchMode::PersistentRecursive) == *recursive
        }
        (ClientRequest::ServerFeatures, Request::GetData { path, watch }) => {
            path == FEATURES && !watch
        }
        (ClientRequest::Multi(parts), Request::Multi(sent)) => {
            let mut pairs = parts.iter().zip(sent);
            parts.len() == sent.len() && pairs.all(|(part, sent)| is_part(chroot, part, sent))
        }
        (ClientRequest::GuardedWrite { write, .. }, Request::Multi(sent)) => {
            matches!(&sent[..], [Request::Keeper(_), sent] if is_part(chroot, write, sent))
        }
        (ClientRequest::Sync { .. }, Request::Sync)
        | (ClientRequest::Reconfig { .. }, Request::Other(opcode::RECONFIG)) => true,
        (_, Request::Query(query)) => is_query(chroot, call, query),
        _ => false,
    }
}

fn is_query(chroot: &str, call: &ClientRequest, sent: &Query) -> bool {
    let at = |path: &str, sent: &str| is_at(chroot, path, sent);
    match (call, sent) {
        (ClientRequest::GetAcl { path }, Query::Acl { path: p })
        | (ClientRequest::GetAllChildrenNumber { path }, Query::Descendants { path: p }) => {
            at(path, p)
        }
        (ClientRequest::GetParentAcl { path }, Query::Acl { path: p }) => {
            let full = format!("{chroot}{}", path.trim_end_matches('/'));
            full.rfind('/').is_some_and(|end| *p == full[..end.max(1)])
        }
        (ClientRequest::GetEphemerals { prefix }, Query::Ephemerals { prefix: p }) => {
            let rest = prefix.trim_prefix('/');
            match chroot {
                "" => p == prefix,
                _ => *p == format!("{chroot}/{rest}"),
            }
        }
        (
            ClientRequest::GetChildrenPage {
                path,
                names_max,
                after,
            },
            Query::Page {
                path: p,
                names_max: n,
                before,
            },
        ) => {
            at(path, p)
                && i32::try_from(*names_max).unwrap_or(i32::MAX) == *n
                && after.as_ref().map_or(0, |end| end.zxid) == *before
        }
        (
            ClientRequest::RemoveWatches { path, kind },
            Query::Watches {
                path: p,
                kind: k,
                is_removal: true,
            },
        )
        | (
            ClientRequest::CheckWatches { path, kind },
            Query::Watches {
                path: p,
                kind: k,
                is_removal: false,
            },
        ) => at(path, p) && kind.code() == *k,
        (ClientRequest::MultiRead(parts), Query::Many(sent)) => {
            let is_read = |pair: (&MultiReadOp, &Request)| match pair {
                (MultiReadOp::GetData { path }, Request::GetData { path: p, watch })
                | (
                    MultiReadOp::GetChildren { path },
                    Request::GetChildren { path: p, watch, .. },
                ) => at(path, p) && !watch,
                _ => false,
            };
            parts.len() == sent.len() && parts.iter().zip(sent).all(is_read)
        }
        (ClientRequest::WhoAmI, Query::WhoAmI) => true,
        _ => false,
    }
}

fn is_part(chroot: &str, part: &MultiOp, sent: &Request) -> bool {
    let at = |path: &str, sent: &str| is_at(chroot, path, sent);
    match (part, sent) {
        (MultiOp::Create(create), _) => is_create(chroot, create, sent),
        (
            MultiOp::Delete { path, version },
            Request::Delete {
                path: p,
                version: v,
            },
        )
        | (
            MultiOp::Check { path, version },
            Request::Check {
                path: p,
                version: v,
            },
        ) => at(path, p) && version.unwrap_or(-1) == *v,
        (
            MultiOp::SetData {
                path,
                data,
                version,
            },
            Request::SetData {
                path: p,
                data: d,
                version: v,
            },
        ) => at(path, p) && data.as_deref() == d.as_deref() && version.unwrap_or(-1) == *v,
        _ => false,
    }
}

fn is_create(chroot: &str, create: &Create, sent: &Request) -> bool {
    let Request::Create {
        path,
        data,
        acl,
        flags,
        with_stat,
        may_exist,
        ttl_ms,
    } = sent
    else {
        return false;
    };
    let (mode, is_sequential) = match create.mode {
        CreateMode::Persistent => ((0, -1), false),
        CreateMode::Ephemeral => ((1, -1), false),
        CreateMode::PersistentSequential => ((2, -1), true),
        CreateMode::EphemeralSequential => ((3, -1), true),
        CreateMode::Container => ((4, -1), false),
        CreateMode::Ttl(ms) => ((5, ms), false),
        CreateMode::TtlSequential(ms) => ((6, ms), true),
    };
    // The number that the server appends must not extend the name of the chroot.
    let has_path = match is_sequential {
        true => path.strip_prefix(chroot) == Some(&create.path),
        false => is_at(chroot, &create.path, path),
    };
    has_path
        && (*flags, *ttl_ms) == mode
        && data.as_deref() == create.data.as_deref()
        && is_acl(&create.acl, acl)
        && *with_stat == (create.reply == CreateReply::PathAndStat || *flags >= 4)
        && !may_exist
}
