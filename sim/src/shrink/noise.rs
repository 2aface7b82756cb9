//! Simplifies a failing run by turning off its noise (low-level randomness, such as latencies):
//! first whole domains (categories of random choice), then single choices. The tape lists the
//! choices that a run made.

use super::Shrinker;
use crate::run::run_script_with_tape;
use crate::shrink::ddmin::ddmin;
use sim_environment::{Domain, Key, Rule};
use std::collections::BTreeSet;

/// A domain with more draws is not shrunk draw by draw.
const DRAWS_MAX: usize = 4_000;

impl Shrinker<'_> {
    pub(super) fn shrink_noise(&mut self) {
        if self.try_without_noise() {
            return;
        }
        let enabled_domains = self.enabled_domains();
        ddmin(enabled_domains, &mut |kept| {
            self.try_change(|script| {
                for domain in Domain::ALL {
                    if !kept.contains(&domain) {
                        script.noise.0.insert(domain, Rule::Off);
                    }
                }
            })
        });
        for domain in self.enabled_domains() {
            self.shrink_domain(domain);
        }
    }

    fn enabled_domains(&self) -> Vec<Domain> {
        let rules = &self.best.noise.0;
        Domain::ALL
            .into_iter()
            .filter(|domain| rules.get(domain) != Some(&Rule::Off))
            .collect()
    }

    fn shrink_domain(&mut self, domain: Domain) {
        if !(self.has_time)() {
            return;
        }
        let (_, tape, _) = run_script_with_tape(&self.best);
        let drawn: BTreeSet<Key> = tape
            .into_iter()
            .filter(|(of, _)| *of == domain)
            .map(|(_, key)| key)
            .collect();
        if drawn.len() > DRAWS_MAX {
            return;
        }
        let only = |kept: &[Key]| Rule::Only(kept.iter().copied().collect());
        let drawn: Vec<Key> = drawn.into_iter().collect();
        if drawn.is_empty()
            || !self.try_change(|script| {
                script.noise.0.insert(domain, only(&drawn));
            })
        {
            return;
        }
        ddmin(drawn, &mut |kept| {
            self.try_change(|script| {
                script.noise.0.insert(domain, only(kept));
            })
        });
    }
}
