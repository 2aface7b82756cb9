//! Checks that a restored subtree equals its backup, except where clients wrote during the restore.
//! The [`Ledger`] lists all committed transactions. A marker is a znode below [`MARKERS`] that
//! flags an incomplete restore.

mod refusals;

use crate::host::Host;
use ops_core::restore::{Failure, Input, Output, Restore};
use sim_model::model::{CONFIG, split};
use sim_model::txn;
use sim_model::txn::{Change, Created};
use sim_oracles::ledger::Ledger;
use sim_oracles::rule::Rule;
use sim_oracles::violation::Violation;
use sim_script::bound::Bound;
use sim_script::names::server_name;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use zk_types::{Acl, Bytes, Identity, Instant, RecordBody, SessionId, Stat, Zxid};
use znode_tree::Tree;

const MARKERS: &str = "/zookeeper/restoring";

#[derive(Clone, Debug)]
pub(super) struct RestorePlan {
    pub(super) server: usize,
    pub(super) backup: Rc<Tree>,
    /// The highest zxid that clients of the backup's ensemble are known to have seen.
    pub(super) last_seen: Zxid,
    pub(super) subtree: String,
    /// The path to which the backup's `subtree` is restored.
    pub(super) target: String,
    /// The length of the ledger when the restore began.
    pub(super) ledger_start: usize,
    /// Whether the server had a memory limit and every committed write when the restore began.
    pub(super) knew_the_room: bool,
}

/// What was committed during a restore.
#[derive(Default)]
struct Commits {
    /// The paths that others changed.
    by_others: BTreeSet<String>,
    /// The zxids of this restore's transactions, from its first, empty one on.
    own_zxids: Vec<u64>,
    /// The paths that they changed.
    by_restore: BTreeSet<String>,
    /// Whether a transaction of others may have taken memory.
    have_others_grown: bool,
}

impl RestorePlan {
    /// Checks the server's tree after the restore has reported success.
    pub(super) fn check_completed(&self, live: &Tree, ledger: &Ledger) -> Result<(), Violation> {
        let Commits {
            mut by_others,
            own_zxids,
            by_restore,
            ..
        } = self.commits(ledger);
        let violation = |path: &str, what: &str| {
            let (subtree, name) = (&self.subtree, server_name(self.server));
            let seen = format!("after {name} restored {subtree}, {path} {what}");
            Err(Rule::RestoredTree.violated(seen).server(self.server))
        };
        Rule::RestoredTree.checked();
        let applied = live.last_zxid();
        if self.ledger_start > 0 && applied < ledger.entries()[self.ledger_start - 1].record.zxid {
            return violation("the tree", "lacks writes from before the restore");
        }
        Rule::RestoredZxids.checked();
        // An empty batch of an earlier restore may be among the first of them.
        if let Some(zxid) = own_zxids.last().filter(|zxid| **zxid <= self.last_seen.0) {
            let what = format!(
                "has zxid {zxid:#x}, and clients have seen {}",
                self.last_seen
            );
            return Err(self.violation(Rule::RestoredZxids, &what));
        }
        Rule::RestoreScope.checked();
        let is_outside = |path: &&String| {
            !is_within(path, &self.target)
                && !is_within(path, MARKERS)
                && !self.is_ancestor_write(path)
        };
        if let Some(path) = by_restore.iter().find(is_outside) {
            return Err(self.violation(Rule::RestoreScope, &format!("changed {path}")));
        }
        Rule::RestoreMarker.checked();
        let is_covered = |path: String| is_within(&path, &self.target);
        if live.incomplete_restores().any(is_covered) && !has_markers(&by_others) {
            return Err(self.violation(Rule::RestoreMarker, "completed and left a marker"));
        }
        // Live sessions keep their ephemeral znodes, and with them their ancestors.
        let paths = self.paths(live);
        by_others.extend(
            paths
                .iter()
                .filter(|path| is_ephemeral(live, path))
                .cloned(),
        );
        for _ in paths.iter().filter(|path| by_others.contains(*path)) {
            Rule::RestoredTree
                .excused("because a client owns the znode or wrote it during the restore");
        }
        let is_disturbed = |path: &str| by_others.iter().any(|other| is_within(other, path));
        let (before, after) = (sequence_counters(&self.backup), sequence_counters(live));
        let reuses_names = |source: &str, path: &str| {
            let (wanted, found) = (before[source], after[path]);
            // No run creates enough children to take a counter from its overflow back to 0.
            let overflowed_first = |one: i32, other: i32| one < i32::MIN / 2 && other >= 0;
            overflowed_first(wanted, found)
                || found.wrapping_sub(wanted) < 0 && !overflowed_first(found, wanted)
        };
        for path in paths
            .iter()
            .filter(|path| !is_server_managed(path) && !by_others.contains(*path))
        {
            let source = self.source(path);
            match (self.wanted(&source), live.stat(path)) {
                (None, None) => {}
                (None, Some(_)) if is_disturbed(path) => {}
                (None, Some(_)) => return violation(path, "still exists"),
                (Some(_), None) => return violation(path, "is missing"),
                (Some(_), Some(_)) if differs(live, path, &self.backup, &source) => {
                    return violation(path, "has other data, another ACL or a lower version");
                }
                (Some(_), Some(_)) if !is_disturbed(path) && reuses_names(&source, path) => {
                    let (wanted, found) = (before[&source], after[path]);
                    let what = format!(
                        "will hand out sequential names again: its counter is {found}, and the backup's {wanted}"
                    );
                    return violation(path, &what);
                }
                (Some(_), Some(_)) => {}
            }
        }
        let mut path = &*self.subtree;
        while let Some((parent, _)) = split(path).filter(|_| self.subtree == self.target) {
            path = parent;
            let (wanted, found) = (self.backup.stat(path), live.stat(path));
            if let (Some(_), Some(found)) = (wanted, found)
                && own_zxids.contains(&found.czxid.0)
                && !is_disturbed(path)
                && reuses_names(path, path)
            {
                return violation(
                    path,
                    "was created again, and will hand out sequential names again",
                );
            }
        }
        Ok(())
    }

    /// Checks that no version has gone back, or stands for two contents.
    pub(super) fn check_versions(&self, before: &Tree, live: &Tree) -> Result<(), Violation> {
        let czxid = |tree: &Tree, path| tree.stat(path).map(|it| it.czxid);
        for path in &paths_below(live, &self.target) {
            if is_server_managed(path) || czxid(before, path) != czxid(live, path) {
                continue;
            }
            Rule::RestoredVersions.checked();
            for (old, new) in parts(before, path).iter().zip(&parts(live, path)) {
                if old != new && !is_later(new.1, old.1) {
                    let what = format!("takes {path} from version {} to {}", old.1, new.1);
                    return Err(self.violation(Rule::RestoredVersions, &what));
                }
            }
        }
        Ok(())
    }

    /// Checks between two batches that a partial restore has a marker. Returns whether the marker
    /// exists.
    pub(super) fn check_marked(&self, live: &Tree, ledger: &Ledger) -> Result<bool, Violation> {
        let commits = self.commits(ledger);
        let is_marked = live.incomplete_restores().any(|path| path == self.target);
        if has_markers(&commits.by_others) {
            Rule::RestoreMarker.excused("because another restore changed the markers meanwhile");
        } else if !commits.by_restore.is_empty() {
            Rule::RestoreMarker.checked();
        }
        if commits.by_restore.is_empty() || is_marked || has_markers(&commits.by_others) {
            return Ok(is_marked);
        }
        Err(self.violation(
            Rule::RestoreMarker,
            "applied a part, and the tree has no marker",
        ))
    }

    fn needs_a_parent_that(&self, live: &Tree, matches: impl Fn(&str) -> bool) -> bool {
        self.paths(live).iter().any(|path| {
            let mut ancestors = std::iter::successors(split(path), |(parent, _)| split(parent));
            self.wanted(&self.source(path)).is_some()
                && ancestors.any(|(parent, _)| matches(parent))
        })
    }

    /// Runs a dry run to its end on a tree that stands still, and counts the differences
    /// independently.
    pub(super) fn check_dry_run(&self, mut machine: Restore, live: &Tree) -> Result<(), Violation> {
        Rule::RestoreScope.checked();
        let mut bound = Bound::default();
        let counts = loop {
            bound.step();
            match machine.poll_output() {
                Some(Output::ReadTree { .. }) => machine.handle(Instant::ZERO, Input::Tree(live)),
                Some(Output::Finished(Ok((_, counts)))) => break counts,
                Some(Output::Finished(Err(_)))
                    if self.needs_a_parent_that(live, |it| is_ephemeral(live, it)) =>
                {
                    return Ok(());
                }
                _ => {
                    return Err(self.violation(
                        Rule::RestoreScope,
                        "fails, or submits a batch, in a dry run",
                    ));
                }
            }
        };
        let paths = self.paths(live);
        let ancestors = std::iter::successors(split(&self.target), |(parent, _)| split(parent));
        let mut created = ancestors
            .filter(|(parent, _)| live.stat(parent).is_none())
            .count();
        let (mut changed, mut deleted) = (0, 0);
        for path in paths.iter().filter(|path| !is_ephemeral(live, path)) {
            let source = self.source(path);
            let is_pinning = |other: &String| is_within(other, path) && is_ephemeral(live, other);
            match (self.wanted(&source), live.stat(path)) {
                (Some(_), None) => created += 1,
                (Some(_), Some(_)) if is_server_managed(path) => {}
                (Some(_), Some(_)) => {
                    changed += usize::from(differs(live, path, &self.backup, &source));
                }
                (None, Some(_)) => deleted += usize::from(!paths.iter().any(is_pinning)),
                (None, None) => {}
            }
        }
        // A znode of another kind counts as changed, too, and a `Stat` does not show the kind.
        if (counts.created, counts.deleted) == (created, deleted) && counts.changed >= changed {
            return Ok(());
        }
        let seen = format!(
            "counts {} created, {} changed and {} deleted znodes in a dry run, instead of {created}, {changed} and {deleted}",
            counts.created, counts.changed, counts.deleted
        );
        Err(self.violation(Rule::RestoreScope, &seen))
    }

    /// Checks that a failed restore which claims to have changed nothing really has not.
    pub(super) fn check_failed(&self, failure: &Failure, ledger: &Ledger) -> Result<(), Violation> {
        Rule::FailedRestore.checked();
        let claims_no_change = failure.to_string().ends_with("nothing was changed");
        if !claims_no_change || self.commits(ledger).by_restore.is_empty() {
            return Ok(());
        }
        let seen = format!("{} says: {failure}", server_name(self.server));
        Err(Rule::FailedRestore.violated(seen).server(self.server))
    }

    /// Checks that a restore which does not fit is refused before its first change.
    pub(super) fn check_room(
        &self,
        failure: &Failure,
        ledger: &Ledger,
        hosts: &[Host],
    ) -> Result<(), Violation> {
        if failure.progress.changes == 0 || !failure.reason.contains("memory limit") {
            return Ok(());
        }
        // The leader also counts the writes that it has only proposed.
        let mut replicas = hosts.iter().filter_map(Host::replica);
        let has_proposals = replicas.any(|it| it.observe().zab.last > ledger.last());
        if !self.knew_the_room || has_proposals || self.commits(ledger).have_others_grown {
            Rule::FailedRestore.excused("because other writes may have used up the room");
            return Ok(());
        }
        let what = format!("ran out of memory halfway, on an idle tree: {failure}");
        Err(self.violation(Rule::FailedRestore, &what))
    }

    fn violation(&self, rule: Rule, what: &str) -> Violation {
        let (target, name) = (&self.target, server_name(self.server));
        rule.violated(format!("the restore of {target} at {name} {what}"))
            .server(self.server)
    }

    /// The paths of the restored subtree, in either tree.
    fn paths(&self, live: &Tree) -> BTreeSet<String> {
        let restored = paths_below(&self.backup, &self.subtree).into_iter();
        let restored = restored.map(|path| rebase(&path, &self.subtree, &self.target));
        let paths = restored.chain(paths_below(live, &self.target));
        paths.filter(|path| !is_within(path, MARKERS)).collect()
    }

    fn source(&self, path: &str) -> String {
        rebase(path, &self.target, &self.subtree)
    }

    /// The backup's znode, if it is to be restored.
    fn wanted(&self, source: &str) -> Option<Stat> {
        let is_copy_of_root = self.subtree == "/" && self.target != "/";
        let skipped = if is_copy_of_root {
            "/zookeeper"
        } else {
            MARKERS
        };
        let is_skipped = is_ephemeral(&self.backup, source) || is_within(source, skipped);
        self.backup.stat(source).filter(|_| !is_skipped)
    }

    /// Whether `path` is an ancestor of the subtree, or the child that raises an ancestor's
    /// counter.
    fn is_ancestor_write(&self, path: &str) -> bool {
        is_within(&self.target, path.trim_suffix("/restored"))
    }

    fn commits(&self, ledger: &Ledger) -> Commits {
        let mut commits = Commits::default();
        for committed in &ledger.entries()[self.ledger_start..] {
            let RecordBody::Txn(payload) = &committed.record.body else {
                continue;
            };
            let entry = txn::read(payload).expect("a committed transaction is readable");
            let is_from_here = entry.is_restore() && entry.origin == super::id_of(self.server).0;
            // An earlier restore at this server may still commit a batch, but only before the empty
            // one of this restore.
            if let Change::Multi(parts) = &entry.change
                && is_from_here
                && (parts.is_empty() || !commits.own_zxids.is_empty())
            {
                commits.own_zxids.push(entry.zxid);
                add_paths(&entry.change, &mut commits.by_restore);
            } else {
                add_paths(&entry.change, &mut commits.by_others);
                commits.have_others_grown |= may_grow(&entry.change);
            }
        }
        commits
    }
}

/// Checks that a refusal to restore `subtree` was justified.
pub(super) fn check_not_restorable(backup: &Tree, subtree: &str) -> Result<(), Violation> {
    if is_ephemeral(backup, subtree) || is_within(subtree, MARKERS) {
        return Ok(());
    }
    Err(Rule::RestoredTree.violated(format!("{subtree} is in the backup, and was refused")))
}

/// `subtree` and its descendants, parents first; empty if it does not exist.
pub(super) fn paths_below(tree: &Tree, subtree: &str) -> Vec<String> {
    let mut paths = Vec::new();
    tree.each_stored(&mut |node| {
        let path = if node.path.is_empty() { "/" } else { node.path };
        if is_within(path, subtree) {
            paths.push(path.to_owned());
        }
    });
    paths.sort();
    paths
}

fn has_markers(paths: &BTreeSet<String>) -> bool {
    paths.iter().any(|path| is_within(path, MARKERS))
}

fn rebase(path: &str, from: &str, to: &str) -> String {
    let names = to.split('/').chain(path[from.len()..].split('/'));
    let names: Vec<&str> = names.filter(|name| !name.is_empty()).collect();
    format!("/{}", names.join("/"))
}

/// The members and the usage of quotas are not restored.
fn is_server_managed(path: &str) -> bool {
    path == CONFIG || path.ends_with("/zookeeper_stats")
}

fn is_within(path: &str, subtree: &str) -> bool {
    let rest = path.strip_prefix(subtree);
    rest.is_some_and(|rest| subtree == "/" || rest.is_empty() || rest.starts_with('/'))
}

fn add_paths(change: &Change, paths: &mut BTreeSet<String>) {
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

fn may_grow(change: &Change) -> bool {
    if let Change::Multi(parts) = change {
        return parts.iter().any(may_grow);
    }
    !matches!(
        change,
        Change::Delete { .. }
            | Change::Reap { .. }
            | Change::CloseSession { .. }
            | Change::Check
            | Change::Error(_)
    )
}

fn is_ephemeral(tree: &Tree, path: &str) -> bool {
    tree.stat(path)
        .is_some_and(|stat| stat.ephemeral_owner != SessionId::NONE)
}

/// Whether a restore has to change the live znode. Versions never go back.
fn differs(live: &Tree, path: &str, backup: &Tree, source: &str) -> bool {
    let (found, wanted) = (parts(live, path), parts(backup, source));
    let is_same = |(found, wanted): (&Part, &Part)| {
        found == wanted || found.0 == wanted.0 && is_later(found.1, wanted.1)
    };
    !found.iter().zip(&wanted).all(is_same)
}

#[derive(PartialEq)]
enum Content {
    Data(Option<Bytes>),
    Acl(Vec<Acl>),
}

/// A content with its version.
type Part = (Content, i32);

fn parts(tree: &Tree, path: &str) -> [Part; 2] {
    let super_user = [Identity {
        scheme: "super".to_owned(),
        id: String::new(),
    }];
    let (data, stat) = tree.get_data(path, &super_user).expect("the znode exists");
    let acl = tree.acl_of(path).expect("the znode exists").to_vec();
    [
        (Content::Data(data.cloned()), stat.version),
        (Content::Acl(acl), stat.aversion),
    ]
}

fn is_later(version: i32, other: i32) -> bool {
    // It may have wrapped around, or be ahead by more than half of all numbers.
    version.wrapping_sub(other) > 0 || version.cast_unsigned() > other.cast_unsigned()
}

/// How many children each znode has ever had. A `Stat` loses the highest bit of that number.
fn sequence_counters(tree: &Tree) -> BTreeMap<String, i32> {
    let mut counters = BTreeMap::new();
    tree.each_stored(&mut |node| {
        counters.insert(node.path.to_owned(), node.stat.cversion);
    });
    counters
}
