//! `vivarium refound`, which needs the age of a server's data.

use super::past::{Moment, Replayed};
use core::time::Duration;
use wal::{Disk, Losses, RefoundError, Wal};
use zk_types::{ServerId, WallTime};
use znode_tree::TreeConfig;

/// Calls [`Wal::refound_aged`] with the age that the last transaction has at `now`.
///
/// # Errors
/// As that.
pub fn refound<D: Disk>(
    disk: &mut D,
    me: ServerId,
    losses: Losses,
    now: WallTime,
) -> Result<(), RefoundError<D::Error>> {
    let config = &TreeConfig::new([now.0.cast_unsigned(), me.0]);
    // If the data is unreadable, the second step says why.
    let replayed = Replayed::read(disk, config, Moment::Latest, &mut |_| {}).ok();
    let time = replayed.and_then(|it| it.state.ok()?.state.tree.last_time());
    let age = time.map_or(Duration::ZERO, |time| now.since(time));
    Wal::refound_aged(disk, me, losses, age)
}
