//! Latency distributions.

use crate::clock::Micros;
use serde::{Deserialize, Serialize};

/// How latency is distributed between the lowest and the highest.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize,
)]
#[serde(rename_all = "kebab-case")]
pub enum LatencyModel {
    /// Always in the middle.
    Constant,
    /// Every delay is equally likely.
    #[default]
    Uniform,
    /// Mostly near the lowest, with an exponential tail.
    Exponential,
    /// Mostly near the lowest; one in sixteen is up to four times the highest.
    Bimodal,
}

/// Draws are below this.
pub(super) const DRAWS: u64 = 1 << 20;

impl LatencyModel {
    /// Every model.
    pub const ALL: [LatencyModel; 4] = [
        LatencyModel::Constant,
        LatencyModel::Uniform,
        LatencyModel::Exponential,
        LatencyModel::Bimodal,
    ];

    /// Its name in reports.
    pub fn name(self) -> &'static str {
        match self {
            LatencyModel::Constant => "latency, constant",
            LatencyModel::Uniform => "latency, uniform",
            LatencyModel::Exponential => "latency, exponential",
            LatencyModel::Bimodal => "latency, bimodal",
        }
    }

    /// The delay of a draw below `DRAWS`; a lower draw is never a longer delay.
    pub(super) fn delay(self, drawn: u64, low: Micros, high: Micros) -> Micros {
        let span = high - low;
        let share = |of: Micros, drawn: u64, draws: u64| {
            let wide = u128::from(of) * u128::from(drawn) / u128::from(draws);
            u64::try_from(wide).expect("a share of 64 bits")
        };
        match self {
            LatencyModel::Constant => low + span / 2,
            LatencyModel::Uniform => low + share(span + 1, drawn, DRAWS),
            LatencyModel::Exponential => {
                // The binary logarithm of `DRAWS - drawn`, interpolated linearly between powers of
                // two.
                let left = DRAWS - drawn;
                let octave = left.ilog2();
                let within = (left << 20 >> octave) - DRAWS;
                let steps = (u64::from(20 - octave) << 20) - within;
                low + share(span / 6 + 1, steps, DRAWS)
            }
            LatencyModel::Bimodal => {
                let near = DRAWS / 16 * 15;
                if drawn < near {
                    low + share(span / 8 + 1, drawn, near)
                } else {
                    low + span / 8 + share(high * 4, drawn - near, DRAWS - near)
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn delays(model: LatencyModel) -> Vec<Micros> {
        let draws = (0..DRAWS).step_by(64);
        draws.map(|drawn| model.delay(drawn, 100, 1_100)).collect()
    }

    #[test]
    fn delays_start_at_the_minimum_and_rise_with_the_draw() {
        for model in LatencyModel::ALL {
            let delays = delays(model);
            assert!(delays.iter().all(|delay| *delay >= 100), "{model:?}");
            assert!(delays.windows(2).all(|two| two[0] <= two[1]), "{model:?}");
        }
    }

    #[test]
    fn each_model_has_its_own_median_and_tail() {
        let middle = |model| delays(model)[delays(model).len() / 2];
        let longest = |model| *delays(model).last().expect("there are some");
        assert_eq!(
            (
                middle(LatencyModel::Constant),
                longest(LatencyModel::Constant)
            ),
            (600, 600)
        );
        assert_eq!(
            (
                middle(LatencyModel::Uniform),
                longest(LatencyModel::Uniform)
            ),
            (600, 1_100)
        );
        assert!(
            middle(LatencyModel::Exponential) < 300 && longest(LatencyModel::Exponential) > 1_100
        );
        assert!(middle(LatencyModel::Bimodal) < 200 && longest(LatencyModel::Bimodal) > 4_000);
    }
}
