//! Draws the authentication of servers and clients.

use super::substream::Substream;
use crate::options::Profile;
use crate::policy::{Policy, Schemes};
use crate::settings::Settings;
use crate::settings::security::PeerAuth;

pub(super) fn peer_auth(seed: u64) -> PeerAuth {
    match Substream::PeerAuth.rng(seed).below(100) {
        0..9 => PeerAuth::Password,
        9..18 => PeerAuth::Ticket,
        _ => PeerAuth::Off,
    }
}

impl Settings {
    pub(super) fn add_security(&mut self, seed: u64, profile: Profile) {
        let rng = &mut Substream::Security.rng(seed);
        self.has_chroots = rng.percent(10);
        if !rng.percent(55) && !self.requires_auth && self.peer_auth == PeerAuth::Off {
            return;
        }
        let probe_count = if matches!(profile, Profile::Lite | Profile::Focus) {
            rng.range(3, 12)
        } else {
            rng.range(6, 24)
        };
        self.probes = Some(self.faults_end / probe_count);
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
}
