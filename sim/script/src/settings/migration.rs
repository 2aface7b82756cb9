//! The settings of a live migration from an Apache ZooKeeper ensemble (the old servers) to Vivarium
//! (the new ones).

use crate::names::Machine;
use serde::{Deserialize, Serialize};
use sim_environment::Port;

/// The voters of the old ensemble.
pub const VOTERS: usize = 3;

const QUORUM_PORT: u16 = 2888;

/// The old ensemble, and what the operator intends. Unknown fields are ignored: scenario files may
/// have `phrases_only`, which does nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Setup {
    pub release: Release,
    /// Observers come after the voters.
    pub observers: usize,
    /// Whether `4lw.commands.whitelist` allows more than `srvr`.
    pub allows_all_words: bool,
    /// An old server that is stopped for good.
    pub down: Option<usize>,
    /// Whether the operator aborts the first attempt by stopping the new servers.
    pub aborts: bool,
    /// Whether the new ensemble is tried out first: its servers get `migrate.from` only once it has
    /// had a leader. They then keep their own data, and nothing is ever migrated.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_served: bool,
    /// The second server's port that refuses the first, until `migrate finish` reports that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub firewall: Option<Port>,
}

/// The version of Apache ZooKeeper.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Release {
    /// No `/zookeeper/config`, containers or digests.
    V3_4,
    V3_9,
}

impl Setup {
    /// The size of the old ensemble.
    pub fn servers(self) -> usize {
        VOTERS + self.observers
    }

    /// The value of `migrate.from`.
    pub fn migrate_from(self) -> Vec<(String, u16)> {
        (0..VOTERS)
            .map(|server| (host(server), QUORUM_PORT))
            .collect()
    }

    /// The old server that has this quorum address.
    pub fn machine_at(self, name: &str, port: u16) -> Option<Machine> {
        let server = (0..self.servers()).find(|server| host(*server) == name)?;
        (port == QUORUM_PORT).then_some(Machine::Apache(server))
    }

    pub fn describe(self) -> String {
        let release = match self.release {
            Release::V3_4 => "3.4",
            Release::V3_9 => "3.9",
        };
        let down = if self.down.is_some() {
            ", one down"
        } else {
            ""
        };
        let aborts = if self.aborts { ", aborted once" } else { "" };
        let served = if self.has_served {
            ", to an ensemble that has served"
        } else {
            ""
        };
        let firewall = self.firewall.map_or("", |_| ", with a firewall");
        format!(
            "migration from {} Apache {release} servers{down}{aborts}{served}{firewall}",
            self.servers()
        )
    }
}

/// The host name of an old server.
pub fn host(server: usize) -> String {
    format!("apache{}", server + 1)
}
