//! Tells before a start whether the data or only the config file lists the members.

use super::StoredState;
use super::replicated::StateLoader;
use wal::{Disk, RecoveryError, Wal};
use zab_core::ConfigRecord;
use zab_node::store::Loader;
use zk_types::{Membership, RecordBody, ServerId};
use znode_tree::TreeConfig;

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
        hash_key: [u64; 2],
    ) -> Result<bool, RecoveryError<D::Error>> {
        let mut loader = StateLoader::new(TreeConfig::new(hash_key));
        let preview = match Wal::preview(disk, me, &mut loader) {
            Ok(Some(preview)) => preview,
            // Another ID need not be a mistake: a standalone server's data may change its ID.
            Ok(None) | Err(RecoveryError::OtherServer { .. }) => return Ok(false),
            Err(error) => return Err(error),
        };
        let in_log = preview.records.iter().rev().find_map(|it| match &it.body {
            RecordBody::Config(body) => Some(ConfigRecord::decode(body)?.members),
            RecordBody::Marker | RecordBody::Txn(_) => None,
        });
        let newest = in_log.as_ref().or(loader.members());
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
