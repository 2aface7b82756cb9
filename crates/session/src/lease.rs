//! The session lease: a client loses its connection, or reaches its read timeout, before its
//! session can expire. The crate's README has the argument.
//!
//! Every server keeps a [`Lease`], the leader also a [`Lessor`], and every other voter a copy of
//! the lessor's [`ActivityTable`]. [`Member`] combines the three, for a service with fixed voters.

mod activity;
#[doc(hidden)]
pub mod journal;
mod latency;
mod lessee;
mod lessor;
mod member;

#[doc(hidden)]
pub use self::activity::Activity;
pub use self::activity::ActivityTable;
pub use self::lessee::{Lease, Report};
pub use self::lessor::Lessor;
pub use self::member::{Member, Message};

use core::time::Duration;
use serde::{Deserialize, Serialize};

/// What a leader promises with each confirmation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Terms {
    grace_micros: u64,
}

impl Terms {
    /// Terms with this [`Terms::grace`].
    pub fn new(grace: Duration) -> Terms {
        let grace_micros = u64::try_from(grace.as_micros()).unwrap_or(u64::MAX);
        Terms { grace_micros }
    }

    /// How long a session lasts beyond its timeout. A ping interval and a read timeout add up to
    /// the whole timeout, so without it every ping would wait for the leader.
    pub fn grace(self) -> Duration {
        Duration::from_micros(self.grace_micros)
    }
}
