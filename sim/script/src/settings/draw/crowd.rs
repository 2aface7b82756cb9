//! The settings of the profile `crowd`. Budgets are scaled down, so that dozens of clients behave
//! like thousands.

use super::{clients, defaults, latency_range, network};
use crate::draws::Stream;
use crate::options::Profile;
use crate::settings::{Crowd, Rollout, Settings};
use sim_environment::{Rng, SECOND};

pub(super) fn settings(seed: u64, has_defaults: bool) -> Settings {
    let rng = &mut Rng::new(seed, Stream::Settings, 0);
    let servers = rng.pick(&[1, 3, 3, 3, 3, 4]);
    let tick = if has_defaults {
        defaults::TICK
    } else {
        rng.pick(&[SECOND / 2, SECOND])
    };
    let faults_end = tick * rng.range(8, 16);
    let mut settings = Settings {
        crowd: Some(Crowd {
            turn_work: rng.log_uniform(256, 1_024),
            turn_time: tick / rng.log_uniform(100, 400),
        }),
        has_scripted_faults: true,
        has_defaults,
        servers,
        observers: usize::from(servers > 3),
        clients: 12 + rng.index(37),
        tick,
        session_timeout: (2 * tick, 6 * tick),
        failover_timeout: rng.percent(70).then_some(tick / 2),
        applies_ahead: rng.percent(70),
        holding: Rollout::Everywhere,
        digests: Rollout::Everywhere,
        linearizable_reads: clients::linearizable_reads(seed, servers),
        snapshot_txns: rng.pick(&[300, 10_000]),
        outstanding_max: rng.pick(&[20, 1_000]),
        chunk_bytes: 4 << 10,
        net: network::draw(rng, seed, Profile::Quiet, tick / 10),
        batch_max: rng.log_uniform(8, 64),
        input_cost: latency_range(rng, 2, 50),
        faults_end,
        fault_interval: faults_end / rng.range(2, 6),
        think_time: 4 * tick,
        work: clients::work(rng, seed),
        ..Settings::default()
    };
    settings.disk.sync = latency_range(rng, 100, 4_000);
    settings.add_small_limits(seed);
    if has_defaults {
        settings.use_defaults();
    }
    // Servers size their buffers for at least 64 frames.
    settings.frame_bytes_max = (16 << 10) - 1;
    settings.memory_limits = vec![rng.log_uniform(1 << 20, 2 << 20); servers];
    settings
}
