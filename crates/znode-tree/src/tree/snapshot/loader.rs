//! Loads a tree from a snapshot, which may be arbitrarily corrupt.

use super::backup::{self, Backup, SPOOLED_BYTES_MIN, Spool, Spooled, SpooledValues};
use super::damage::{Damage, LoadError};
use super::linking::Linker;
use super::node_record::{self, NodeRecord};
use super::pruning::{Held, Pruner, Verdict};
use super::record::{FORMAT, PREFIX_BYTES, RECORD_BYTES_MAX, Record, TIME_ID};
use crate::TreeConfig;
use crate::footprint::acl_bytes;
use crate::node::{NO_NODE, Node, NodeIndex, ROOT, kind_of_owner};
use crate::tree::Tree;
use crate::usage::Usage;
use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use smol_str::SmolStr;
use zk_types::{Acl, Bytes, NodeKind, WallTime, ZnodePath, Zxid};

/// Builds a tree from a snapshot's bytes, which may be split at any offset.
///
/// Nodes are stored directly in their final slots. Memory grows only with the bytes pushed, never
/// with a length that they declare.
#[derive(Clone, Debug)]
pub struct Loader {
    tree: Tree,
    /// The offset of the current record.
    offset: u64,
    /// The beginning of a record whose end was not pushed yet.
    partial: Vec<u8>,
    phase: Phase,
    header: Header,
    /// The number of node records so far, and the lowest slot that the next one may have.
    nodes: u64,
    next_slot: u64,
    linker: Linker,
    /// Set if only a subtree is wanted.
    pruner: Option<Pruner>,
    acls: BTreeMap<u32, u32>,
    quotas: Vec<(Box<str>, Usage)>,
    failed: Option<LoadError>,
    /// Set for a backup.
    spooling: Option<Spooling>,
}

/// A node's slot, and its entries in the path index and the linker.
const LOADED_NODE_BYTES: usize = 144;

#[derive(Clone, Debug, Default)]
struct Spooling {
    values: SpooledValues,
    untaken: Vec<u8>,
    length: u64,
    /// The ACLs, and the nodes with their names and short values.
    memory_bytes: usize,
}

impl Spooling {
    /// Counts a node, and moves its value to the spool unless that is short.
    fn add(&mut self, tree: &Tree, record: &NodeRecord<'_>) -> Option<Spooled> {
        self.memory_bytes += LOADED_NODE_BYTES + record.name.len();
        let value = record.data?;
        self.memory_bytes += value.len().min(SPOOLED_BYTES_MIN);
        if value.len() < SPOOLED_BYTES_MIN {
            return None;
        }
        let spooled = Spooled {
            length: u32::try_from(value.len()).expect("a record's length is bounded"),
            offset: self.length,
            hash: backup::hash(tree, value),
        };
        self.length += value.len() as u64;
        self.untaken.extend_from_slice(value);
        Some(spooled)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    BeforeHead,
    Quotas,
    Nodes,
    Ended,
}

/// The values in the snapshot's header, which are verified at the end.
#[derive(Clone, Copy, Debug, Default)]
struct Header {
    zxid: Zxid,
    digest: u64,
    nodes: u64,
}

impl Loader {
    /// A loader at the start of a snapshot.
    pub fn new(config: TreeConfig) -> Self {
        Loader {
            tree: Tree::without_nodes(config),
            offset: 0,
            partial: Vec::new(),
            phase: Phase::BeforeHead,
            header: Header::default(),
            nodes: 0,
            next_slot: 0,
            linker: Linker::default(),
            pruner: None,
            acls: BTreeMap::new(),
            quotas: Vec::new(),
            failed: None,
            spooling: None,
        }
    }

    /// A loader that keeps no large values. End it with [`Loader::finish_backup`]. It cannot check
    /// the tree's digest, so verify the checksums of the file.
    #[doc(hidden)]
    pub fn for_backup(config: TreeConfig) -> Self {
        Loader {
            spooling: Some(Spooling::default()),
            ..Loader::new(config)
        }
    }

    /// Keeps only the subtree at `path`, its ancestors and `/zookeeper`. The other nodes are
    /// checked all the same. The tree's counters and digest, and the ancestors' numbers of children,
    /// cover only what is kept.
    ///
    /// # Panics
    /// If bytes were pushed already.
    #[doc(hidden)]
    #[must_use]
    pub fn only(self, path: &str) -> Self {
        assert_eq!(self.phase, Phase::BeforeHead, "no node was loaded yet");
        Loader {
            pruner: (path != "/").then(|| Pruner::new(path)),
            ..self
        }
    }

    /// The bytes to append to the backup's [`Spool`].
    #[doc(hidden)]
    pub fn take_spooled(&mut self) -> Vec<u8> {
        let untaken = self.spooling.as_mut().map(|it| &mut it.untaken);
        untaken.map_or_default(core::mem::take)
    }

    /// The estimated memory of a backup so far, in bytes.
    #[doc(hidden)]
    pub fn backup_bytes(&self) -> u64 {
        let nodes = self.spooling.as_ref().map_or(0, |it| it.memory_bytes);
        (nodes + self.pruner.as_ref().map_or(0, Pruner::bytes) + self.partial.len()) as u64
    }

    /// The backup, once all bytes were pushed, and all spooled bytes were appended to `spool`.
    ///
    /// # Errors
    /// As [`Loader::finish`].
    #[doc(hidden)]
    pub fn finish_backup(mut self, spool: Arc<dyn Spool>) -> Result<Backup, LoadError> {
        let spooled = self
            .spooling
            .as_mut()
            .map(|it| core::mem::take(&mut it.values));
        Ok(Backup {
            memory_bytes: self.backup_bytes(),
            tree: self.finish()?,
            spooled: spooled.unwrap_or_default(),
            spool,
        })
    }

    /// Parses the next bytes.
    ///
    /// # Errors
    /// The first corruption found. Later calls return the same error.
    pub fn push(&mut self, bytes: &[u8]) -> Result<(), LoadError> {
        match self.failed {
            Some(error) => Err(error),
            None => self.parse_bytes(bytes).map_err(|damage| self.fail(damage)),
        }
    }

    /// The tree, once all bytes were pushed.
    ///
    /// # Errors
    /// When the snapshot is incomplete or inconsistent.
    pub fn finish(mut self) -> Result<Tree, LoadError> {
        if let Some(error) = self.failed {
            return Err(error);
        }
        match self.complete() {
            Ok(()) => Ok(self.tree),
            Err(damage) => Err(self.fail(damage)),
        }
    }

    fn fail(&mut self, damage: Damage) -> LoadError {
        let error = LoadError {
            at: self.offset,
            damage,
        };
        self.failed = Some(error);
        error
    }

    fn parse_bytes(&mut self, mut bytes: &[u8]) -> Result<(), Damage> {
        while !bytes.is_empty() {
            if self.partial.is_empty()
                && let Some(length) = record_length(bytes)?
                && let Some((record, rest)) = bytes.split_at_checked(length)
            {
                self.load_record(&record[PREFIX_BYTES..])?;
                self.offset += u64::try_from(length).expect("a record's length is bounded");
                bytes = rest;
                continue;
            }
            let wanted = record_length(&self.partial)?.unwrap_or(PREFIX_BYTES);
            let (taken, rest) = bytes.split_at(bytes.len().min(wanted - self.partial.len()));
            self.partial.extend_from_slice(taken);
            bytes = rest;
            if record_length(&self.partial)? == Some(self.partial.len()) {
                let record = core::mem::take(&mut self.partial);
                self.load_record(&record[PREFIX_BYTES..])?;
                self.offset += u64::try_from(record.len()).expect("a record's length is bounded");
            }
        }
        Ok(())
    }

    fn load_record(&mut self, bytes: &[u8]) -> Result<(), Damage> {
        if bytes.first() == Some(&node_record::TAG) {
            let record = NodeRecord::read(bytes).ok_or(Damage::Undecodable)?;
            return match self.phase {
                Phase::Nodes => self.load_node(&record),
                Phase::BeforeHead | Phase::Quotas | Phase::Ended => Err(Damage::Order),
            };
        }
        let (record, rest) =
            postcard::take_from_bytes::<Record<'_>>(bytes).map_err(|_| Damage::Undecodable)?;
        if !rest.is_empty() {
            return Err(Damage::Undecodable);
        }
        match (self.phase, record) {
            (
                Phase::BeforeHead,
                Record::Head {
                    format,
                    zxid,
                    digest,
                    nodes,
                },
            ) => {
                if format != FORMAT {
                    return Err(Damage::Format);
                }
                self.header = Header {
                    zxid,
                    digest,
                    nodes,
                };
                self.phase = Phase::Quotas;
                Ok(())
            }
            (Phase::Quotas, Record::Quota { path, count, bytes }) => {
                if path == "/" || ZnodePath::validate(path).is_err() {
                    return Err(Damage::Quota);
                }
                self.quotas.push((Box::from(path), Usage { count, bytes }));
                Ok(())
            }
            (
                Phase::Quotas,
                Record::Acl {
                    id: TIME_ID,
                    entries,
                },
            ) => {
                let millis = entries.first().and_then(|it| it.id.parse().ok());
                self.tree.last_time = Some(WallTime(millis.ok_or(Damage::Undecodable)?));
                self.phase = Phase::Nodes;
                Ok(())
            }
            (Phase::Quotas | Phase::Nodes, Record::Acl { id, entries }) => {
                self.phase = Phase::Nodes;
                self.load_acl(id, &entries)
            }
            (Phase::Nodes, Record::End) => {
                self.phase = Phase::Ended;
                Ok(())
            }
            (
                Phase::BeforeHead | Phase::Quotas | Phase::Nodes | Phase::Ended,
                Record::Head { .. } | Record::Quota { .. } | Record::Acl { .. } | Record::End,
            ) => Err(Damage::Order),
        }
    }

    /// The loader holds a reference to every ACL until the end, so no list is freed.
    fn load_acl(&mut self, id: u32, entries: &[Acl]) -> Result<(), Damage> {
        let interned = self.tree.acls.intern(entries);
        if let Some(spooling) = &mut self.spooling {
            spooling.memory_bytes += acl_bytes(self.tree.acls.get(interned));
        }
        match self.acls.insert(id, interned) {
            None => Ok(()),
            Some(_) => Err(Damage::AclId),
        }
    }

    fn load_node(&mut self, record: &NodeRecord<'_>) -> Result<(), Damage> {
        if self.nodes == 0 {
            if record.index != ROOT || record.parent != NO_NODE || !record.name.is_empty() {
                return Err(Damage::Order);
            }
        } else {
            if u64::from(record.index) < self.next_slot {
                return Err(Damage::Order);
            }
            if !ZnodePath::is_name(record.name) {
                return Err(Damage::Name);
            }
        }
        (self.nodes, self.next_slot) = (self.nodes + 1, u64::from(record.index) + 1);
        match kind_of_owner(record.owner) {
            NodeKind::Ttl(0) => return Err(Damage::Kind),
            NodeKind::Ephemeral(_) if record.children > 0 => return Err(Damage::Children),
            NodeKind::Persistent
            | NodeKind::Ephemeral(_)
            | NodeKind::Container
            | NodeKind::Ttl(_) => {}
        }
        let acl = *self.acls.get(&record.acl).ok_or(Damage::AclId)?;
        let mut node = Node {
            name: SmolStr::new(record.name),
            data: None.into(),
            czxid: record.czxid,
            mzxid: record.mzxid,
            pzxid: record.pzxid,
            ctime: record.ctime,
            mtime: record.mtime,
            owner: record.owner,
            version: record.version,
            cversion: record.cversion,
            aversion: record.aversion,
            parent: record.parent,
            first_child: NO_NODE,
            next_sibling: NO_NODE,
            previous_sibling: NO_NODE,
            children: record.children,
            acl,
            path_hash: 0,
        };
        if self.pruner.is_none() {
            let spooled = self.store_value(record, &mut node);
            return self.keep(record.index, (node, spooled));
        }
        let verdict = self.judge(record.index, &mut node, record.data)?;
        if verdict != Verdict::Drop {
            let spooled = self.store_value(record, &mut node);
            self.follow(verdict, record.index, (node, spooled))?;
        }
        while let Some((slot, (mut node, spooled))) = self.pruner.as_mut().and_then(Pruner::release)
        {
            let data = node.data.clone();
            let verdict = self.judge(slot, &mut node, data.as_deref())?;
            self.follow(verdict, slot, (node, spooled))?;
        }
        Ok(())
    }

    /// Puts the record's value in the node, or else in the spool.
    #[inline]
    fn store_value(&mut self, record: &NodeRecord<'_>, node: &mut Node) -> Option<Spooled> {
        let spooled = self
            .spooling
            .as_mut()
            .and_then(|it| it.add(&self.tree, record));
        if spooled.is_none() {
            node.data = record.data.map(Bytes::from).into();
        }
        spooled
    }

    #[inline]
    fn keep(&mut self, slot: NodeIndex, (node, spooled): Held) -> Result<(), Damage> {
        if let Some((spooling, spooled)) = self.spooling.as_mut().zip(spooled) {
            spooling.values.push(self.tree.nodes.slots(), spooled);
        }
        self.tree.acls.retain(node.acl);
        self.linker.push(&mut self.tree, slot, node)
    }

    fn judge(
        &mut self,
        slot: NodeIndex,
        node: &mut Node,
        data: Option<&[u8]>,
    ) -> Result<Verdict, Damage> {
        let pruner = self.pruner.as_mut().expect("only a subtree is wanted");
        let digested = self.spooling.is_none().then(|| data.unwrap_or_default());
        pruner.judge(&self.tree, (slot, node), digested)
    }

    fn follow(&mut self, verdict: Verdict, slot: NodeIndex, held: Held) -> Result<(), Damage> {
        match verdict {
            Verdict::Keep => return self.keep(self.tree.nodes.slots(), held),
            Verdict::Hold => self
                .pruner
                .as_mut()
                .expect("it gave the verdict")
                .hold(slot, held),
            Verdict::Drop => {}
        }
        Ok(())
    }

    fn complete(&mut self) -> Result<(), Damage> {
        if self.phase != Phase::Ended || !self.partial.is_empty() {
            return Err(Damage::Incomplete);
        }
        if self.nodes == 0 || self.nodes != self.header.nodes {
            return Err(Damage::NodeCount);
        }
        let whole_digest = self.pruner.take().map(Pruner::finish).transpose()?;
        if whole_digest.is_some() {
            self.linker.excuse_missing_children();
        }
        core::mem::take(&mut self.linker).finish(&mut self.tree)?;
        for &interned in self.acls.values() {
            self.tree.acls.release(interned);
        }
        // The digest and the quotas depend on the values.
        if self.spooling.is_some() {
            self.quotas.clear();
        } else if whole_digest.unwrap_or_else(|| self.tree.digest()) != self.header.digest {
            return Err(Damage::Digest);
        }
        for path in ["/zookeeper", "/zookeeper/quota", "/zookeeper/config"] {
            self.tree.find(path).ok_or(Damage::BuiltIn)?;
        }
        for (path, usage) in &self.quotas {
            if !self.tree.restore_quota(path, *usage) {
                return Err(Damage::Quota);
            }
        }
        self.tree.last_zxid = self.header.zxid;
        Ok(())
    }
}

/// The length of the first record, including its prefix; `None` if the prefix is incomplete.
fn record_length(bytes: &[u8]) -> Result<Option<usize>, Damage> {
    let Some(prefix) = bytes.first_chunk::<PREFIX_BYTES>() else {
        return Ok(None);
    };
    let length = usize::try_from(u32::from_be_bytes(*prefix)).expect("a u32 fits in usize");
    if length == 0 || length > RECORD_BYTES_MAX {
        return Err(Damage::Length);
    }
    Ok(Some(PREFIX_BYTES + length))
}
