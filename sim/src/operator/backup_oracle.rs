//! A restored tree equals its backup, except where clients have written meanwhile.

use crate::collections::{self, SortedSet};
use crate::oracles::broken::{Broken, server_name};
use crate::oracles::ledger::Ledger;
use crate::oracles::model::{CONFIG, split};
use crate::oracles::txn::{self, Change, Created};
use ops_core::restore::Failure;
use std::rc::Rc;
use zk_types::{Identity, RecordBody, SessionId, Stat};
use znode_tree::Tree;

const RESTORED: &str = "O6 restored: after a restore the tree equals the backup";

/// What a restore is to do.
#[derive(Clone, Debug)]
pub(super) struct Restoring {
    pub(super) server: usize,
    pub(super) backup: Rc<Tree>,
    pub(super) top: String,
    /// The length of the ledger when the restore began.
    pub(super) since: usize,
}

/// What was committed during a restore.
#[derive(Default)]
struct Meanwhile {
    /// The paths that others changed.
    by_others: SortedSet<String>,
    /// The zxids of this restore's transactions, from its first, empty one on.
    own: Vec<u64>,
    has_changed_something: bool,
}

impl Restoring {
    /// The restore has reported success, and its server has this tree.
    pub(super) fn check_completed(&self, live: &Tree, ledger: &Ledger) -> Result<(), Broken> {
        let Meanwhile {
            mut by_others, own, ..
        } = self.meanwhile(ledger);
        let broken = |path: &str, what: &str| {
            let (top, name) = (&self.top, server_name(self.server));
            let seen = format!("after {name} restored {top}, {path} {what}");
            Err(Broken::history(RESTORED, seen).server(self.server))
        };
        let applied = live.last_zxid();
        if self.since > 0 && applied < ledger.entries()[self.since - 1].record.zxid {
            return broken("the tree", "lacks writes from before the restore");
        }
        // Live sessions keep their ephemeral znodes, and with them their ancestors.
        let mut paths = paths_below(live, &self.top);
        by_others.extend(
            paths
                .iter()
                .filter(|path| is_ephemeral(live, path))
                .cloned(),
        );
        paths.extend(paths_below(&self.backup, &self.top));
        let is_disturbed = |path: &str| by_others.iter().any(|other| is_within(other, path));
        for path in paths
            .iter()
            .filter(|path| !is_kept_by_servers(path) && !by_others.contains(*path))
        {
            let wanted = self
                .backup
                .stat(path)
                .filter(|_| !is_ephemeral(&self.backup, path));
            match (wanted, live.stat(path)) {
                (None, None) => {}
                (None, Some(_)) if is_disturbed(path) => {}
                (None, Some(_)) => return broken(path, "still exists"),
                (Some(_), None) => return broken(path, "is missing"),
                (Some(_), Some(_)) if contents(live, path) != contents(&self.backup, path) => {
                    return broken(path, "has other data, another ACL or another version");
                }
                (Some(wanted), Some(found))
                    if !is_disturbed(path) && reuses_names(&wanted, &found) =>
                {
                    return broken(path, "will hand out sequential names again");
                }
                (Some(_), Some(_)) => {}
            }
        }
        let mut path = &*self.top;
        while let Some((parent, _)) = split(path) {
            path = parent;
            let (wanted, found) = (self.backup.stat(path), live.stat(path));
            if let (Some(wanted), Some(found)) = (wanted, found)
                && own.contains(&found.czxid.0)
                && !is_disturbed(path)
                && reuses_names(&wanted, &found)
            {
                return broken(
                    path,
                    "was created again, and will hand out sequential names again",
                );
            }
        }
        Ok(())
    }

    /// The restore has reported a failure.
    pub(super) fn check_failed(&self, failure: &Failure, ledger: &Ledger) -> Result<(), Broken> {
        let claims_no_change = failure.to_string().ends_with("nothing was changed");
        if !claims_no_change || !self.meanwhile(ledger).has_changed_something {
            return Ok(());
        }
        let seen = format!("{} says: {failure}", server_name(self.server));
        let rule = "O7 admitted: a failed restore that changed the tree says so";
        Err(Broken::history(rule, seen).server(self.server))
    }

    fn meanwhile(&self, ledger: &Ledger) -> Meanwhile {
        let mut meanwhile = Meanwhile::default();
        for committed in &ledger.entries()[self.since..] {
            let RecordBody::Txn(payload) = &committed.record.body else {
                continue;
            };
            let entry = txn::read(payload).expect("a committed transaction is readable");
            let is_from_here = entry.is_restore() && entry.origin == super::id_of(self.server).0;
            // An earlier restore at this server may still commit a batch, but only before the empty one of this restore.
            if let Change::Multi(parts) = &entry.change
                && is_from_here
                && (parts.is_empty() || !meanwhile.own.is_empty())
            {
                meanwhile.own.push(entry.zxid);
                meanwhile.has_changed_something |= !parts.is_empty();
            } else {
                add_paths(&entry.change, &mut meanwhile.by_others);
            }
        }
        meanwhile
    }
}

/// The backup was refused for this path.
pub(super) fn check_not_restorable(backup: &Tree, top: &str) -> Result<(), Broken> {
    if is_ephemeral(backup, top) {
        return Ok(());
    }
    Err(Broken::history(
        RESTORED,
        format!("{top} is in the backup, and was refused"),
    ))
}

/// `top` and its descendants, parents first; nothing if it does not exist.
pub(super) fn paths_below(tree: &Tree, top: &str) -> Vec<String> {
    let mut paths = Vec::new();
    tree.each_stored(&mut |node| {
        let path = if node.path.is_empty() { "/" } else { node.path };
        if is_within(path, top) {
            paths.push(path.to_owned());
        }
    });
    collections::sort(&mut paths);
    paths
}

/// The members and the usage of quotas are not restored.
fn is_kept_by_servers(path: &str) -> bool {
    path == CONFIG || path.ends_with("/zookeeper_stats")
}

fn is_within(path: &str, top: &str) -> bool {
    let rest = path.strip_prefix(top);
    rest.is_some_and(|rest| top == "/" || rest.is_empty() || rest.starts_with('/'))
}

fn add_paths(change: &Change, paths: &mut SortedSet<String>) {
    match change {
        Change::Multi(parts) => parts.iter().for_each(|part| add_paths(part, paths)),
        Change::CloseSession { paths: deleted } => {
            paths.extend(deleted.iter().map(ToString::to_string));
        }
        Change::Create(Created { path, .. })
        | Change::Delete { path }
        | Change::Reap { path }
        | Change::SetData { path, .. }
        | Change::SetAcl { path, .. } => {
            paths.insert(path.to_string());
        }
        Change::CreateSession { .. }
        | Change::Members { .. }
        | Change::Check
        | Change::Error(_) => {}
    }
}

fn is_ephemeral(tree: &Tree, path: &str) -> bool {
    tree.stat(path)
        .is_some_and(|stat| stat.ephemeral_owner != SessionId::NONE)
}

/// What a restore brings back of a znode.
fn contents<'t>(tree: &'t Tree, path: &str) -> impl PartialEq + use<'t> {
    let everybody = [Identity {
        scheme: "super".to_owned(),
        id: String::new(),
    }];
    let data = tree.get_data(path, &everybody).ok();
    let data = data.map(|(data, stat)| (data.cloned(), stat.version, stat.aversion));
    (data, tree.acl_of(path).map(|acl| acl.to_vec()))
}

/// Whether fewer children were ever created below `found` than below `wanted`. The sum is twice that number.
fn reuses_names(wanted: &Stat, found: &Stat) -> bool {
    let creations = |stat: &Stat| stat.cversion.wrapping_add(stat.num_children);
    creations(found).wrapping_sub(creations(wanted)) < 0
}
