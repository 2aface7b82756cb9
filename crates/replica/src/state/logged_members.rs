//! Tells before a start whether the data or only the config file lists the members.

use super::StoredState;
use super::replicated::Head;
use wal::{Disk, RecoveryError, Refused, SnapshotSink, Wal};
use zab_core::ConfigRecord;
use zk_types::{Membership, RecordBody, ServerId, SnapshotMeta};

impl StoredState {
    /// Whether server `me` can safely start from a config file that lists it as the only voter,
    /// because a member list in its data overrides or confirms that. Changes no file.
    ///
    /// # Errors
    /// If the disk fails, no server could start from the directories, or such a list may be in a
    /// damaged or missing part of the data.
    #[doc(hidden)]
    pub fn allows_sole_voter_file<D: Disk>(
        disk: &mut D,
        me: ServerId,
    ) -> Result<bool, RecoveryError<D::Error>> {
        let mut snapshot = WithoutTree::default();
        let preview = match Wal::preview(disk, me, &mut snapshot) {
            Ok(Some(preview)) => preview,
            // Another ID need not be a mistake: a standalone server's data may change its ID.
            Ok(None) | Err(RecoveryError::OtherServer { .. }) => return Ok(false),
            Err(error) => return Err(error),
        };
        let in_log = preview.records.iter().rev().find_map(|it| match &it.body {
            RecordBody::Config(body) => Some(ConfigRecord::decode(body)?.members),
            RecordBody::Marker | RecordBody::Txn(_) => None,
        });
        let newest = in_log.as_ref().or(snapshot.0.members.as_ref());
        let votes_alone = |list: &Membership| list.voters().map(|(id, _)| id).eq([me]);
        // In a bootstrap, the file overrides the logged list. If any list were enough:
        // 1. A's log names the voters A, B and C. A is refounded, or runs standalone.
        // 2. An edit of A's file calls B and C observers.
        // 3. A leads alone, beside the leader of B and C.
        if newest.is_some_and(|list| !preview.bootstraps || votes_alone(list)) {
            return Ok(true);
        }
        preview.damage.map_or(Ok(false), Err)
    }
}

/// Skips a snapshot's tree. The allocator would still hold its pages when the start builds the tree
/// again, so a server near its memory limit would need twice that memory.
#[derive(Default)]
struct WithoutTree(Head);

impl SnapshotSink for WithoutTree {
    fn begin(&mut self, _: &SnapshotMeta) {
        self.discard();
    }

    fn body(&mut self, bytes: &[u8]) -> Result<(), Refused> {
        self.0.push(bytes, |_| Ok(()))
    }

    fn end(&mut self) -> Result<(), Refused> {
        Ok(())
    }

    fn discard(&mut self) {
        self.0 = Head::default();
    }
}
