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
    /// Connections in total; 0 for no limit.
    pub connections_max: u32,
    /// `None` for the default of ten seconds.
    pub handshake_timeout: Option<Micros>,
}

/// The `largeRequestThreshold` of runs with a limit on large requests.
pub const LARGE_REQUEST_BYTES: usize = 500;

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
            frame_bytes_max: Some(self.frame_bytes_max),
            ..self.policy
        }
    }

    pub fn handshake_timeout(&self) -> Micros {
        self.throttles.handshake_timeout.unwrap_or(10_000_000)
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
            frame_bytes_max: None,
        };
    }

    pub(super) fn add_throttles(&mut self, seed: u64) {
        let rng = &mut Apart::Throttles.rng(seed);
        if !self.faults.is_empty() && rng.percent(40) {
            self.throttles.handshake_timeout = Some(self.tick * rng.range(1, 4));
        }
        if rng.percent(40) {
            // Above the ordinary clients' longest request, and cheap to reach.
            self.frame_bytes_max = (16 << 10) + rng.index(4 << 10);
        }
        if !rng.percent(25) {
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
            self.throttles.drops_connects = rng.percent(50);
        }
        if rng.percent(50) {
            self.throttles.per_ip_max = rng.pick(&[2, 3, 8]);
        }
        if rng.percent(40) {
            self.throttles.connections_max =
                u32::try_from(self.clients + 1 + rng.index(4)).expect("few clients");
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
