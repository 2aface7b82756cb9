//! The runs that reached a probe, and whose turn it is to be varied. Every parent gets the same
//! time, counted in events, so a cheap one gets more variants.

use sim::{Options, Variant};

/// For each kind of variant.
const PARENTS_MAX: usize = 256;
/// What it costs to set up and check a run, in events.
const OVERHEAD: u64 = 2_000;
/// The turns that a parent loses when its variant misses the probe.
const MISS_PENALTY: u64 = 3;

#[derive(Clone, Copy)]
pub(super) struct Outcome {
    /// Whether the run reached the probe and passed.
    pub(super) is_hit: bool,
    pub(super) events: u64,
}

#[derive(Default)]
pub(super) struct Parents {
    /// Runs whose settings other seeds take.
    settings: Pool,
    /// Runs whose scripts are played with other noise.
    scripts: Pool,
}

#[derive(Default)]
struct Pool {
    parents: Vec<Parent>,
    /// The time charged to this kind of variant.
    spent: u64,
}

struct Parent {
    run: Options,
    cost: u64,
    /// The time charged to this parent.
    spent: u64,
}

impl Parents {
    /// The next variant, which takes what is new in it from `seed`.
    pub(super) fn variant(&mut self, seed: u64) -> Option<Options> {
        if self.scripts.parents.is_empty() {
            self.scripts.spent = self.settings.spent;
        }
        if self.scripts.spent < self.settings.spent {
            let mut run = self.scripts.take_turn()?;
            run.variant.noise = Some(seed);
            Some(run)
        } else {
            let mut run = self.settings.take_turn()?;
            (run.variant.settings, run.seed) = (Some(run.seed), seed);
            Some(run)
        }
    }

    pub(super) fn learn(&mut self, run: &Options, outcome: Outcome) {
        let cost = outcome.events + OVERHEAD;
        let mut parent = run.clone();
        match (run.variant.settings, run.variant.noise, outcome.is_hit) {
            // A hit with other noise has the script and the settings of its parent.
            (None, None, false) | (_, Some(_), true) => {}
            (settings, None, true) => {
                if settings.is_none() {
                    self.settings.add(run, cost);
                }
                if run.profile.can_vary_noise() {
                    // The script is recorded before it is played.
                    self.scripts.add(run, 2 * cost);
                }
            }
            (Some(seed), None, false) => {
                (parent.seed, parent.variant) = (seed, Variant::default());
                self.settings.penalise(&parent);
            }
            (_, Some(_), false) => {
                parent.variant.noise = None;
                self.scripts.penalise(&parent);
            }
        }
    }
}

impl Pool {
    fn add(&mut self, run: &Options, cost: u64) {
        self.parents.sort_by_key(|parent| parent.spent);
        self.parents.truncate(PARENTS_MAX - 1);
        // Starting at zero, a late parent would take all turns until it had caught up.
        let spent = self.parents.first().map_or(0, |parent| parent.spent) + cost;
        let run = run.clone();
        self.parents.push(Parent { run, cost, spent });
    }

    fn take_turn(&mut self) -> Option<Options> {
        let parent = self.parents.iter_mut().min_by_key(|parent| parent.spent)?;
        parent.spent += parent.cost;
        self.spent += parent.cost;
        Some(parent.run.clone())
    }

    fn penalise(&mut self, run: &Options) {
        if let Some(parent) = self.parents.iter_mut().find(|parent| parent.run == *run) {
            parent.spent += MISS_PENALTY * parent.cost;
            self.spent += MISS_PENALTY * parent.cost;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::seeds::untraced;
    use sim::Profile;

    #[test]
    fn a_cheap_parent_gets_more_variants_and_only_a_script_gets_other_noise() {
        let mut parents = Parents::default();
        for (seed, profile, events) in [(1, Profile::Recipes, 1_000), (2, Profile::Lite, 30_000)] {
            let is_hit = true;
            parents.learn(&untraced(seed, profile), Outcome { is_hit, events });
        }
        let runs = Vec::from_iter((10..210).filter_map(|seed| parents.variant(seed)));
        let count = |parent, has_noise| {
            let children = runs.iter().filter(|run| run.settings_seed() == parent);
            children
                .filter(|run| run.variant.noise.is_some() == has_noise)
                .count()
        };
        assert!(count(1, false) > 5 * count(2, false) && count(2, false) > 0);
        assert!(count(1, true) == 0 && count(2, true) > 0);
    }
}
