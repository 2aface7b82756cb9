//! Settings for what servers must refuse: authentication, ACLs, quotas and throttles.

use crate::policy::{Policy, Schemes};
use crate::settings::Settings;
use serde::{Deserialize, Serialize};
use sim_environment::Micros;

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
            required: if self.requires_auth {
                required
            } else {
                Default::default()
            },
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
}

/// How a dialling server authenticates before its handshake.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum PeerAuth {
    #[default]
    #[serde(alias = "nothing")]
    Off,
    Password,
    Ticket,
}
