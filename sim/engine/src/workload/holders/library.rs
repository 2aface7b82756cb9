//! How the client libraries of other languages keep a connection. Sources: Apache's
//! `ClientCnxn.java` and `zookeeper.c`, and kazoo's `connection.py`.

use sim_environment::{Micros, Rng, SECOND};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Library {
    Java,
    C,
    Kazoo,
}

impl Library {
    pub(super) const ALL: [Library; 3] = [Library::Java, Library::C, Library::Kazoo];

    /// How long after its last request a client pings.
    pub(super) fn ping_interval(self, timeout: Micros, rng: &mut Rng) -> Micros {
        let third = timeout / 3;
        match self {
            // Java pings early if something else wakes its thread.
            Library::Java if third > SECOND && rng.percent(30) => {
                rng.range((third - SECOND).clamp(SECOND, 10 * SECOND), third)
            }
            Library::Java | Library::C => third,
            Library::Kazoo => {
                let jitter = rng.range(1, 40) * SECOND / 100;
                third.saturating_sub(jitter).max(jitter)
            }
        }
    }

    /// How long a client waits for a server to accept its session.
    pub(super) fn connect_timeout(self, timeout: Micros, servers: u64) -> Micros {
        match self {
            Library::Java => timeout / servers,
            // It waits that long for one TCP connection, whatever the number of servers.
            Library::Kazoo => timeout,
            Library::C => timeout * 2 / 3,
        }
    }

    /// The pause before the next attempt, after `failures` lost connections and failed attempts in
    /// a row.
    pub(super) fn backoff(
        self,
        timeout: Micros,
        failures: u64,
        servers: u64,
        rng: &mut Rng,
    ) -> Micros {
        let has_tried_all = failures.is_multiple_of(servers);
        match self {
            Library::Java => rng.below(SECOND) + if has_tried_all { SECOND } else { 0 },
            Library::C if has_tried_all => timeout / 60,
            Library::Kazoo if has_tried_all => (SECOND / 20) << (failures / servers).min(10),
            Library::C | Library::Kazoo => 0,
        }
    }

    /// Whether a reply advances the client's last zxid. Pings do so only in older releases of the C
    /// client.
    pub(super) fn takes_zxid_from(self, xid: i32) -> bool {
        const PING_XID: i32 = -2;
        xid != PING_XID || self == Library::C
    }
}
