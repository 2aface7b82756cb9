//! Settings for what servers must refuse: authentication, ACLs, quotas and throttles.

use super::Swarm;
use super::apart::Apart;
use crate::oracles::login::Logins;
use crate::oracles::policy::{Policy, Schemes};
use crate::world::host::{PeerProofs, origin};
use crate::world::net::Net;
use crate::world::options::Profile;
use serde::{Deserialize, Serialize};
use sim_core::internal::{ConnNumber, Micros};

/// Limits at which a server drops requests or connections. The default has none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Throttles {
    /// How long a request may wait in the throttle queue before it fails; 0 for no limit.
    pub(crate) wait_max: Micros,
    /// Whether a request that waited for longer than its session timeout closes its connection.
    pub(crate) closes_stale: bool,
    /// The bytes of all large requests in progress; 0 for no limit.
    pub(crate) large_bytes_max: usize,
    /// Whether connections are dropped at random when the token bucket runs empty.
    pub(crate) drops_connects: bool,
    /// Connections from one address; 0 for no limit.
    pub(crate) per_ip_max: u32,
}

impl Throttles {
    /// Whether a server may close the connection of a live session.
    pub(crate) fn close_connections(self) -> bool {
        self.closes_stale || self.large_bytes_max > 0
    }
}

/// The chroot of some clients. The node always exists, so these clients can always work.
const CHROOT: &str = "/zookeeper";

impl Swarm {
    /// The servers' security settings.
    pub(crate) fn policy(&self) -> Policy {
        let drawn = self.policy.required;
        let required = Schemes {
            digest: drawn.digest || !drawn.sasl,
            ..drawn
        };
        Policy {
            required: Some(required)
                .filter(|_| self.demands_proof)
                .unwrap_or_default(),
            ..self.policy
        }
    }

    /// The oracle's model of authentication for a new client connection.
    pub(crate) fn logins(&self, net: &Net, conn: ConnNumber) -> Logins {
        Logins::new(self.policy(), origin(net, conn))
    }

    /// The chroot of a client, or an empty string.
    pub(crate) fn chroot(&self, client: usize) -> &'static str {
        if self.has_chroots && client.is_multiple_of(2) {
            CHROOT
        } else {
            ""
        }
    }

    pub(super) fn add_security(&mut self, seed: u64, profile: Profile) {
        let dice = &mut Apart::Security.dice(seed);
        self.has_chroots = dice.percent(10);
        if !dice.percent(55) && !self.demands_proof && self.peer_proofs == PeerProofs::Nothing {
            return;
        }
        let times = if profile == Profile::Lite {
            dice.range(3, 12)
        } else {
            dice.range(6, 24)
        };
        self.probes = Some(self.safety / times);
        self.has_logins = dice.percent(60);
        let (has_sasl, has_x509) = (dice.percent(80), dice.percent(70));
        self.policy = Policy {
            required: Schemes {
                digest: dice.percent(40),
                sasl: has_sasl && dice.percent(60),
                x509: has_x509 && dice.percent(40),
            },
            has_sasl,
            has_kerberos: has_sasl && dice.percent(70),
            has_x509,
            has_ensemble_name: dice.percent(50),
            has_sasl_wildcard: has_sasl && dice.percent(30),
            keeps_failed_sasl: dice.percent(40),
            strips_host: dice.percent(40),
            strips_realm: dice.percent(40),
            skips_acls: dice.percent(4),
            enforces_quotas: dice.percent(50),
        };
    }

    pub(super) fn add_throttles(&mut self, seed: u64) {
        let dice = &mut Apart::Throttles.dice(seed);
        if !dice.percent(15) {
            return;
        }
        if dice.percent(70) {
            self.requests_max = 1 + dice.index(4);
            self.throttles.wait_max = dice.log_uniform(200, 50_000);
            self.throttles.closes_stale = dice.percent(40);
        }
        if dice.percent(30) {
            self.throttles.large_bytes_max = 1_500 + dice.index(3_000);
        }
        if dice.percent(40) {
            self.connects_max = dice.range(1, 4);
            self.throttles.drops_connects = true;
        }
        if dice.percent(50) {
            self.throttles.per_ip_max = dice.pick(&[2, 3, 8]);
        }
    }
}
