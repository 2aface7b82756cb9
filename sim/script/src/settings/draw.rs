//! Derives a run's random settings from its seed and profile. Times are in microseconds. The order
//! of the draws from `rng`, including those in struct literals, matters: changing it changes every
//! run.

mod boundaries;
mod clients;
mod coincidences;
mod crowd;
mod defaults;
mod degraded;
mod deployment;
mod ensemble;
mod fault;
mod focus;
mod integrity;
mod limits;
mod migration;
mod neighbours;
mod network;
mod operator;
mod security;
mod small_limits;
mod storage;
mod substream;
mod surroundings;

use self::substream::Substream;
use crate::draws::Stream;
use crate::fault::FaultKind;
use crate::options::Profile;
use crate::settings::security::PeerAuth;
use crate::settings::{DiskSettings, Settings};
use sim_environment::{Micros, Rng};
use std::ops::RangeInclusive;

/// The ranges from which the size of a run is drawn.
struct Sizes {
    /// A repeated entry is more likely to be picked.
    servers: &'static [usize],
    clients: RangeInclusive<u64>,
    /// How long faults are injected.
    ticks: RangeInclusive<u64>,
    ops: RangeInclusive<u64>,
    faults: RangeInclusive<u64>,
}

impl Sizes {
    fn of(profile: Profile, rng: &mut Rng) -> Sizes {
        match profile {
            Profile::Focus => Sizes {
                servers: &[1, 2, 3, 3, 3, 3, 3, 4, 5, 5],
                clients: 2..=3,
                ticks: 8..=24,
                ops: 40..=160,
                faults: 3..=10,
            },
            // Most bugs of recipes and commands show within a few rounds, so most of their runs are
            // short.
            Profile::Recipes if rng.percent(85) => Sizes {
                servers: &[1, 1, 3],
                clients: 2..=2,
                ticks: 5..=12,
                ops: 15..=50,
                faults: 1..=4,
            },
            Profile::Operator if rng.percent(70) => Sizes {
                servers: &[3],
                clients: 2..=2,
                ticks: 8..=20,
                ops: 20..=80,
                faults: 1..=4,
            },
            Profile::Lite
            | Profile::Operator
            | Profile::Recipes
            | Profile::Migration
            | Profile::Crowd
            | Profile::Degraded
            | Profile::Neighbours => Sizes {
                servers: &[1, 2, 3, 3, 3, 3, 3, 3],
                clients: 2..=2,
                ticks: 20..=50,
                ops: 100..=500,
                faults: 4..=20,
            },
            Profile::Quiet => Sizes {
                servers: &[3, 3, 4, 5, 7],
                clients: 2..=6,
                ticks: 20..=50,
                ops: 500..=1_000,
                faults: 1..=1,
            },
            Profile::Swarm | Profile::Hostile | Profile::Beyond => Sizes {
                servers: &[3, 3, 3, 3, 4, 5, 5, 5, 6, 7],
                clients: 2..=6,
                ticks: 60..=140,
                ops: 1_250..=2_000,
                faults: 24..=60,
            },
            Profile::Nodes | Profile::Client => unreachable!("a kit's run has no settings"),
        }
    }
}

impl Settings {
    pub fn draw(seed: u64, profile: Profile) -> Self {
        let mut settings = Settings::draw_profile(seed, profile);
        if !settings.neighbours {
            settings.add_surroundings(seed, profile);
            settings.add_boundaries(seed);
            settings.add_coincidences(seed, profile);
        }
        settings
    }

    fn draw_profile(seed: u64, profile: Profile) -> Self {
        if profile == Profile::Focus {
            return focus::draw(seed);
        }
        if profile == Profile::Migration {
            return migration::settings(seed);
        }
        let has_defaults = Substream::Defaults.rng(seed).percent(defaults::PERCENT);
        if profile == Profile::Neighbours {
            return neighbours::settings(seed, has_defaults);
        }
        if profile == Profile::Crowd {
            return crowd::settings(seed, has_defaults);
        }
        if profile == Profile::Degraded {
            return degraded::settings(seed, has_defaults);
        }
        Settings::draw_with(seed, profile, has_defaults, None)
    }

    pub fn has_fault(&self, kind: FaultKind) -> bool {
        self.faults.iter().any(|(known, _)| *known == kind)
    }

    fn draw_with(
        seed: u64,
        profile: Profile,
        has_defaults: bool,
        mechanism: Option<&focus::Mechanism>,
    ) -> Self {
        let rng = &mut Rng::new(seed, Stream::Settings, 0);
        let sizes = Sizes::of(profile, rng);
        let [clients, ticks, ops, faults] = [sizes.clients, sizes.ticks, sizes.ops, sizes.faults]
            .map(|range| rng.range(*range.start(), *range.end()));
        let servers = if profile == Profile::Operator {
            operator::servers(seed)
        } else {
            rng.pick(sizes.servers)
        };
        let tick = if has_defaults {
            defaults::TICK
        } else {
            rng.log_uniform(50, 10_000) * 1_000
        };
        let has_small_logs = rng.percent(60);
        let timeout_min = tick * rng.range(2, 4);
        let timeout_max = timeout_min.max(tick * rng.range(8, 20));
        let faults_end = tick * ticks;
        let think_time = faults_end * clients / ops;
        // An ensemble needs a few ticks to recover, so frequent faults come in groups with longer
        // gaps.
        let group_size = (3 * faults).div_ceil(ticks);
        let fault_interval = faults_end / faults;
        let mut settings = Settings {
            has_defaults,
            servers,
            observers: ensemble::observers(seed, servers),
            peer_auth: security::peer_auth(seed),
            clients: usize::try_from(clients).expect("few"),
            roaming: clients::roaming(seed, servers),
            tick,
            init_limit: u32::try_from(rng.range(5, 10)).expect("small"),
            sync_limit: u32::try_from(rng.range(2, 6)).expect("small"),
            applies_ahead: storage::applies_ahead(seed),
            segment_bytes: if has_small_logs {
                4_096
            } else {
                rng.log_uniform(4_096, 262_144)
            },
            snapshot_nodes_per_txn: storage::snapshot_nodes_per_txn(seed),
            snapshots_kept: u32::try_from(rng.range(1, 3)).expect("small"),
            counter_max: if rng.percent(25) {
                u32::try_from(rng.log_uniform(10, 400)).expect("small")
            } else {
                u32::MAX - 65_536
            },
            session_timeout: (timeout_min, timeout_max),
            locality: clients::locality(seed, servers),
            read_only: clients::read_only(seed, servers),
            holding: clients::holding(seed),
            has_console: clients::has_console(seed, profile),
            linearizable_reads: clients::linearizable_reads(seed, servers),
            digests: integrity::digests(seed),
            net: network::draw(rng, seed, profile, tick),
            disk: DiskSettings {
                sync: latency_range(rng, 100, 8_000),
                other: latency_range(rng, 5, 200),
                torn: rng.percent(40),
                volume: storage::volume(seed),
            },
            drift_ppm: if rng.percent(50) {
                rng.log_uniform(10, 20_000)
            } else {
                0
            },
            batch_max: rng.log_uniform(1, 64),
            input_cost: latency_range(rng, 2, 100),
            faults_end,
            fault_interval: fault_interval * group_size,
            think_time: think_time.max(4_000),
            pipeline_depth: usize::try_from(rng.range(1, 6)).expect("small"),
            work: clients::work(rng, seed),
            requires_auth: rng.percent(10),
            requests_max: if rng.percent(20) {
                usize::try_from(rng.log_uniform(1, 50)).expect("small")
            } else {
                0
            },
            connects_max: if rng.percent(15) {
                rng.log_uniform(1, 16)
            } else {
                0
            },
            grouped_faults_percent: u32::try_from(rng.range(0, 40).max(100 - 100 / group_size))
                .expect("small"),
            adversary: (profile != Profile::Quiet && rng.percent(25))
                .then(|| rng.log_uniform((tick / 4).max(20_000), tick * 8)),
            beyond: profile == Profile::Beyond,
            ..Settings::default()
        };
        // The remaining settings depend on earlier ones, and may override them to avoid unsupported
        // combinations.
        settings.add_faults(seed, profile);
        settings.add_heartbeats(seed);
        settings.add_small_limits(seed);
        if let Some(mechanism) = mechanism {
            settings.faults = mechanism.draw_faults(rng, &settings);
        }
        if profile == Profile::Recipes {
            settings.add_recipe_clients(rng, ops);
        }
        if !settings.beyond {
            settings.weights = ensemble::weights(seed, settings.voters());
            (settings.late_servers, settings.initialized_servers) =
                ensemble::late_and_initialized(seed, servers);
        }

        if settings.beyond {
            settings.faults.retain(|(kind, _)| !kind.changes_roles());
        }
        settings.reconfigures = settings.changes_roles();
        if profile == Profile::Operator {
            settings.add_operator(seed);
        }
        settings.observer_masters =
            ensemble::observer_masters(seed) && (settings.observers > 0 || settings.reconfigures);
        settings.member_lists = clients::member_lists(seed, settings.reconfigures);
        if settings.reconfigures && settings.peer_auth == PeerAuth::Ticket {
            // A Kerberos ticket must name a member's host, but removed servers must still be able
            // to follow.
            settings.peer_auth = PeerAuth::Password;
        }
        let is_general = [
            Profile::Swarm,
            Profile::Focus,
            Profile::Lite,
            Profile::Hostile,
        ]
        .contains(&profile);
        if is_general {
            settings.groups = ensemble::groups(seed, settings.voters());
            settings.add_throttles(seed);
            settings.add_bursts(seed);
            settings.add_memory_limits(seed);
            settings.add_deployment(seed);
            settings.stops_cleanly = Substream::CleanStops.rng(seed).percent(50);
        }
        if is_general || [Profile::Quiet, Profile::Beyond].contains(&profile) {
            settings.add_security(seed, profile);
        }
        let may_diverge = is_general
            && (mechanism.is_none()
                || settings.has_fault(FaultKind::Misapply)
                || settings.has_fault(FaultKind::MisapplyInOutage));
        settings.add_integrity(seed, may_diverge);
        if has_defaults {
            settings.use_defaults();
            // They need room on the disk, and a network that can carry them within the timeouts.
            settings.work.has_large_values =
                settings.disk.volume.bytes.is_none() && settings.net.socket_bytes >= 32 << 10;
        }
        settings.add_high_counters(seed);
        settings.add_targets(seed, profile);
        if settings.requires_auth {
            // These clients do not authenticate, so all their requests would be rejected.
            settings
                .faults
                .retain(|(fault, _)| *fault != FaultKind::MisbehavingClients);
        }
        settings
    }
}

fn rate(rng: &mut Rng, low: u64, high: u64) -> u32 {
    u32::try_from(rng.log_uniform(low, high)).expect("rates are below a million")
}

/// Draws a typical latency, and returns the range from half of it to twice it.
fn latency_range(rng: &mut Rng, low: u64, high: u64) -> (Micros, Micros) {
    let typical = rng.log_uniform(low, high);
    (typical / 2 + 1, typical * 2)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::Locality;

    #[test]
    fn some_seeds_have_no_faults_and_all_sizes_occur() {
        let drawn: Vec<Settings> = (0..400)
            .map(|seed| Settings::draw(seed, Profile::Swarm))
            .collect();
        let fault_free = drawn
            .iter()
            .filter(|settings| settings.faults.is_empty())
            .count();
        assert!((20..100).contains(&fault_free), "{fault_free}");
        for servers in 3..=7 {
            assert!(drawn.iter().any(|settings| settings.servers == servers));
        }
        let lite = |seed| Settings::draw(seed, Profile::Lite).servers;
        for servers in 1..=3 {
            assert!((0..400).any(|seed| lite(seed) == servers));
        }
        assert!(drawn.iter().any(|settings| settings.observers == 2));
        assert!(drawn.iter().any(|settings| settings.observer_masters));
        for scheme in [PeerAuth::Password, PeerAuth::Ticket] {
            assert!(drawn.iter().any(|settings| settings.peer_auth == scheme));
        }
        for locality in [Locality::Local, Locality::UntilEphemeral] {
            assert!(drawn.iter().any(|settings| settings.locality == locality));
        }
    }
}
