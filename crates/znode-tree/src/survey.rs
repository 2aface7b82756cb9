//! Finds the largest subtrees in short steps and bounded memory.
//!
//! A survey passes over the nodes in memory order, samples them by count and by data size, and adds
//! each sample to its ancestors. Small trees are counted exactly.

use crate::Tree;
use crate::node::NodeIndex;
use alloc::collections::BTreeMap;
use alloc::string::String;
use zk_types::SessionId;

/// The number of samples taken by node count, and again by data size.
const SAMPLES: u64 = 4_096;

/// An estimate from fewer samples is noise.
const SAMPLES_MIN: u64 = 8;

/// Deeper subtrees, and those with longer paths, only count towards their ancestors.
const DEPTH_MAX: usize = 6;
const PATH_BYTES_MAX: usize = 256;

/// What a sample costs, in visits of nodes.
const SAMPLE_COST: usize = 32;

/// A survey in progress or finished; see [`Tree::begin_survey`].
#[doc(hidden)]
#[derive(Clone, Debug)]
pub struct Survey {
    next: NodeIndex,
    end: NodeIndex,
    nodes: Sampler,
    bytes: Sampler,
    /// The samples by count and by size in each subtree.
    samples: BTreeMap<String, (u64, u64)>,
}

/// Stratified sampling: one sample per `width` units, at a varying offset, because nodes are often
/// created in a cycle.
#[derive(Clone, Copy, Debug)]
struct Sampler {
    width: u64,
    position: u64,
    taken: u64,
}

impl Sampler {
    fn new(width: u64) -> Sampler {
        Sampler {
            width: width.max(1),
            position: 0,
            taken: 0,
        }
    }

    /// Returns the number of samples in the next `units`.
    fn advance(&mut self, units: u64) -> u64 {
        self.position += units;
        let stratum = self.position / self.width;
        let offset = (stratum.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 16) % self.width;
        let taken = stratum + u64::from(self.position % self.width > offset);
        taken - core::mem::replace(&mut self.taken, taken)
    }
}

impl Survey {
    /// Whether the sizes are estimates.
    pub fn is_estimate(&self) -> bool {
        self.nodes.width > 1
    }

    /// Each subtree's path, number of nodes and bytes of data, in the order of the paths.
    pub fn subtrees(&self) -> impl Iterator<Item = (&str, u64, u64)> {
        let all = self.samples.iter();
        all.filter(|(_, (nodes, bytes))| !self.is_estimate() || *nodes.max(bytes) >= SAMPLES_MIN)
            .map(|(path, (nodes, bytes))| {
                let descendants = nodes * self.nodes.width;
                (&**path, descendants + 1, bytes * self.bytes.width)
            })
    }

    fn add(&mut self, path: &str, nodes: u64, bytes: u64) {
        let ancestors = path.match_indices('/').skip(1).map(|(end, _)| (end, nodes));
        let subtrees = ancestors.chain([(path.len(), 0)]).take(DEPTH_MAX);
        for (end, nodes) in subtrees.take_while(|(end, _)| *end <= PATH_BYTES_MAX) {
            let samples = self.samples.entry(path[..end].into()).or_default();
            *samples = (samples.0 + nodes, samples.1 + bytes);
        }
    }
}

/// Measuring subtrees.
#[doc(hidden)]
impl Tree {
    /// Begins to measure the subtrees.
    pub fn begin_survey(&self) -> Survey {
        let nodes = (self.node_count() as u64).div_ceil(SAMPLES);
        let bytes = self.approximate_data_size() / SAMPLES;
        Survey {
            // The root is not a subtree.
            next: 1,
            end: self.nodes.slots(),
            nodes: Sampler::new(nodes),
            bytes: Sampler::new(if nodes > 1 { bytes } else { 1 }),
            samples: BTreeMap::new(),
        }
    }

    /// Visits about `nodes_max` nodes, and returns whether the survey is finished. The tree may
    /// change between calls; nodes that are created or deleted meanwhile may or may not count.
    pub fn continue_survey(&self, survey: &mut Survey, nodes_max: usize) -> bool {
        let mut cost = 0;
        while survey.next < survey.end && cost < nodes_max {
            let index = survey.next;
            survey.next += 1;
            cost += 1;
            let Some(node) = self.nodes.get(index) else {
                continue;
            };
            let nodes = survey.nodes.advance(1);
            let bytes = survey.bytes.advance(node.data_length() as u64);
            if nodes + bytes > 0 {
                let path = self.path_of(index);
                cost += SAMPLE_COST + path.len() / 8;
                survey.add(&path, nodes, bytes);
            }
        }
        survey.next == survey.end
    }

    /// The number of a session's ephemeral nodes.
    pub fn ephemeral_count_of(&self, session: SessionId) -> usize {
        let owned = self.ephemerals.get(&session);
        owned.map_or(0, |owned| owned.nodes.len())
    }
}
