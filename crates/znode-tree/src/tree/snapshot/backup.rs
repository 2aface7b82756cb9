//! A backup whose large values stay outside the memory, so that a server can hold it beside its own
//! tree.

use crate::Tree;
use crate::node::{NO_NODE, NodeIndex};
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt::Debug;
use core::panic::RefUnwindSafe;
use siphasher::sip128::SipHasher13;
use zk_types::Bytes;

/// A shorter value takes no more memory than its place in the spool would.
pub(crate) const SPOOLED_BYTES_MIN: usize = 32;

/// Storage for the bytes from [`crate::Loader::take_spooled`], such as a temporary file.
#[doc(hidden)]
pub trait Spool: Debug + Send + Sync + RefUnwindSafe {
    /// Fills `value` from this offset.
    ///
    /// # Errors
    /// Why that failed, for an operator.
    fn read(&self, offset: u64, value: &mut [u8]) -> Result<(), String>;
}

impl Spool for Vec<u8> {
    fn read(&self, offset: u64, value: &mut [u8]) -> Result<(), String> {
        let offset = usize::try_from(offset).expect("it is within the vector");
        value.copy_from_slice(&self[offset..][..value.len()]);
        Ok(())
    }
}

/// The place of a node's value in the spool.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Spooled {
    pub(crate) length: u32,
    pub(crate) offset: u64,
    pub(crate) hash: (u64, u64),
}

impl Spooled {
    fn end(self) -> u64 {
        self.offset + u64::from(self.length)
    }
}

/// The spooled values of a tree's nodes.
#[derive(Clone, Debug, Default)]
pub(crate) struct SpooledValues {
    /// For each node, an index into `values`, or [`NO_NODE`].
    indexes: Vec<NodeIndex>,
    values: Vec<Spooled>,
}

impl SpooledValues {
    /// Nodes must ascend.
    pub(crate) fn push(&mut self, node: NodeIndex, value: Spooled) {
        let index = NodeIndex::try_from(self.values.len()).expect("a node has one value");
        self.indexes.resize(node as usize, NO_NODE);
        self.indexes.push(index);
        self.values.push(value);
    }
}

/// The znodes of a backup, for a [`crate::Restoration`].
#[doc(hidden)]
#[derive(Clone, Debug)]
pub struct Backup {
    /// A node with a spooled value has no data here.
    pub(crate) tree: Tree,
    pub(crate) spooled: SpooledValues,
    pub(crate) spool: Arc<dyn Spool>,
    pub(crate) memory_bytes: u64,
}

impl From<Tree> for Backup {
    fn from(tree: Tree) -> Backup {
        Backup {
            memory_bytes: tree.memory_bytes(),
            tree,
            spooled: SpooledValues::default(),
            spool: Arc::new(Vec::new()),
        }
    }
}

impl Backup {
    /// The estimated memory that it takes, in bytes.
    pub fn memory_bytes(&self) -> u64 {
        self.memory_bytes
    }

    pub(crate) fn spooled(&self, node: NodeIndex) -> Option<Spooled> {
        let index = *self.spooled.indexes.get(node as usize)?;
        self.spooled.values.get(index as usize).copied()
    }

    pub(crate) fn data_length(&self, node: NodeIndex) -> usize {
        match self.spooled(node) {
            Some(spooled) => spooled.length as usize,
            None => self.tree.nodes[node].data.as_deref().map_or(0, <[u8]>::len),
        }
    }

    pub(crate) fn has_data(&self, node: NodeIndex, data: Option<&[u8]>) -> bool {
        match self.spooled(node) {
            Some(spooled) => data.is_some_and(|data| {
                data.len() == spooled.length as usize && hash(&self.tree, data) == spooled.hash
            }),
            None => self.tree.nodes[node].data.as_deref() == data,
        }
    }

    /// Passes each value to `each`, with its key. Values that lie close together are read at once.
    pub(crate) fn load(
        &self,
        mut wanted: Vec<(usize, Spooled)>,
        mut each: impl FnMut(usize, Bytes),
    ) -> Result<(), String> {
        wanted.sort_unstable_by_key(|(_, it)| it.offset);
        let is_close = |(_, one): &(usize, Spooled), (_, next): &(usize, Spooled)| {
            next.offset <= one.end() + GAP_BYTES_MAX
                && one.offset / READ_BYTES == next.offset / READ_BYTES
        };
        let mut buffer = Vec::new();
        for run in wanted.chunk_by(is_close) {
            let (start, end) = (run[0].1.offset, run[run.len() - 1].1.end());
            let within = |offset| usize::try_from(offset - start).expect("a run is short");
            buffer.resize(within(end), 0);
            self.spool.read(start, &mut buffer)?;
            for &(key, spooled) in run {
                let value = &buffer[within(spooled.offset)..within(spooled.end())];
                if hash(&self.tree, value) != spooled.hash {
                    return Err(
                        "the temporary copy of the backup is corrupt; check the disk".into(),
                    );
                }
                each(key, Bytes::from(value));
            }
        }
        Ok(())
    }
}

/// Reading this many unwanted bytes costs less than another system call.
const GAP_BYTES_MAX: u64 = 4 << 10;

/// The values of one read begin within this many bytes.
const READ_BYTES: u64 = 256 << 10;

/// The key is secret, so no client can craft a value that a restore mistakes for the backup's.
pub(crate) fn hash(tree: &Tree, value: &[u8]) -> (u64, u64) {
    let [key0, key1] = tree.config.hash_key;
    SipHasher13::new_with_keys(key0, key1).hash(value).as_u64()
}
