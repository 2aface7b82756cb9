//! Subtrees at a given zxid.

use super::Timeline;
use sim_model::model::{Node, split};

impl Timeline {
    /// All nodes below `path` after everything through `zxid`.
    pub fn below(&self, path: &str, zxid: u64) -> impl Iterator<Item = (&str, &Node)> {
        let prefix = match path {
            "/" => "/".to_owned(),
            path => format!("{path}/"),
        };
        self.last.within(prefix, zxid)
    }

    /// The children of `path` after all transactions through `zxid`, by name.
    pub fn children(&self, path: &str, zxid: u64) -> impl Iterator<Item = (&str, &Node)> {
        let below = self.below(path, zxid);
        let parent = path.to_owned();
        below.filter_map(move |(path, node)| {
            let (above, name) = split(path)?;
            (above == parent).then_some((name, node))
        })
    }
}
