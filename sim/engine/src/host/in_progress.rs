//! Tells what is in progress at a server.

use super::Host;
use sim_script::fault::InProgress;
use zab_core::Role;
use zk_types::Zxid;

impl Host {
    pub(crate) fn is_in(&self, state: InProgress) -> bool {
        let Some(replica) = self.replica() else {
            return false;
        };
        match state {
            InProgress::Bootstrap => {
                replica.applied() == Zxid::ZERO
                    && matches!(replica.role(), Role::LeadingPrepare { .. })
            }
            InProgress::Snapshot => self.is_writing("snapshot.tmp"),
            InProgress::SnapshotTransfer => self.is_writing("staged.tmp"),
            InProgress::Restore => self.restores.is_pending(),
            InProgress::Promotion => {
                let (current, proposed) = replica.known_members();
                let is_new = |(new, _)| current.voters().all(|(old, _)| old != new);
                proposed.is_some_and(|proposed| proposed.voters().any(is_new))
            }
            InProgress::SlicedTransaction => replica.is_applying(),
        }
    }
}
