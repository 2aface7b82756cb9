//! Settings for what servers must refuse: authentication, ACLs, quotas and throttles.

use super::Settings;
use crate::options::Profile;
use crate::policy::{Policy, Schemes};
use crate::settings::apart::Apart;
use serde::{Deserialize, Serialize};
use sim_core::internal::Micros;

/// Limits at which a server drops requests or connections. The default has none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Throttles {
    /// How long a request may wait in the throttle queue before it fails; 0 for no limit.
    pub wait_max: Micros,
    /// Whether a request that waited for longer than its session timeout closes its connection.
    pub closes_stale: bool,
    /// The bytes of all large requests in progress; 0 for no limit.
    pub large_bytes_max: usize,
    /// Whether connections are dropped at random when the token bucket runs empty.
    pub drops_connects: bool,
    /// Connections from one address; 0 for no limit.
    pub per_ip_max: u32,
}

impl Throttles {
    /// Whether a server may close the connection of a live session.
    pub fn close_connections(self) -> bool {
        self.closes_stale || self.large_bytes_max > 0
    }
}

/// The chroot of some clients. The node always exists, so these clients can always work.
const CHROOT: &str = "/zookeeper";

impl Settings {
    /// The servers' security settings.
    pub fn policy(&self) -> Policy {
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

    /// The chroot of a client, or an empty string.
    pub fn chroot(&self, client: usize) -> &'static str {
        if self.has_chroots && client.is_multiple_of(2) {
            CHROOT
        } else {
            ""
        }
    }

    pub(super) fn add_security(&mut self, seed: u64, profile: Profile) {
        let rng = &mut Apart::Security.rng(seed);
        self.has_chroots = rng.percent(10);
        if !rng.percent(55) && !self.demands_proof && self.peer_proofs == PeerAuth::Nothing {
            return;
        }
        let times = if matches!(profile, Profile::Lite | Profile::Focus) {
            rng.range(3, 12)
        } else {
            rng.range(6, 24)
        };
        self.probes = Some(self.safety / times);
        self.has_logins = rng.percent(60);
        let (has_sasl, has_x509) = (rng.percent(80), rng.percent(70));
        self.policy = Policy {
            required: Schemes {
                digest: rng.percent(40),
                sasl: has_sasl && rng.percent(60),
                x509: has_x509 && rng.percent(40),
            },
            has_sasl,
            has_kerberos: has_sasl && rng.percent(70),
            has_x509,
            has_ensemble_name: rng.percent(50),
            has_sasl_wildcard: has_sasl && rng.percent(30),
            keeps_failed_sasl: rng.percent(40),
            strips_host: rng.percent(40),
            strips_realm: rng.percent(40),
            skips_acls: rng.percent(4),
            enforces_quotas: rng.percent(50),
        };
    }

    pub(super) fn add_throttles(&mut self, seed: u64) {
        let rng = &mut Apart::Throttles.rng(seed);
        if !rng.percent(15) {
            return;
        }
        if rng.percent(70) {
            self.requests_max = 1 + rng.index(4);
            self.throttles.wait_max = rng.log_uniform(200, 50_000);
            self.throttles.closes_stale = rng.percent(40);
        }
        if rng.percent(30) {
            self.throttles.large_bytes_max = 1_500 + rng.index(3_000);
        }
        if rng.percent(40) {
            self.connects_max = rng.range(1, 4);
            self.throttles.drops_connects = true;
        }
        if rng.percent(50) {
            self.throttles.per_ip_max = rng.pick(&[2, 3, 8]);
        }
    }
}

/// The proof that a dialling server gives before its handshake.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum PeerAuth {
    #[default]
    Nothing,
    Password,
    Ticket,
}
