//! Chooses the random settings of a run that migrates from a simulated Apache ZooKeeper ensemble to
//! Vivarium.

use crate::draws::Stream;
use crate::fault::FaultKind;
use crate::options::Profile;
use crate::settings::Settings;
use crate::settings::migration::{Release, Setup, VOTERS};
use sim_environment::{Port, Rng};

/// A short run with the sizes and faults of `lite`. Features that an Apache leader would have to
/// take part in keep their defaults.
pub(super) fn settings(seed: u64) -> Settings {
    let lite = Settings::draw(seed, Profile::Lite);
    let rng = &mut Rng::new(seed, Stream::Migration, 0);
    // A firewall is the only fault of its run.
    let has_firewall = Rng::new(seed, Stream::Migration, 6).percent(15) && lite.voters() > 1;
    let mut faults = lite.faults;
    faults.retain(|(fault, _)| is_supported(*fault) && !has_firewall);
    let is_fault_free = faults.is_empty();
    let is_3_4 = rng.percent(20);
    let observers = usize::from(!is_3_4 && rng.percent(30));
    // A standalone server that has seen no write does migrate.
    let has_served = !is_fault_free
        && lite.servers - lite.observers > 1
        && Rng::new(seed, Stream::Migration, 3).percent(20);
    let mut setup = Setup {
        release: if is_3_4 { Release::V3_4 } else { Release::V3_9 },
        observers,
        allows_all_words: is_3_4 || rng.percent(50),
        down: (!is_fault_free && rng.percent(15)).then(|| rng.index(VOTERS + observers)),
        aborts: !is_fault_free && rng.percent(25) && !has_served,
        has_served,
        firewall: None,
    };
    // Faults could open the firewall, or keep a server from completing an attempt to cross it.
    if has_firewall {
        let ports = [Port::Election, Port::Quorum];
        setup.firewall = Some(Rng::new(seed, Stream::Migration, 4).pick(&ports));
    }
    let tick = if lite.has_defaults {
        lite.tick
    } else {
        rng.range(100_000, 300_000)
    };
    let faults_end = tick * rng.range(50, 90);
    let clients = rng.range(2, 4);
    let mut settings = Settings {
        migration: Some(setup),
        has_defaults: lite.has_defaults,
        servers: lite.servers,
        observers: lite.observers,
        observer_masters: lite.observers > 0 && Rng::new(seed, Stream::Migration, 5).percent(50),
        clients: usize::try_from(clients).expect("few"),
        tick,
        failover_timeout: lite.failover_timeout.map(|_| tick * 2),
        applies_ahead: lite.applies_ahead,
        segment_bytes: lite.segment_bytes,
        snapshot_txns: lite.snapshot_txns,
        window_bytes_max: lite.window_bytes_max,
        chunk_bytes: lite.chunk_bytes,
        backlog_bytes_max: lite.backlog_bytes_max,
        turn_budget: lite.turn_budget,
        sizes: lite.sizes,
        session_timeout: (tick * if is_fault_free { 12 } else { 4 }, tick * 20),
        holding: lite.holding,
        linearizable_reads: lite.linearizable_reads,
        digests: lite.digests,
        scrub_interval: lite.scrub_interval,
        net: lite.net,
        disk: lite.disk,
        drift_ppm: lite.drift_ppm,
        batch_max: lite.batch_max,
        input_cost: lite.input_cost,
        faults_end,
        targets: if is_fault_free {
            Vec::new()
        } else {
            lite.targets
        },
        faults,
        fault_interval: faults_end / rng.log_uniform(2, 16),
        think_time: faults_end * clients / rng.range(150, 400),
        pipeline_depth: lite.pipeline_depth,
        work: lite.work,
        grouped_faults_percent: lite.grouped_faults_percent.min(40),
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

/// The model of Apache has no reconfiguration, and no defence against clients that break the
/// protocol.
fn is_supported(fault: FaultKind) -> bool {
    let breaks_protocol = matches!(
        fault,
        FaultKind::MalformedTraffic | FaultKind::MisbehavingClients
    );
    !breaks_protocol && !fault.changes_roles()
}
