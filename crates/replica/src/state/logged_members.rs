//! Tells before a start whether the data or only the config file lists the members.

use super::StoredState;
use super::replicated::StateLoader;
use wal::{Disk, RecoveryError, Wal};
use zab_node::store::Loader;
use zk_types::{RecordBody, ServerId};
use znode_tree::TreeConfig;

impl StoredState {
    /// Whether the snapshot or the log of server `me` holds a member list. Changes no file.
    ///
    /// # Errors
    /// If the disk fails, or no server could start from the directories.
    #[doc(hidden)]
    pub fn holds_members<D: Disk>(
        disk: &mut D,
        me: ServerId,
        hash_key: [u64; 2],
    ) -> Result<bool, RecoveryError<D::Error>> {
        let mut loader = StateLoader::new(TreeConfig::new(hash_key));
        let records = match Wal::preview(disk, me, &mut loader) {
            // This need not be a mistake: a standalone server's data may change its ID.
            Err(RecoveryError::OtherServer { .. }) => return Ok(false),
            records => records?,
        };
        let is_in_log = (records.iter()).any(|it| matches!(it.body, RecordBody::Config(_)));
        Ok(is_in_log || loader.members().is_some())
    }
}
