//! The settings of the profile `neighbours`, which both ensembles share.

use super::defaults;
use crate::draws::Stream;
use crate::settings::deployment::{Deployment, Layout};
use crate::settings::{Rollout, Settings};
use sim_environment::{Rng, SECOND};

pub(super) fn settings(seed: u64, has_defaults: bool) -> Settings {
    let rng = &mut Rng::new(seed, Stream::Settings, 0);
    let servers = rng.pick(&[3, 3, 3, 3, 3, 3, 4, 5]);
    let tick = if has_defaults {
        defaults::TICK
    } else {
        SECOND / 2
    };
    let rollout = rng.pick(&[Rollout::Nowhere, Rollout::Everywhere]);
    let mut settings = Settings {
        neighbours: true,
        has_scripted_faults: true,
        has_defaults,
        servers,
        observers: usize::from(servers > 3 && rng.percent(50)),
        initialized_servers: rng.pick(&[0, servers]),
        clients: 3 * servers,
        reconfigures: rng.percent(50),
        deployment: Deployment {
            layout: rng.pick(&[Layout::Plain, Layout::Plain, Layout::Wildcards]),
            is_writable: rng.percent(50),
        },
        tick,
        session_timeout: (2 * tick, 20 * tick),
        failover_timeout: rng.percent(50).then_some(SECOND),
        applies_ahead: rng.percent(50),
        holding: rollout,
        digests: rollout,
        segment_bytes: 8 << 10,
        ..Settings::default()
    };
    settings.add_small_limits(seed);
    if has_defaults {
        settings.use_defaults();
    }
    settings
}
