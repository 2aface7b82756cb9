//! A backup whose large values stay outside the memory, so that a server can hold it beside its own
//! tree.

use crate::Tree;
use crate::node::NodeIndex;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt::Debug;
use core::panic::RefUnwindSafe;
use siphasher::sip128::SipHasher13;
use zk_types::Bytes;

/// A shorter value takes no more memory than its place in the spool would.
pub(crate) const SPOOLED_BYTES_MIN: usize = 32;

/// Server only: storage for the bytes from [`crate::Loader::take_spooled`], such as a temporary
/// file.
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
    pub(crate) node: NodeIndex,
    pub(crate) length: u32,
    pub(crate) offset: u64,
    pub(crate) hash: (u64, u64),
}

/// Server only: the znodes of a backup, for a [`crate::Restoration`].
#[derive(Clone, Debug)]
pub struct Backup {
    /// A node with a spooled value has no data here.
    pub(crate) tree: Tree,
    /// In the order of the nodes.
    pub(crate) spooled: Vec<Spooled>,
    pub(crate) spool: Arc<dyn Spool>,
    pub(crate) memory_bytes: u64,
}

impl From<Tree> for Backup {
    fn from(tree: Tree) -> Backup {
        Backup {
            memory_bytes: tree.memory_bytes(),
            tree,
            spooled: Vec::new(),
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
        let at = self.spooled.binary_search_by_key(&node, |it| it.node);
        Some(self.spooled[at.ok()?])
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

    pub(crate) fn load(&self, spooled: Spooled) -> Result<Bytes, String> {
        let mut value = alloc::vec![0; spooled.length as usize];
        self.spool.read(spooled.offset, &mut value)?;
        if hash(&self.tree, &value) != spooled.hash {
            return Err("the temporary copy of the backup is corrupt; check the disk".into());
        }
        Ok(value.into())
    }
}

/// The key is secret, so no client can craft a value that a restore mistakes for the backup's.
pub(crate) fn hash(tree: &Tree, value: &[u8]) -> (u64, u64) {
    let [key0, key1] = tree.config.hash_key;
    SipHasher13::new_with_keys(key0, key1).hash(value).as_u64()
}
