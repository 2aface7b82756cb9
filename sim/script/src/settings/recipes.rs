//! The request patterns that a run draws from.

use serde::{Deserialize, Serialize};
use sim_core::internal::Rng;

/// A purpose.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Recipe {
    /// Read a register, and write it where nobody else has meanwhile.
    Register,
    /// Take a number, look who has the lowest, and give an own one back.
    Lock,
    /// Put something at the end of a queue, or take what stands first.
    Queue,
    /// Become the leader, or watch the present leader.
    Election,
    /// Count two counters up together.
    Counter,
    /// Go deep.
    Deep,
    /// Have many children, and list them in pages.
    Wide,
    /// Say who may do what.
    Access,
    /// Say how much there may be.
    Quota,
    /// Have nodes that go by themselves.
    Mortal,
    /// Watch for long, and stop watching.
    Watching,
    /// Ask about oneself and about whole subtrees.
    Inspection,
}

impl Recipe {
    /// Every recipe.
    pub const ALL: [Recipe; 12] = [
        Recipe::Register,
        Recipe::Lock,
        Recipe::Queue,
        Recipe::Election,
        Recipe::Counter,
        Recipe::Deep,
        Recipe::Wide,
        Recipe::Access,
        Recipe::Quota,
        Recipe::Mortal,
        Recipe::Watching,
        Recipe::Inspection,
    ];
}

/// Which recipes a world knows, and how often clients follow one.
#[derive(Clone, Debug, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Recipes {
    /// Of a hundred operations.
    pub percent: u32,
    pub known: Vec<Recipe>,
}

impl Recipes {
    /// Draws them for a world.
    pub fn draw(rng: &mut Rng) -> Self {
        let percent = rng.pick(&[0, 10, 30, 60]);
        let share = u32::try_from(rng.range(10, 90)).expect("small");
        let mut known: Vec<Recipe> = Recipe::ALL.to_vec();
        known.retain(|_| rng.percent(share));
        if known.is_empty() {
            known.push(rng.pick(&Recipe::ALL));
        }
        Recipes { percent, known }
    }
}
