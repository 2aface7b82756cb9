//! Chooses a run's random network settings. The fields are documented in [`NetKnobs`]; rates are
//! per million.

use super::rate;
use super::substream::Substream;
use crate::options::Profile;
use sim_environment::{LatencyModel, Micros, NetKnobs, Rng};

pub(super) fn draw(rng: &mut Rng, seed: u64, profile: Profile, tick: Micros) -> NetKnobs {
    let latency_min = rng.log_uniform(20, 500);
    let is_steady = profile == Profile::Quiet || rng.percent(20);
    let substream = &mut Substream::Network.rng(seed);
    let fault_rate = |rng: &mut Rng, low, high| if is_steady { 0 } else { rate(rng, low, high) };
    NetKnobs {
        latency_min,
        latency_max: latency_min + rng.log_uniform(10, (tick / 40).max(20)),
        rechunk: fault_rate(rng, 1_000, 500_000),
        late: fault_rate(rng, 100, 50_000),
        late_max: tick / 2,
        socket_bytes: usize::try_from(rng.log_uniform(512, 262_144)).expect("small"),
        abrupt: fault_rate(rng, 1_000, 500_000),
        latency_model: substream.pick(&LatencyModel::ALL),
        is_mixed: substream.percent(30),
        backlog: if profile != Profile::Quiet && substream.percent(40) {
            u32::try_from(substream.log_uniform(1, 16)).expect("small")
        } else {
            128
        },
        backs_off: false,
    }
}
