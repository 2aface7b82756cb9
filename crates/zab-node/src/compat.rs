//! The API of earlier releases.
#![expect(deprecated, reason = "released names stay")]

use crate::links::{Links, Waiting};
use crate::store::{Listed, Loader, SnapshotPolicy, Store};
use core::time::Duration;
use wal::{Disk, Recovered, RecoveryError, WalConfig};
use zab_core::{LearnerSummary, Zab};
use zk_types::{Instant, Membership, ServerId};

/// Where there may be copies of the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
#[deprecated(note = "use `Store::open_listed`")]
pub enum Copies {
    /// Nowhere: the server is standalone.
    Nowhere,
    /// On the voters that the log names: the configuration file names no other voter.
    WhereTheLogSays,
    /// On other voters.
    Elsewhere,
}

impl Copies {
    /// For the server `me`, whose configuration file lists these members.
    pub fn of(listed: &Membership, me: ServerId) -> Copies {
        if listed.is_empty() {
            Copies::Nowhere
        } else if Listed::of(listed, me) == Listed::OtherVoters {
            Copies::Elsewhere
        } else {
            Copies::WhereTheLogSays
        }
    }
}

/// Whether the leader and its synchronised learners form a quorum of the second list.
#[deprecated(note = "use `zab_core::Zab::may_propose_members` or `zab_core::has_synced_quorum`")]
pub fn has_synced_quorum(
    members: (&Membership, &Membership),
    leader: ServerId,
    learners: &[LearnerSummary],
) -> bool {
    zab_core::has_synced_quorum(members, leader, learners)
}

impl Links {
    /// Does nothing.
    #[deprecated(note = "the list now comes as an effect, like any other input of the protocol")]
    #[doc(hidden)]
    pub fn update_first_members(&mut self, _: &mut Zab) {}

    /// Explains why this server does not serve, if a report is due. Call it only while the server
    /// does not serve.
    #[deprecated(note = "use `Links::take_due_report` and `Links::waiting`")]
    #[doc(hidden)]
    pub fn report_waiting(
        &mut self,
        now: Instant,
        zab: &Zab,
        sync_age: Option<Duration>,
    ) -> Option<Waiting> {
        let is_due = self.take_due_report(now);
        is_due.then(|| self.waiting(now, zab, false, sync_age))?
    }
}

impl Store {
    /// As [`Store::open_listed`], with `copies` in place of the members.
    ///
    /// # Errors
    /// As [`Store::open_listed`].
    #[deprecated(note = "use `open_listed`, which also knows how new the configured members are")]
    #[doc(hidden)]
    pub fn open<D: Disk>(
        (config, copies): (&WalConfig, Copies),
        policy: SnapshotPolicy,
        disk: &mut D,
        new_storage_id: u64,
        loader: &mut dyn Loader,
    ) -> Result<(Store, Recovered), RecoveryError<D::Error>> {
        let listed = match copies {
            Copies::Nowhere => Listed::Nobody,
            Copies::WhereTheLogSays => Listed::NoOtherVoter,
            Copies::Elsewhere => Listed::OtherVoters,
        };
        Store::recover(config, (listed, 0), policy, disk, new_storage_id, loader)
    }
}
