//! Fits the seed's settings and the simulated machines to the settings of the test, so that a
//! cluster runs with whatever a real node accepts.

use super::{RECOVERY_MAX, ms};
use sim_environment::{Micros, Rng};
use std::time::Duration;
use zab_node::Settings;

/// The shortest timeouts that a network and disks of the usual speed can meet.
const PEER_TIMEOUT: Duration = ms(300);
const FAILOVER_TIMEOUT: Duration = ms(150);

/// The most that the number of a request adds to its command, in the most compact encoding.
const REQUEST_ID_BYTES: usize = 5;

/// The largest `command_bytes_max` that a node accepts.
const COMMAND_BYTES_MAX: usize = 256 << 20;

/// Makes timeouts short and sizes small, so that a run of seconds has many elections, snapshots and
/// transfers.
pub(super) fn scale_down(settings: &mut Settings, rng: &mut Rng) {
    settings.peer_timeout = PEER_TIMEOUT;
    settings.failover_timeout = rng.pick(&[None, Some(FAILOVER_TIMEOUT)]);
    settings.scrub_interval = rng.pick(&[None, Some(Duration::from_secs(1))]);
    settings.catch_up_timeout = Duration::from_secs(1);
    settings.snapshot_commands = rng.pick(&[8, 32, 256]);
    settings.window_bytes = rng.pick(&[256, 1 << 20]);
    settings.chunk_bytes = rng.pick(&[128, 64 << 10]);
    settings.segment_bytes = 4096;
}

/// Applies the test's changes. They were written for the defaults, so a timeout that they leave
/// alone must not undercut one that they raise.
pub(super) fn customise(settings: &mut Settings, change: impl FnOnce(&mut Settings)) {
    let defaults = Settings::new(settings.me, [], settings.seed);
    let (peer, catch_up) = (settings.peer_timeout, settings.catch_up_timeout);
    // No test sets these values, so they show what it has left alone.
    let mark = Duration::from_nanos(1);
    (settings.peer_timeout, settings.catch_up_timeout) = (peer + mark, catch_up + mark);
    change(settings);
    let keeps_catch_up = settings.catch_up_timeout == catch_up + mark;
    if settings.peer_timeout == peer + mark {
        let has_room = keeps_catch_up || settings.catch_up_timeout >= defaults.peer_timeout;
        let must_grow = settings.failover_timeout >= Some(peer) && has_room;
        settings.peer_timeout = if must_grow {
            defaults.peer_timeout
        } else {
            peer
        };
    }
    if keeps_catch_up {
        let must_grow = settings.peer_timeout > peer;
        settings.catch_up_timeout = if must_grow {
            defaults.catch_up_timeout
        } else {
            catch_up
        };
    }
    if settings.command_bytes_max <= COMMAND_BYTES_MAX {
        settings.command_bytes_max =
            (settings.command_bytes_max + REQUEST_ID_BYTES).min(COMMAND_BYTES_MAX);
    }
}

/// How many times faster than usual the machines must be to meet the timeouts.
pub(super) fn speed(settings: &Settings) -> u64 {
    // A node ignores a `failover_timeout` below 1 ms.
    let failover = settings.failover_timeout.filter(|it| *it >= ms(1));
    let ratio = |usual, timeout| micros(usual).div_ceil(micros(timeout).max(1));
    let for_failover = failover.map_or(1, |it| ratio(FAILOVER_TIMEOUT, it));
    ratio(PEER_TIMEOUT, settings.peer_timeout).max(for_failover)
}

/// [`RECOVERY_MAX`] is the same multiple of the default timeouts.
pub(super) fn recovery_max(settings: &Settings) -> Micros {
    let peer = micros(settings.peer_timeout).saturating_mul(30);
    let catch_up = micros(settings.catch_up_timeout).saturating_mul(3);
    peer.max(catch_up).max(RECOVERY_MAX)
}

pub(super) fn micros(duration: Duration) -> Micros {
    Micros::try_from(duration.as_micros()).unwrap_or(Micros::MAX)
}
