//! The API of earlier releases.

use crate::links::Links;
use crate::store::{Copies, Loader, SnapshotPolicy, Store};
use wal::{Disk, Recovered, RecoveryError, WalConfig};
use zab_core::Zab;

impl Links {
    /// Does nothing.
    #[deprecated(note = "the list now comes as an effect, like any other input of the protocol")]
    pub fn update_first_members(&mut self, _: &mut Zab) {}
}

impl Store {
    /// As [`Store::open_listed`], with `copies` in place of the members.
    ///
    /// # Errors
    /// As [`Store::open_listed`].
    #[deprecated(note = "use `open_listed`, which also knows how new the configured members are")]
    pub fn open<D: Disk>(
        (config, copies): (&WalConfig, Copies),
        policy: SnapshotPolicy,
        disk: &mut D,
        new_storage_id: u64,
        loader: &mut dyn Loader,
    ) -> Result<(Store, Recovered), RecoveryError<D::Error>> {
        Store::recover(config, (copies, 0), policy, disk, new_storage_id, loader)
    }
}
