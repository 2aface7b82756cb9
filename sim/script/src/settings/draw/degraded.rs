//! The settings of the profile `degraded`. Its faults are drawn by
//! `sim/engine/src/nemesis/degraded.rs`.

use super::{clients, defaults, latency_range, network};
use crate::draws::Stream;
use crate::options::Profile;
use crate::settings::degraded::{Degraded, Placement, Timing};
use crate::settings::{Locality, Rollout, Settings};
use sim_environment::{Rng, SECOND};

/// How long the faults last, in units of `syncLimit`. An election alone may take ten.
const LENGTH: u64 = 16;

pub(super) fn settings(seed: u64, has_defaults: bool) -> Settings {
    let rng = &mut Rng::new(seed, Stream::Settings, 0);
    let (voters, observers) = (rng.pick(&[3, 3, 5]), rng.pick(&[0, 0, 0, 1, 2]));
    let tick = if has_defaults {
        defaults::TICK
    } else {
        rng.pick(&[SECOND / 5, SECOND / 2, 2 * SECOND, 6 * SECOND])
    };
    let (init_limit, sync_limit) = rng.pick(&[(5, 2), (10, 5), (10, 5), (10, 10)]);
    let mut settings = Settings {
        has_scripted_faults: true,
        has_defaults,
        servers: voters + observers,
        observers,
        clients: rng.pick(&[6, 6, 12, 30]),
        tick,
        init_limit,
        sync_limit,
        session_timeout: (2 * tick, 150 * tick),
        failover_timeout: rng.percent(70).then_some(SECOND),
        holding: Rollout::Everywhere,
        digests: Rollout::Everywhere,
        locality: rng.pick(&[Locality::Global, Locality::Global, Locality::UntilEphemeral]),
        segment_bytes: 64 << 20,
        window_bytes_max: 16 << 20,
        backlog_bytes_max: 64 << 20,
        net: network::draw(rng, seed, Profile::Quiet, tick / 10),
        batch_max: rng.log_uniform(8, 64),
        input_cost: latency_range(rng, 2, 50),
        think_time: tick,
        work: clients::work(rng, seed),
        ..Settings::default()
    };
    settings.work.close = 0;
    settings.net.socket_bytes = rng.pick(&[64 << 10, 4 << 20]);
    let mut degraded = Degraded::default();
    if has_defaults {
        settings.use_defaults();
    } else if sync_limit >= 5 && rng.percent(50) {
        degraded.timings = unequal_timings(rng, &settings);
    }
    add_memory_limits(rng, &mut settings);
    settings.degraded = Some(degraded.clone());
    settings.add_small_limits(seed);
    settings.session_timeout.0 = 2 * settings.shortest_tick();
    settings.faults_end = LENGTH * settings.longest_sync_timeout();
    degraded.clients = placements(rng, &settings);
    settings.degraded = Some(degraded);
    settings
}

/// As in a rolling change of `tickTime` or `syncLimit`. Every server still hears several pings
/// within its limit.
fn unequal_timings(rng: &mut Rng, settings: &Settings) -> Vec<Timing> {
    let usual = settings.timing(0);
    let mut other = usual;
    if rng.percent(60) {
        other.tick /= rng.range(2, 3);
    } else {
        other.sync_limit = 3;
    }
    (0..settings.servers)
        .map(|_| rng.pick(&[usual, other]))
        .collect()
}

/// Small limits come with small frames, because a server sizes its buffers for at least 64 frames.
fn add_memory_limits(rng: &mut Rng, settings: &mut Settings) {
    settings.memory_limits = vec![1 << 30; settings.servers];
    if rng.percent(40) {
        settings.frame_bytes_max = (16 << 10) - 1;
        settings
            .memory_limits
            .fill_with(|| rng.log_uniform(2 << 20, 8 << 20));
    }
    if rng.percent(5) {
        // One server cannot hold the data.
        settings.memory_limits[rng.index(settings.servers)] = 32 << 10;
    }
}

/// The first two clients write, so their sessions are long enough for the slowest commit.
fn placements(rng: &mut Rng, settings: &Settings) -> Vec<Placement> {
    let (shortest, longest) = settings.session_timeout;
    let shortest = shortest * rng.pick(&[1, 1, 2, 5]);
    let for_writers = (2 * settings.longest_sync_timeout()).min(longest);
    let place = |client| Placement {
        server: 1 + rng.index(settings.servers),
        timeout: match client {
            0 | 1 => for_writers,
            2 => rng.log_uniform(shortest, longest),
            _ => rng.log_uniform(shortest, for_writers.max(shortest)),
        } / 1_000
            * 1_000,
    };
    (0..settings.clients).map(place).collect()
}
