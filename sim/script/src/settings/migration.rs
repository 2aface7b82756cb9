//! The settings of a run with a migration.

use super::{FaultKind, Settings};
use crate::draws::Stream;
use crate::names::Machine;
use crate::options::Profile;
use serde::{Deserialize, Serialize};
use sim_core::internal::Rng;

/// The voters of the old ensemble.
pub const VOTERS: usize = 3;

const QUORUM_PORT: u16 = 2888;

/// The old ensemble, and what the operator intends.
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
    /// Whether the new servers report only the English phrase, as released servers do.
    pub phrases_only: bool,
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

    pub fn words(self) -> String {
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
        format!(
            "migration from {} Apache {release} servers{down}{aborts}",
            self.servers()
        )
    }
}

/// The host name of an old server.
pub fn host(server: usize) -> String {
    format!("apache{}", server + 1)
}

/// A short run with the sizes and faults of `lite`. Features that an Apache leader would have to take part in keep
/// their defaults.
pub fn settings(seed: u64) -> Settings {
    let lite = Settings::draw(seed, Profile::Lite);
    let rng = &mut Rng::new(seed, Stream::Migration, 0);
    let mut faults = lite.faults;
    faults.retain(|(fault, _)| is_supported(*fault));
    let is_calm = faults.is_empty();
    let is_old = rng.percent(20);
    let observers = usize::from(!is_old && rng.percent(30));
    let setup = Setup {
        release: if is_old { Release::V3_4 } else { Release::V3_9 },
        observers,
        allows_all_words: is_old || rng.percent(50),
        down: (!is_calm && rng.percent(15)).then(|| rng.index(VOTERS + observers)),
        aborts: !is_calm && rng.percent(25),
        phrases_only: rng.percent(20),
    };
    let tick = if lite.has_defaults {
        lite.tick
    } else {
        rng.range(100_000, 300_000)
    };
    let safety = tick * rng.range(50, 90);
    let clients = rng.range(2, 4);
    let mut settings = Settings {
        migration: Some(setup),
        has_defaults: lite.has_defaults,
        servers: lite.servers,
        observers: lite.observers,
        clients: usize::try_from(clients).expect("few"),
        tick,
        failover_timeout: lite.failover_timeout.map(|_| tick * 2),
        applies_ahead: lite.applies_ahead,
        segment_bytes: lite.segment_bytes,
        snapshot_txns: lite.snapshot_txns,
        window_bytes_max: lite.window_bytes_max,
        chunk_bytes: lite.chunk_bytes,
        session_timeout: (tick * if is_calm { 12 } else { 4 }, tick * 20),
        holding: lite.holding,
        sharing: lite.sharing,
        linearizable_reads: lite.linearizable_reads,
        digests: lite.digests,
        scrub_interval: lite.scrub_interval,
        net: lite.net,
        disk: lite.disk,
        drift_ppm: lite.drift_ppm,
        batch_max: lite.batch_max,
        input_cost: lite.input_cost,
        safety,
        faults,
        fault_interval: safety / rng.log_uniform(2, 16),
        think: safety * clients / rng.range(150, 400),
        depth: lite.depth,
        work: lite.work,
        together: lite.together.min(40),
        ..Settings::default()
    };
    if settings.has_defaults {
        settings.use_defaults();
    }
    settings.work.root_age = 0;
    settings.net.latency_max = settings
        .net
        .latency_max
        .min(settings.net.latency_min + tick / 40);
    // Otherwise few responses to `srvr` arrive whole, and few cutovers happen while faults last.
    settings.net.abrupt = settings.net.abrupt.min(20_000);
    settings.net.late_max = tick / 2;
    settings
}

/// The model of Apache has no reconfiguration, and no defence against clients that break the protocol.
fn is_supported(fault: FaultKind) -> bool {
    let unsupported = [
        FaultKind::MalformedTraffic,
        FaultKind::MisbehavingClients,
        FaultKind::Reconfig,
        FaultKind::UnreadyReconfig,
    ];
    !unsupported.contains(&fault)
}
