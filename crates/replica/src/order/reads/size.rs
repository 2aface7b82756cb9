//! Predicts whether the reply to a read is large, without building it.

use super::budget::STAT_BYTES;
use zk_proto::{KeeperRead, ReadOp, Request};
use zk_types::{Identity, RawPath};
use znode_tree::Tree;

/// The length prefix of a name.
const PREFIX_BYTES: usize = 4;

pub(crate) struct ReplySize<'a> {
    pub(crate) tree: &'a Tree,
    pub(crate) identities: &'a [Identity],
    /// Counting stops above this size.
    pub(crate) small_bytes: usize,
}

impl ReplySize<'_> {
    pub(crate) fn is_large(&self, request: &Request<'_>) -> bool {
        let bytes = match request {
            Request::GetData { path, .. } => self.data(path),
            Request::GetChildren { path, .. } | Request::GetChildren2 { path, .. } => {
                self.names(path)
            }
            Request::GetChildrenPage(page) => self.names(&page.path),
            Request::MultiRead(parts) => {
                self.sum(parts.iter().map(|part| STAT_BYTES + self.part(part)))
            }
            Request::Keeper(read) => self.keeper(read),
            // These replies contain neither data nor children.
            Request::Write(_)
            | Request::Ping
            | Request::Exists { .. }
            | Request::GetAcl { .. }
            | Request::GetAllChildrenNumber { .. }
            | Request::GetEphemerals { .. }
            | Request::Sync { .. }
            | Request::CheckWatches { .. }
            | Request::RemoveWatches { .. }
            | Request::AddWatch { .. }
            | Request::Sasl { .. }
            | Request::SetWatches(_)
            | Request::Auth(_)
            | Request::WhoAmI
            | Request::Reconfig(_) => 0,
        };
        bytes > self.small_bytes
    }

    fn part(&self, part: &ReadOp<'_>) -> usize {
        match part {
            ReadOp::GetData { path, .. } => self.data(path),
            ReadOp::GetChildren { path, .. } | ReadOp::GetChildren2 { path, .. } => {
                self.names(path)
            }
            ReadOp::Exists { .. } => 0,
            ReadOp::Keeper(read) => self.keeper(read),
        }
    }

    fn keeper(&self, read: &KeeperRead<'_>) -> usize {
        match read {
            KeeperRead::List { path, .. } => self.names(path),
            // Measuring these would take as long as answering them.
            KeeperRead::ListWithStatsAndData { .. } | KeeperRead::ListRecursive { .. } => {
                self.small_bytes + 1
            }
            KeeperRead::CheckNotExists { .. } | KeeperRead::CheckStat { .. } => 0,
        }
    }

    fn data(&self, path: &RawPath<'_>) -> usize {
        let stat = path.as_deref().and_then(|path| self.tree.stat(path));
        stat.map_or(0, |stat| usize::try_from(stat.data_length).unwrap_or(0))
    }

    fn names(&self, path: &RawPath<'_>) -> usize {
        let found = path
            .as_deref()
            .and_then(|path| self.tree.children(path, self.identities).ok());
        found.map_or(0, |(names, _)| {
            self.sum(names.map(|name| PREFIX_BYTES + name.len()))
        })
    }

    fn sum(&self, mut sizes: impl Iterator<Item = usize>) -> usize {
        let mut sum = 0;
        while sum <= self.small_bytes
            && let Some(bytes) = sizes.next()
        {
            sum += bytes;
        }
        sum
    }
}
