//! Interned ACLs. Most nodes of a tree share a handful.

use crate::AccessList;
use crate::footprint::acl_bytes;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use zk_types::Acl;

/// An index into the table.
pub(crate) type AclId = u32;

/// ACLs in use, with reference counts.
#[derive(Clone, Debug, Default)]
pub(crate) struct AclTable {
    entries: Vec<Entry>,
    free: Vec<AclId>,
    ids: BTreeMap<AccessList, AclId>,
    /// The estimated memory of the ACLs of live nodes.
    bytes: usize,
}

#[derive(Clone, Debug)]
struct Entry {
    acl: AccessList,
    references: u64,
    /// How many references belong to live nodes. The rest belong to a snapshot or a loader, and
    /// differ between servers.
    nodes: u32,
}

impl AclTable {
    /// Returns the id of `acl`, and increments its reference count.
    pub(crate) fn intern(&mut self, acl: &[Acl]) -> AclId {
        if let Some(&id) = self.ids.get(acl) {
            self.retain(id);
            return id;
        }
        let acl = AccessList::from(acl);
        let entry = Entry {
            acl: acl.clone(),
            references: 1,
            nodes: 0,
        };
        let id = match self.free.pop() {
            Some(id) => {
                *self.entry_mut(id) = entry;
                id
            }
            None => {
                self.entries.push(entry);
                AclId::try_from(self.entries.len() - 1).expect("fewer lists than nodes")
            }
        };
        self.ids.insert(acl, id);
        id
    }

    pub(crate) fn retain(&mut self, id: AclId) {
        self.entry_mut(id).references += 1;
    }

    /// Releases a reference to `id`; the last release frees the list.
    pub(crate) fn release(&mut self, id: AclId) {
        let entry = self.entry_mut(id);
        entry.references = entry
            .references
            .checked_sub(1)
            .expect("a list is released by its users only");
        if entry.references == 0 {
            let empty = AccessList::from(&[][..]);
            let acl = core::mem::replace(&mut entry.acl, empty);
            self.ids.remove(&acl);
            self.free.push(id);
        }
    }

    /// Counts a user of `id` as a live node.
    pub(crate) fn add_node(&mut self, id: AclId) {
        let entry = self.entry_mut(id);
        entry.nodes += 1;
        if entry.nodes == 1 {
            self.bytes += acl_bytes(self.get(id));
        }
    }

    /// Releases the reference of a live node.
    pub(crate) fn remove_node(&mut self, id: AclId) {
        let entry = self.entry_mut(id);
        entry.nodes -= 1;
        if entry.nodes == 0 {
            self.bytes -= acl_bytes(self.get(id));
        }
        self.release(id);
    }

    /// How many live nodes have this list.
    pub(crate) fn nodes_with(&self, acl: &[Acl]) -> u32 {
        self.ids.get(acl).map_or(0, |&id| self.nodes_of(id))
    }

    /// How many live nodes have the list with this id.
    pub(crate) fn nodes_of(&self, id: AclId) -> u32 {
        self.entry(id).nodes
    }

    /// The estimated memory of the ACLs of live nodes.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// The list in use that has these entries, or a new one.
    pub(crate) fn list_of(&self, entries: &[Acl]) -> AccessList {
        let known = self.ids.get_key_value(entries);
        known.map_or_else(|| AccessList::from(entries), |(list, _)| list.clone())
    }

    pub(crate) fn get(&self, id: AclId) -> &AccessList {
        &self.entry(id).acl
    }

    /// Number of different lists in use.
    pub(crate) fn len(&self) -> usize {
        self.ids.len()
    }

    fn entry(&self, id: AclId) -> &Entry {
        &self.entries[usize::try_from(id).expect("a u32 fits in usize")]
    }

    fn entry_mut(&mut self, id: AclId) -> &mut Entry {
        &mut self.entries[usize::try_from(id).expect("a u32 fits in usize")]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zk_types::Perms;

    #[test]
    fn a_list_is_kept_as_long_as_it_has_users() {
        let mut table = AclTable::default();
        let first = table.intern(&[Acl::world(Perms::ALL)]);
        let second = table.intern(&[Acl::world(Perms::READ)]);
        assert_eq!(table.intern(&[Acl::world(Perms::ALL)]), first);
        table.release(first);
        assert_eq!(&**table.get(first), &[Acl::world(Perms::ALL)]);
        table.release(first);
        assert_eq!(table.len(), 1);
        assert_eq!(table.intern(&[]), first);
        assert_eq!(&**table.get(second), &[Acl::world(Perms::READ)]);
    }
}
