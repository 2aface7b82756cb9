//! Finds parents that are running out of sequence numbers.

use super::Tree;
use crate::HighSequence;
use crate::node::{NO_NODE, ROOT};
use alloc::vec::Vec;

impl Tree {
    /// The parents that have used at least half of their sequence numbers. Visits every node.
    #[doc(hidden)]
    pub fn high_sequences(&self) -> Vec<HighSequence> {
        let (mut found, mut at) = (Vec::new(), ROOT);
        while at != NO_NODE {
            found.extend(HighSequence::of(self.nodes[at].cversion, || {
                self.path_of(at)
            }));
            at = self.next_in_preorder(at, ROOT);
        }
        found
    }
}
