//! Stores every version of the node at each path, so that the model can be read at any zxid.

use super::Node;
use hashbrown::HashTable;
use smol_str::SmolStr;
use std::cell::Cell;

/// The history of one path.
#[derive(Clone, Debug)]
struct PathHistory {
    path: SmolStr,
    last: Option<Node>,
    /// The zxid of the last change.
    changed_at: u64,
    /// The zxids of changes, ascending, with the index in `past` of the node before the change.
    versions: Vec<(u64, usize)>,
    /// The index in `versions` of the last lookup. The next one is usually close to it.
    last_lookup: Cell<usize>,
    /// The zxids at which the node was created, deleted or written.
    changes: Vec<u64>,
    /// The zxids at which a child was created or deleted, or the node itself was deleted.
    child_changes: Vec<u64>,
}

impl PathHistory {
    fn of(path: &str) -> Self {
        PathHistory {
            path: path.into(),
            last: None,
            changed_at: 0,
            versions: Vec::new(),
            last_lookup: Cell::new(0),
            changes: Vec::new(),
            child_changes: Vec::new(),
        }
    }

    /// The node after all transactions through `zxid`.
    fn at<'p>(&'p self, past: &'p [Option<Node>], zxid: u64) -> Option<&'p Node> {
        if self.changed_at <= zxid {
            return self.last.as_ref();
        }
        // An exponential search, from the last lookup, for the first change after `zxid`.
        let is_applied = |(changed_at, _): &(u64, usize)| *changed_at <= zxid;
        let mut low = self.last_lookup.get();
        if !self.versions.get(low).is_some_and(is_applied) {
            low = 0;
        }
        let mut step = 1;
        while self.versions.get(low + step).is_some_and(is_applied) {
            low += step;
            step *= 2;
        }
        let high = self.versions.len().min(low + step);
        let count = low + self.versions[low..high].partition_point(is_applied);
        self.last_lookup.set(count.saturating_sub(1));
        let (_, index) = self.versions.get(count)?;
        past[*index].as_ref()
    }
}

/// The kind of watch that a change triggers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Touched {
    Itself,
    Children,
}

/// All paths that ever existed.
#[derive(Clone, Debug, Default)]
pub(super) struct Paths {
    /// Indices into `histories`, by path.
    indices: HashTable<u32>,
    histories: Vec<PathHistory>,
    /// Former nodes, in the order in which they were replaced; `None` for a node that did not
    /// exist.
    past: Vec<Option<Node>>,
    count: usize,
}

impl Paths {
    fn history(&self, path: &str) -> Option<&PathHistory> {
        let has_path = |index: &u32| self.histories[*index as usize].path == path;
        let index = self.indices.find(hash(path), has_path)?;
        Some(&self.histories[*index as usize])
    }

    pub(super) fn last(&self, path: &str) -> Option<&Node> {
        self.history(path)?.last.as_ref()
    }

    pub(super) fn at(&self, path: &str, zxid: u64) -> Option<&Node> {
        self.history(path)?.at(&self.past, zxid)
    }

    /// The nodes whose path is longer than `prefix` and begins with `prefix`, in no order.
    pub(super) fn within(&self, prefix: String, zxid: u64) -> impl Iterator<Item = (&str, &Node)> {
        self.histories.iter().filter_map(move |history| {
            let is_within = history.path.len() > prefix.len() && history.path.starts_with(&prefix);
            let node = is_within.then(|| history.at(&self.past, zxid))??;
            Some((history.path.as_str(), node))
        })
    }

    /// Replaces the node at a path from `zxid` on, unless `change` fails.
    pub(super) fn change<E>(
        &mut self,
        path: &str,
        zxid: u64,
        triggers: &[Touched],
        change: impl FnOnce(Option<&Node>) -> Result<Option<Node>, E>,
    ) -> Result<(), E> {
        let histories = &mut self.histories;
        let has_path = |index: &u32| histories[*index as usize].path == path;
        let hash_of = |index: &u32| hash(&histories[*index as usize].path);
        let new_index = u32::try_from(histories.len()).expect("a run is not so long");
        let index = *self
            .indices
            .entry(hash(path), has_path, hash_of)
            .or_insert(new_index)
            .get();
        if index == new_index {
            histories.push(PathHistory::of(path));
        }
        let history = &mut histories[index as usize];
        let node = change(history.last.as_ref())?;
        self.count = self.count + usize::from(node.is_some()) - usize::from(history.last.is_some());
        let last = std::mem::replace(&mut history.last, node);
        // Intermediate states of a multi are never visible.
        if history.versions.is_empty() || history.changed_at != zxid {
            history.changed_at = zxid;
            history.versions.push((zxid, self.past.len()));
            self.past.push(last);
        }
        for touched in triggers {
            match touched {
                Touched::Itself => push_once(&mut history.changes, zxid),
                Touched::Children => push_once(&mut history.child_changes, zxid),
            }
        }
        Ok(())
    }

    pub(super) fn changes_of(&self, path: &str) -> &[u64] {
        self.history(path).map_or(&[], |history| &history.changes)
    }

    pub(super) fn changes_below(&self, path: &str) -> &[u64] {
        self.history(path)
            .map_or(&[], |history| &history.child_changes)
    }

    pub(super) fn count(&self) -> usize {
        self.count
    }

    pub(super) fn nodes(&self) -> Vec<(&str, &Node)> {
        let histories = self.histories.iter();
        let mut nodes: Vec<(&str, &Node)> = histories
            .filter_map(|history| Some((history.path.as_str(), history.last.as_ref()?)))
            .collect();
        nodes.sort_by_key(|(path, _)| *path);
        nodes
    }
}

fn push_once(zxids: &mut Vec<u64>, zxid: u64) {
    if zxids.last() != Some(&zxid) {
        zxids.push(zxid);
    }
}

/// A fast hash. The paths are not adversarial.
fn hash(path: &str) -> u64 {
    let mut hash = 0_u64;
    let mut mix = |word: [u8; 8]| {
        let mixed = (hash ^ u64::from_be_bytes(word)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        hash = mixed ^ (mixed >> 32);
    };
    let (words, rest) = path.as_bytes().as_chunks::<8>();
    words.iter().copied().for_each(&mut mix);
    if !rest.is_empty() {
        let mut word = [0; 8];
        word[..rest.len()].copy_from_slice(rest);
        mix(word);
    }
    hash.wrapping_mul(0xff51_afd7_ed55_8ccd).rotate_left(26)
}
