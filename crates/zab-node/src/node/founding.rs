//! Tells the first start of a sole voter from a start after it has lost its disk.
//!
//! The two look the same, so the first needs a mark on the disk, which is lost with the data.
//! Otherwise:
//!
//! 1. A begins as the only voter. B and C are added, and A's list stays as it was.
//! 2. A loses its disk, and starts again.
//! 3. It leads a new, empty cluster beside that of B and C, and both acknowledge commands.

use super::{Node, Settings, StartError, StateMachine, marks};
use alloc::collections::{BTreeSet, VecDeque};
use alloc::format;
use alloc::string::String;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use wal::{Disk, Recovered, Unread, Wal};
use zab_core::io::Message;
use zab_core::{LinkId, Notification};
use zk_types::{Epoch, ServerId, Standing, Zxid, mutant};

/// Marks an unused disk as that of a new cluster's node, and starts nothing. A node that is the
/// only voter in [`Settings::members`] does not [start](crate::Node::start) from an empty disk
/// without this. With more voters it is optional, and has the effect of [`Settings::is_new`].
///
/// Make it a separate step, which an operator takes once. **Never call it because the disk is
/// empty:** a node that has lost its disk would then bootstrap a second cluster.
///
/// # Errors
/// When a setting is invalid, the disk fails, or it was used or marked before.
pub fn found<D: Disk>(settings: &Settings, disk: &mut D) -> Result<(), StartError<D::Error>> {
    settings.validate().map_err(StartError::Settings)?;
    if !Wal::is_unused(disk, settings.me)? {
        return Err(StartError::AlreadyUsed);
    }
    let storage_id = ChaCha8Rng::from_seed(settings.seed).next_u64();
    let file = marks::file(mark_name(storage_id));
    marks::run(
        disk,
        &file,
        marks::creation(&file, "This directory may bootstrap a new cluster.\n"),
    )?;
    // The identity comes last, so after a crash the disk is either marked or still unused.
    Wal::recover(settings.wal(), disk, storage_id, &mut Unread)?;
    Ok(())
}

/// With the storage id, the mark means nothing to files that replace the ones that it was made for.
fn mark_name(storage_id: u64) -> String {
    format!("founded.{storage_id:016x}")
}

fn is_sole_voter(settings: &Settings) -> bool {
    mutant!("founder-needs-no-mark", return false);
    settings.members.keys().eq([&settings.me])
}

/// Call this before recovery, which would leave files on the disk.
pub(super) fn refuse_unused_disk<D: Disk>(
    settings: &Settings,
    disk: &mut D,
) -> Result<(), StartError<D::Error>> {
    if is_sole_voter(settings) && Wal::is_unused(disk, settings.me)? {
        return Err(StartError::NotFounded);
    }
    Ok(())
}

/// Whether this node may bootstrap a cluster with a majority of other marked nodes. Refuses a sole
/// voter whose files are only those of an earlier start with another list.
pub(super) fn check_mark<D: Disk>(
    settings: &Settings,
    disk: &mut D,
    recovered: &Recovered,
) -> Result<bool, StartError<D::Error>> {
    if !recovered.is_empty() || recovered.promise.standing != Standing::Fresh {
        return Ok(false);
    }
    let name = mark_name(recovered.identity.storage_id);
    let is_marked = marks::list(disk)?.iter().any(|file| file.name == name);
    if !is_sole_voter(settings) {
        return Ok(is_marked);
    }
    // A promise shows that the bootstrap has begun, or that an operator has called `refound`.
    if !is_marked && recovered.promise.accepted == Epoch(0) {
        return Err(StartError::NotFounded);
    }
    Ok(false)
}

/// Enough for one link to each peer. Older ones are closed.
const WITHHELD_MAX: usize = 256;

/// What a node keeps while it misses its volume.
#[derive(Default)]
pub(super) struct Unmounted {
    /// The peers whose last notification has offered data.
    peers_with_data: BTreeSet<ServerId>,
    withheld: VecDeque<(LinkId, Message)>,
}

impl<M: StateMachine> Node<M> {
    /// Whether this node has served before, and has no data.
    pub(super) fn misses_its_volume(&self) -> bool {
        self.settings.has_served && self.zab.last_zxid() == Zxid::ZERO
    }

    /// A node that misses its volume avoids peers that offer an empty cluster. Otherwise:
    ///
    /// 1. All nodes start before their volumes are mounted.
    /// 2. All are empty, so they bootstrap a cluster, and answer reads from an empty state.
    fn avoids_empty_peers(&self) -> bool {
        mutant!("unmounted-nodes-found-a-cluster", return false);
        self.misses_its_volume()
    }

    /// Whether the protocol may see a notification. A leader is no longer fresh, and a restored node
    /// votes for its data, so both pass.
    pub(super) fn admits(&mut self, from: ServerId, notification: &Notification) -> bool {
        if !self.avoids_empty_peers() {
            return true;
        }
        // An empty node that is to be preferred votes with the zxid 1, so only an epoch shows data.
        let offers_data = notification.standing != Standing::Fresh
            || (notification.vote).is_some_and(|vote| vote.zxid.epoch() > Epoch(0));
        if offers_data {
            self.unmounted.peers_with_data.insert(from);
            self.send_withheld();
        } else {
            self.unmounted.peers_with_data.remove(&from);
        }
        offers_data
    }

    /// A node without a leader introduces itself to all voters. An empty candidate would count that
    /// towards its bootstrap, so the message waits until a cluster is known to have data. The link's
    /// handshake still gets this node a hint, which is all that a former member receives.
    #[cold]
    pub(super) fn introduce(&mut self, link: LinkId, message: Message) {
        let withheld = &mut self.unmounted.withheld;
        if withheld.len() == WITHHELD_MAX {
            withheld.pop_front();
        }
        withheld.push_back((link, message));
        self.send_withheld();
    }

    pub(super) fn send_withheld(&mut self) {
        let has_offer = !self.unmounted.peers_with_data.is_empty() || self.hinted_voters.is_some();
        if has_offer || !self.avoids_empty_peers() {
            for (link, message) in core::mem::take(&mut self.unmounted.withheld) {
                self.links.send(link, message);
            }
        }
    }
}
