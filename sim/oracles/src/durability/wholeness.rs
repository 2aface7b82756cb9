//! Tracks a member that is not *whole*: its disk lacks records or its promise. Such a server runs
//! as an amnesiac with an empty log, and leaves its files alone until a leader offers it an epoch.
//! Then it sets them aside, and is like a server with a new disk.

use super::{Damage, Durability, LogState};
use crate::quorum_model::bit;
use crate::rule::Rule;
use crate::violation::Violation;
use zab_core::Summary;
use zk_types::{Standing, Zxid};

/// The verdict of a server's last start, and what has followed from it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Wholeness {
    Whole,
    /// It is not whole, and must not change its disk.
    Waiting,
    /// A leader has offered it an epoch, so it may set its files aside.
    Offered,
    /// It has begun to do so.
    Replacing,
}

impl Durability {
    /// Checks the verdict of a start. Only a fault can leave a server less than whole.
    pub(crate) fn check_verdict(
        &mut self,
        server: usize,
        zab: &Summary,
        is_whole: bool,
        has_read_failed: bool,
    ) -> Result<(), Violation> {
        let is_new = zab.standing == Standing::Fresh && zab.last == Zxid::ZERO;
        if self.wholeness[server] == Wholeness::Replacing && is_whole && is_new {
            // It crashed between its old files and its new ones.
            self.on_replaced(server);
        }
        self.wholeness[server] = Wholeness::Whole;
        if self.lacks_promise(server) {
            self.check_amnesia_detected(server, zab)?;
        }
        if is_whole {
            return Ok(());
        }
        if !self.is_corrupt(server) && !self.lost_promise[server] && !has_read_failed {
            let what = "is not whole, and no fault has damaged its disk";
            return Err(Rule::CrashRecovery.violated_by(server, what));
        }
        self.wholeness[server] = Wholeness::Waiting;
        self.kept_epoch[server] = zab.accepted.0;
        self.check_empty(server, zab)
    }

    /// Whether the log has an epoch that the disk does not show to be promised.
    fn lacks_promise(&self, server: usize) -> bool {
        let image = &self.images[server];
        let accepted = image.promise.map_or(0, |promise| promise.accepted);
        image.last() >> 32 > u64::from(accepted)
    }

    /// Until it sets its files aside, a server that is not whole uses none of them.
    pub(super) fn check_empty(&self, server: usize, zab: &Summary) -> Result<(), Violation> {
        if let Wholeness::Whole | Wholeness::Replacing = self.wholeness[server] {
            return Ok(());
        }
        Rule::AmnesiaDetected.checked();
        // A leader's records wait in memory for the new files.
        let is_empty = zab.last == Zxid::ZERO || self.wholeness[server] == Wholeness::Offered;
        if zab.standing == Standing::Amnesiac && is_empty && zab.durable == Zxid::ZERO {
            return Ok(());
        }
        let (standing, last) = (super::promise_of(zab).standing, zab.last);
        let what = format!("is not whole, and runs as {standing} with a log up to {last:?}");
        Err(Rule::AmnesiaDetected.violated_by(server, &what))
    }

    pub(crate) fn is_whole(&self, server: usize) -> bool {
        self.wholeness[server] == Wholeness::Whole
    }

    /// The epoch that a server need not store before it uses it.
    pub(super) fn accepted(&self, server: usize) -> u32 {
        let stored = self.images[server].promise.map_or(0, |it| it.accepted);
        if self.is_whole(server) {
            stored
        } else {
            stored.max(self.kept_epoch[server])
        }
    }

    pub(crate) fn on_epoch_offered(&mut self, server: usize) {
        if self.wholeness[server] == Wholeness::Waiting {
            self.wholeness[server] = Wholeness::Offered;
        }
    }

    /// A server asks for a disk task other than a verdict. Without a leader, its files may be the
    /// only copy of a write.
    pub(crate) fn check_disk_task(&mut self, server: usize) -> Result<(), Violation> {
        match self.wholeness[server] {
            Wholeness::Whole | Wholeness::Replacing => Ok(()),
            Wholeness::Waiting => {
                let what = "is not whole, and uses its disk before a leader offers it an epoch";
                Err(Rule::UndoneLeavesNoTrace.violated_by(server, what))
            }
            Wholeness::Offered => {
                Rule::UndoneLeavesNoTrace.checked();
                self.wholeness[server] = Wholeness::Replacing;
                self.damage[server] = Damage::Started;
                self.logs[server] = LogState::unknown();
                Ok(())
            }
        }
    }

    /// A server that was not whole has set its files aside. No old damage excuses its new ones.
    pub(crate) fn on_replaced(&mut self, server: usize) {
        let marked_new = self.marked_new;
        self.on_disk_lost(server);
        self.marked_new = marked_new;
        self.corrupt[server].clear();
        self.repairing &= !bit(server);
    }
}
