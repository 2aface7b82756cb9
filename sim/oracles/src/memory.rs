//! Checks that the data does not grow beyond the memory limit, and that the limit causes no other refusals.

use crate::rule::Rule;
use crate::violation::Violation;
use sim_model::acl::{Acl, perms};
use sim_model::model::{CONFIG, Model, Node, QUOTAS, Writer, code};
use sim_model::wire::{Request, Tap};
use sim_script::names::zxid_name;
use sim_script::settings::Settings;

/// No run has this much data. A higher limit must refuse nothing, and needs no costly count per transaction.
const REACHABLE_BYTES: usize = 64 << 20;
const NODE_BYTES: usize = 192;
const ACL_BYTES: usize = 256;
const ACL_ENTRY_BYTES: usize = 128;
const SESSION_BYTES: usize = 128;
/// A watch on a path of this length is never among the few that may use the reserve.
const LONG_PATH_BYTES: usize = 64 << 10;

/// An upper bound on the znode data that servers write themselves: the configuration and the quota statistics.
const SELF_WRITTEN_BYTES_MAX: usize = 768;

/// The range of the servers' data limits. A leader applies its own, or a smaller one that another server reported.
#[derive(Clone, Copy, Debug)]
pub struct DataLimits {
    pub smallest: usize,
    pub largest: usize,
}

impl DataLimits {
    pub fn of(settings: &Settings) -> Option<DataLimits> {
        let limits = || {
            (0..settings.servers)
                .filter_map(|server| settings.data_limit(server))
                .filter(|limit| *limit < REACHABLE_BYTES)
        };
        Some(DataLimits {
            smallest: limits().min()?,
            largest: limits().max()?,
        })
    }

    /// Checks a transaction that changed the tree's accounted size from `before` to `after`. The model has applied it.
    pub(crate) fn check_growth(
        self,
        model: &Model,
        zxid: u64,
        before: usize,
        after: usize,
    ) -> Result<(), Violation> {
        let used = after + SESSION_BYTES * model.sessions.len();
        if after > before {
            Rule::MemoryLimit.checked();
        }
        // One session of slack: the leader subtracts a session again if it is closed a second time.
        if after <= before || used <= self.largest + SESSION_BYTES {
            return Ok(());
        }
        let seen = format!(
            "{} grows the data to {used} bytes of {}",
            zxid_name(zxid),
            self.largest
        );
        Err(Rule::MemoryLimit.violated(seen).at(zxid))
    }

    /// Whether the limit may refuse a write in the state after `state`.
    pub(crate) fn may_refuse(
        self,
        model: &Model,
        state: u64,
        writer: Writer<'_>,
        request: &Request,
    ) -> bool {
        let Some(changed) = model.changes_at(state, writer, request) else {
            return false;
        };
        let kept = model
            .within(String::new(), state)
            .filter(|(path, _)| !changed.contains_key(*path));
        let written = changed
            .iter()
            .filter_map(|(path, node)| Some((path.as_str(), node.as_ref()?)));
        let after = tree_bytes(kept.chain(written));
        let used = after + SESSION_BYTES * model.sessions_at(state) + SELF_WRITTEN_BYTES_MAX;
        // The model does not know in which order a server expands `auth`, and another order is another ACL.
        let may_be_new = |node: &Node| node.acl.entries().len() > 1;
        let may_grow = after > bytes_at(model, state)
            || matches!(request, Request::SetAcl { .. })
                && changed.values().flatten().any(may_be_new);
        may_grow && used > self.smallest
    }
}

/// The tree's accounted size at the zxid `state`, without the data that servers write themselves.
pub(crate) fn bytes_at(model: &Model, state: u64) -> usize {
    tree_bytes(model.within(String::new(), state))
}

/// Whether servers write the data of this node by themselves.
pub(crate) fn is_self_written(path: &str) -> bool {
    path == CONFIG || path.starts_with(QUOTAS) && path.ends_with("/zookeeper_stats")
}

fn tree_bytes<'n>(nodes: impl Iterator<Item = (&'n str, &'n Node)>) -> usize {
    let (open, of_config) = (Acl::default(), Acl::world(perms::READ));
    let mut acls = vec![open.entries(), of_config.entries()];
    let mut bytes = 0;
    for (path, node) in nodes {
        let data = node.data.as_deref().filter(|_| !is_self_written(path));
        bytes += NODE_BYTES + path.len() + data.map_or(0, <[u8]>::len);
        if !acls.contains(&node.acl.entries()) {
            acls.push(node.acl.entries());
        }
    }
    for entries in &acls[1..] {
        let entries = entries
            .iter()
            .map(|(_, to)| ACL_ENTRY_BYTES + to.scheme.len() + to.id.len());
        bytes += ACL_BYTES + entries.sum::<usize>();
    }
    bytes
}

/// Checks the memory share of watches. Only watches on very long paths fill it, and those never fire.
pub(crate) fn check_watch_share(taps: &[Tap], share: Option<usize>) -> Result<(), Violation> {
    let share = share.unwrap_or(usize::MAX);
    let watch_bytes = |request: &Request| {
        if let Request::Exists { path, watch: true } = request
            && path.len() >= LONG_PATH_BYTES
        {
            path.len()
        } else if let Request::SetWatches(set) = request {
            set.exist
                .iter()
                .map(smol_str::SmolStr::len)
                .filter(|bytes| *bytes >= LONG_PATH_BYTES)
                .sum()
        } else {
            0
        }
    };
    for tap in taps {
        let violation = |seen| {
            Err(Rule::MemoryShare
                .violated(seen)
                .client(tap.client)
                .server(tap.server))
        };
        let mut watched = 0;
        let mut restored = 0;
        for exchange in tap.exchanges().filter(|it| !it.request.is_write()) {
            let bytes = watch_bytes(exchange.request);
            if exchange.error == code::QUOTA_EXCEEDED {
                Rule::MemoryShare.checked();
                let at_server = taps
                    .iter()
                    .filter(|other| other.server == tap.server)
                    .flat_map(Tap::requests);
                let requested: usize = at_server
                    .map(|(_, (_, request))| watch_bytes(request))
                    .sum();
                if bytes == 0 || requested < share / 10 * 9 {
                    return violation(format!(
                        "read {} failed for lack of memory, although there was room",
                        exchange.xid
                    ));
                }
            } else if let Request::SetWatches(_) = exchange.request
                && exchange.error == 0
            {
                restored += bytes;
                // Restored watches may also use a reserve of the same size.
                if restored / 2 > share {
                    return violation(format!(
                        "{restored} bytes of watches were restored; their share and its reserve are {share} each"
                    ));
                }
            } else if exchange.error == code::NO_NODE {
                watched += bytes;
                if watched > share {
                    return violation(format!(
                        "one connection has {watched} bytes of watches; their share is {share}"
                    ));
                }
            }
        }
    }
    Ok(())
}
