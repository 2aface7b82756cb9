//! The requests of the fault `load`. A client sends them all without waiting for replies.

use super::patterns::{create, exists, get_children, get_data, node, persistent};
use client_core::{AddWatchMode, ClientRequest, CreateMode, MultiOp, Watcher};
use sim_script::fault::LoadKind;

/// The size of a leaked value, and of the path of a leaked watch.
pub(crate) const LEAK_BYTES: usize = 4 << 10;
/// The size of a small ephemeral's value, like that of a service registration.
pub(crate) const EPHEMERAL_BYTES: usize = 200;
const CREATES_PER_MULTI: usize = 10;
const DIRECTORY: &str = LoadKind::DIRECTORY;
const VALUE: &str = LoadKind::VALUE;
const LEAK: &str = LoadKind::LEAK;

/// `tag` distinguishes these paths and values from those of any other load.
pub(super) fn requests(kind: LoadKind, count: usize, tag: &str) -> Vec<ClientRequest> {
    let watch = Some(Watcher::Own);
    let data = |bytes| Some(tag.bytes().cycle().take(bytes).collect());
    let set = |path: &str, bytes| ClientRequest::SetData {
        path: path.to_owned(),
        data: data(bytes),
        version: None,
    };
    let repeat = |request| vec![request; count];
    let after_creating = |path: &str, requests| [vec![persistent(path)], requests].concat();
    let children = |mode, data| {
        let child = MultiOp::Create(node(format!("{DIRECTORY}/{tag:-<32}"), mode, data));
        let creates = vec![child; count];
        let multis = creates.chunks(CREATES_PER_MULTI);
        let multis = multis.map(|parts| ClientRequest::Multi(parts.to_vec()));
        after_creating(DIRECTORY, multis.collect())
    };
    match kind {
        LoadKind::Children => children(CreateMode::PersistentSequential, None),
        LoadKind::Ephemerals => children(CreateMode::EphemeralSequential, data(EPHEMERAL_BYTES)),
        LoadKind::Listings => repeat(get_children(DIRECTORY.to_owned(), watch)),
        LoadKind::Counts => repeat(ClientRequest::GetAllChildrenNumber {
            path: DIRECTORY.to_owned(),
        }),
        LoadKind::Subscriptions => repeat(ClientRequest::AddWatch {
            path: DIRECTORY.to_owned(),
            mode: AddWatchMode::PersistentRecursive,
            watcher: Watcher::Own,
        }),
        LoadKind::Updates => after_creating(LEAK, repeat(set(LEAK, tag.len()))),
        LoadKind::Uploads => after_creating(VALUE, repeat(set(VALUE, LoadKind::VALUE_BYTES))),
        LoadKind::Downloads => repeat(get_data(VALUE.to_owned(), watch)),
        LoadKind::Znodes => {
            let mode = CreateMode::PersistentSequential;
            let request = create(format!("{LEAK}/n-"), mode, data(LEAK_BYTES));
            after_creating(LEAK, repeat(request))
        }
        LoadKind::Watches => (0..count)
            .map(|nth| exists(format!("/{tag}-{nth:-<LEAK_BYTES$}"), watch))
            .collect(),
    }
}
