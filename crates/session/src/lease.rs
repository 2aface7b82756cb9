//! The session lease: a client loses its connection, or reaches its read timeout, before its
//! session can expire.
//!
//! A lock holder trusts its lock while it is connected. With [`Expiry`](crate::Expiry) alone, a
//! server that is cut off can go on answering it while a leader expires the session. The lease
//! prevents that, for clients that give up after receiving nothing for two thirds of their timeout
//! T.
//!
//! The simpler way is to [answer each ping after a sync](crate#safe-locks), which also works when
//! voters change. The lease saves that round trip to a quorum, and continues the timeouts through
//! an election. [`Member`] runs it for a fixed set of voters, and leaves you the consensus protocol
//! and the transport. The crate's `examples/locks/service.rs` builds a lock service on it in about
//! 100 lines, which a test runs under pauses and partitions.
//!
//! # How it works
//!
//! The leader keeps a table of the sessions' activity, and every other voter a copy of it.
//!
//! 1. Twice per tick, each server reports its active sessions. The leader renews them, and queues
//!    the report.
//! 2. The leader sends the table's changes to the voters, which is a *round*. Once a quorum has
//!    them in memory, it confirms the reports that arrived before the round began, and states a
//!    *grace* G that it adds to every timeout.
//! 3. A server sends a session nothing later than T/3 + ¾G after it sent the last confirmed report
//!    that named it.
//! 4. Each server gives a new leader its copy of the table. The leader expires sessions only once
//!    it has heard from a quorum.
//!
//! # Why it is safe
//!
//! Suppose that a server sends to a connected client, on the strength of a report from time R.
//!
//! - The client gives up by R + T/3 + ¾G + 2T/3, even if the server is then paused and closes
//!   nothing.
//! - The report found the session live, by this same argument for the previous frame. So its leader
//!   keeps the session until R + T + G. Only the first frame may find it closing, and that leader
//!   then lets it write nothing.
//! - So does every successor. A quorum answered the leader after R, so the successor's term begins
//!   after R. It gives every session a full timeout from then, or continues the newest table of a
//!   quorum, which has the report. If its own grace is shorter than G, it adds the difference, and
//!   passes G on in its own table until G has elapsed.
//!
//! The remaining ¼G must cover clock drift and the delay to the client. After the tick was
//! shortened, one server of the successor's quorum must remember G, so restart servers one at a
//! time. `tests/lease.rs` and `tests/member_faults.rs` check the argument with unequal ticks,
//! drift, pauses, restarts and deposed leaders.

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
#[doc(hidden)]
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
