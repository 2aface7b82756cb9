//! The only module that reads the clocks.
#![expect(clippy::disallowed_methods, reason = "this is the node's clock")]

use std::time::{self, Duration, SystemTime};
use zab_node::Instant;

pub(crate) struct Clock(time::Instant);

impl Clock {
    pub(crate) fn start() -> Clock {
        Clock(time::Instant::now())
    }

    pub(crate) fn now(&self) -> Instant {
        Instant::ZERO + self.0.elapsed()
    }
}

/// The time since the Unix epoch.
pub(crate) fn wall_time() -> Duration {
    let time = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
    time.unwrap_or_default()
}
