//! Checks the replies that list children or descendants against the model's tree at the reply's
//! zxid (`stamp`).

use super::{Reader, is_same_set};
use sim_model::acl::perms;
use sim_model::bytes::{Bytes, Malformed};
use sim_model::keeper::List;
use sim_model::model::{Node, split};
use sim_model::wire::stat;
use std::collections::BTreeSet;

impl<'t> Reader<'t> {
    fn child(&self, parent: &str, name: &str) -> Option<&'t Node> {
        self.node(&format!("{}/{name}", parent.trim_end_matches('/')))
    }

    /// The names are distinct, are as many as the children, and name existing nodes.
    pub(super) fn names_are_right(
        &self,
        path: &str,
        bytes: &mut Bytes<'_>,
    ) -> Result<bool, Malformed> {
        let mut shown = bytes.words()?;
        let count = shown.len();
        shown.sort();
        shown.dedup();
        Ok(shown.len() == count
            && i32::try_from(count) == Ok(self.existing(path).children)
            && shown.iter().all(|name| self.child(path, name).is_some()))
    }

    /// A page has the children created before some transaction, the latest first: as many as were
    /// requested, and the rest of the last one's transaction.
    pub(super) fn page_is_right(
        &self,
        path: &str,
        names_max: i32,
        before: i64,
        bytes: &mut Bytes<'_>,
    ) -> Result<bool, Malformed> {
        let children = self.timeline.children(path, self.stamp);
        let children = children.map(|(name, child)| (child.czxid, name));
        let mut children: Vec<(u64, &str)> = children
            .filter(|(created, _)| before == 0 || *created < before.cast_unsigned())
            .collect();
        children.sort_by(|one, other| other.cmp(one));
        let enough = usize::try_from(names_max.max(1)).expect("not negative");
        let last = children.get(enough - 1).map_or(0, |(created, _)| *created);
        let (page, rest) = children.split_at(children.partition_point(|child| child.0 >= last));
        let next = if rest.is_empty() { 0 } else { last };
        let shown = bytes.words()?;
        let created = |name: &&str| self.child(path, name).map(|child| child.czxid);
        let is_in_order = shown.iter().rev().map(created).is_sorted();
        Ok(is_in_order
            && is_same_set(shown, page.iter().map(|(_, name)| *name).collect())
            && stat(bytes)? == self.existing(path).stat()
            && bytes.long()?.cast_unsigned() == next)
    }

    pub(super) fn listed(&self, list: &'t List) -> impl Iterator<Item = (&'t str, &'t Node)> {
        let children = self.timeline.children(&list.path, self.stamp);
        children.filter(|(_, child)| list.filter == 0 || (list.filter == 2) == (child.owner != 0))
    }

    /// Anything beyond a child's name needs READ on that child.
    pub(super) fn may_list(&self, list: &List) -> Result<(), i32> {
        self.check_permission(perms::READ, &list.path)?;
        if list.filter == 0 && list.details.unwrap_or_default() == (false, false) {
            return Ok(());
        }
        let mut listed = self.listed(list);
        listed.try_for_each(|(_, child)| child.allows(perms::READ, self.caller))
    }

    pub(super) fn list_is_right(
        &self,
        list: &List,
        bytes: &mut Bytes<'_>,
    ) -> Result<bool, Malformed> {
        let names = bytes.words()?;
        let listed = self.listed(list).map(|(name, _)| name).collect();
        let is_right =
            is_same_set(names.clone(), listed) && stat(bytes)? == self.existing(&list.path).stat();
        let Some((with_stats, with_data)) = list.details else {
            return Ok(is_right);
        };
        let children = |is_wanted: bool| {
            let names = names.iter().filter(move |_| is_wanted);
            names.filter_map(|name| self.child(&list.path, name))
        };
        let stats = children(with_stats).map(Node::stat);
        let data = children(with_data).map(|child| child.data.as_deref());
        Ok(is_right && stats.eq(bytes.list(stat)?) && data.eq(bytes.list(Bytes::buffer)?))
    }

    /// A recursive list has the shallowest descendants that the caller can reach through readable
    /// nodes.
    pub(super) fn subtree_is_right(
        &self,
        root: &str,
        paths_max: i32,
        bytes: &mut Bytes<'_>,
    ) -> Result<bool, Malformed> {
        let is_visible = |path: &&str| {
            let ancestors = std::iter::successors(Some(*path), |path| Some(split(path)?.0));
            let mut below_root = ancestors.take_while(|path| *path != root);
            below_root.all(|path| self.check_permission(perms::READ, path).is_ok())
        };
        let below = self.timeline.below(root, self.stamp).map(|(path, _)| path);
        let mut visible: BTreeSet<&str> = below.filter(is_visible).collect();
        let count = visible.len().min(paths_max.cast_unsigned() as usize);
        let shown = bytes.words()?;
        let are_visible = shown.iter().all(|path| visible.remove(path));
        let depth = |path: &&str| path.matches('/').count();
        let depths = shown.iter().map(depth);
        let is_in_order = depths.chain(visible.iter().map(depth).min()).is_sorted();
        Ok(shown.len() == count && are_visible && is_in_order)
    }
}
