//! Noise is low-level randomness, such as latencies. Each choice is a pure function of the seed, a
//! domain (its category), the entity concerned and a counter, so removing part of a run changes no
//! other choice. Rules can force any choice to its benign outcome. Both properties are needed to
//! minimize a failing run.

use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// What a random choice decides. Each variant names its entity, then what its counter counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[repr(u8)]
pub enum Domain {
    /// The order of simultaneous events.
    Tie,
    /// When a server first starts; per server.
    Start,
    /// The rate of a monotonic clock; per server.
    Drift,
    /// The offset of a wall clock; per server.
    Wall,
    /// A server's own seed; per server and start.
    Server,
    /// CPU time; per process and batch.
    Cost,
    /// Disk latency; per disk queue of a process, and operation.
    Disk,
    /// The latency of connecting; per connection and step.
    Dial,
    /// Network latency; per direction of a connection, and send.
    Latency,
    /// Whether there is a latency spike; as `Latency`.
    Late,
    /// The size of the spike; as `Latency`.
    Lateness,
    /// Whether a read is short; per direction of a connection, and arrival.
    Rechunk,
    /// The length of a short read; as `Rechunk`.
    Chunk,
    /// Whether closing discards undelivered bytes; per direction of a connection.
    Abrupt,
    /// How many bytes it discards; as `Abrupt`.
    Tail,
    /// How soon a stream resumes; per direction of a connection, and partition.
    Resume,
    /// A client's own seed; per client and incarnation.
    Client,
    /// A client's timeout; as `Client`.
    Timeout,
    /// When a client starts over; as `Client`.
    #[serde(rename = "anew")]
    Reconnect,
    /// When a client next checks that it is served; per client and step.
    #[serde(rename = "prove")]
    Probe,
    /// The order in which a server reads its connections after a pause; per process and connection.
    Wakeup,
    /// Whether a client gets a new server list; per client and request.
    Roam,
    /// The new list; as `Roam`.
    Roster,
}

impl Domain {
    /// Every domain.
    pub const ALL: [Domain; 23] = [
        Domain::Tie,
        Domain::Start,
        Domain::Drift,
        Domain::Wall,
        Domain::Server,
        Domain::Cost,
        Domain::Disk,
        Domain::Dial,
        Domain::Latency,
        Domain::Late,
        Domain::Lateness,
        Domain::Rechunk,
        Domain::Chunk,
        Domain::Abrupt,
        Domain::Tail,
        Domain::Resume,
        Domain::Client,
        Domain::Timeout,
        Domain::Reconnect,
        Domain::Probe,
        Domain::Wakeup,
        Domain::Roam,
        Domain::Roster,
    ];
}

/// An entity, and the number of its earlier choices.
pub type Key = (u64, u64);

/// Which choices in a domain are random. The others are benign.
#[derive(Clone, Debug, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Rule {
    /// All.
    #[default]
    On,
    /// None.
    Off,
    /// Only these.
    Only(BTreeSet<Key>),
    /// All but these.
    Except(BTreeSet<Key>),
}

impl Rule {
    fn allows(&self, key: &Key) -> bool {
        match self {
            Rule::On => true,
            Rule::Off => false,
            Rule::Only(keys) => keys.contains(key),
            Rule::Except(keys) => !keys.contains(key),
        }
    }
}

/// The rules by domain. A domain without a rule is random.
#[derive(Clone, Debug, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct NoiseRules(pub BTreeMap<Domain, Rule>);

impl NoiseRules {
    /// Rules under which every choice is benign.
    pub fn silent() -> Self {
        NoiseRules(Domain::ALL.map(|domain| (domain, Rule::Off)).into())
    }
}

/// The choices whose outcome was not benign, in order.
pub type Tape = Vec<(Domain, Key)>;

/// The noise of one run.
#[derive(Clone, Debug)]
pub struct Noise {
    seed: u64,
    rules: Arc<[Rule; Domain::ALL.len()]>,
    tape: Option<Arc<Mutex<Tape>>>,
}

impl Noise {
    /// The noise of a seed.
    pub fn new(seed: u64, rules: &NoiseRules) -> Self {
        let rules = Domain::ALL.map(|domain| rules.0.get(&domain).cloned().unwrap_or_default());
        Noise {
            seed,
            rules: Arc::new(rules),
            tape: None,
        }
    }

    /// The seed.
    pub fn seed(&self) -> u64 {
        self.seed
    }

    /// The rules that are in force.
    pub fn rules(&self) -> NoiseRules {
        let rules = Domain::ALL.into_iter().zip(self.rules.iter().cloned());
        NoiseRules(rules.filter(|(_, rule)| *rule != Rule::On).collect())
    }

    /// Starts to record the outcomes that are not benign.
    pub fn taped(mut self) -> Self {
        self.tape = Some(Arc::default());
        self
    }

    /// What was recorded since [`Noise::taped`].
    pub fn tape(&self) -> Tape {
        let tape = self.tape.as_ref().map(|tape| tape.lock());
        tape.map_or_default(|tape| tape.expect("the lock is not poisoned").clone())
    }

    /// 64 bits; `None` for the benign outcome.
    pub fn bits(&self, domain: Domain, entity: u64, ordinal: u64) -> Option<u64> {
        if !self.rules[domain as usize].allows(&(entity, ordinal)) {
            return None;
        }
        let mut name = [0; 24];
        name[..8].copy_from_slice(&entity.to_be_bytes());
        name[8..16].copy_from_slice(&ordinal.to_be_bytes());
        name[16] = domain as u8;
        Some(xxh3_64_with_seed(&name, self.seed))
    }

    /// A number from `low` to `high`; the benign one is `low`.
    pub fn range(&self, domain: Domain, key: Key, low: u64, high: u64) -> u64 {
        self.range_or(domain, key, low, high, low)
    }

    /// A number from `low` to `high`; the benign one is `benign`.
    pub fn range_or(&self, domain: Domain, key: Key, low: u64, high: u64, benign: u64) -> u64 {
        if low == high {
            return low;
        }
        let Some(bits) = self.bits(domain, key.0, key.1) else {
            return benign;
        };
        let wide = u128::from(bits) * u128::from(high - low + 1);
        let drawn = low + u64::try_from(wide >> 64).expect("the high half of a product");
        if drawn != benign {
            self.deviates(domain, key);
        }
        drawn
    }

    /// True with a probability of `per_million` in a million; the benign outcome is false.
    pub fn chance(&self, domain: Domain, key: Key, per_million: u32) -> bool {
        if per_million == 0 {
            return false;
        }
        let Some(bits) = self.bits(domain, key.0, key.1) else {
            return false;
        };
        let drawn = (u128::from(bits) * 1_000_000) >> 64 < u128::from(per_million);
        if drawn {
            self.deviates(domain, key);
        }
        drawn
    }

    /// A seed for another generator; the benign one depends only on `benign`.
    pub fn key(&self, domain: Domain, key: Key, benign: u64) -> [u8; 32] {
        let mut bytes = [0; 32];
        match self.bits(domain, key.0, key.1) {
            Some(bits) => {
                bytes[..8].copy_from_slice(&self.seed.to_be_bytes());
                bytes[8..16].copy_from_slice(&bits.to_be_bytes());
                self.deviates(domain, key);
            }
            None => bytes[16..24].copy_from_slice(&(benign + 1).to_be_bytes()),
        }
        bytes
    }

    fn deviates(&self, domain: Domain, key: Key) {
        // Shrinking turns tie-breaking off as a whole or not at all.
        if let (Some(tape), true) = (&self.tape, domain != Domain::Tie) {
            let mut tape = tape.lock().expect("the lock is not poisoned");
            tape.push((domain, key));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn draw(noise: &Noise) -> Vec<u64> {
        (0..100)
            .map(|ordinal| noise.range(Domain::Latency, (7, ordinal), 10, 1_000))
            .collect()
    }

    #[test]
    fn a_choice_depends_only_on_its_key() {
        let noise = Noise::new(1, &NoiseRules::default());
        assert_eq!(draw(&noise), draw(&noise));
        let other = Noise::new(2, &NoiseRules::default());
        assert_ne!(draw(&noise), draw(&other));
        let bits = noise.bits(Domain::Disk, 7, 0);
        assert_ne!(bits, noise.bits(Domain::Latency, 7, 0));
        assert_ne!(bits, noise.bits(Domain::Disk, 8, 0));
        assert_ne!(bits, noise.bits(Domain::Disk, 7, 1));
    }

    #[test]
    fn rules_force_the_benign_outcome() {
        let silent = Noise::new(1, &NoiseRules::silent());
        assert_eq!(draw(&silent), vec![10; 100]);
        assert!(!silent.chance(Domain::Late, (1, 1), 1_000_000));
        let free = draw(&Noise::new(1, &NoiseRules::default()));
        let one = BTreeSet::from([(7, 40)]);
        for (rule, is_free) in [(Rule::Only(one.clone()), false), (Rule::Except(one), true)] {
            let rules = NoiseRules([(Domain::Latency, rule)].into());
            let drawn = draw(&Noise::new(1, &rules));
            for (ordinal, value) in drawn.iter().enumerate() {
                let expected = if is_free == (ordinal != 40) {
                    free[ordinal]
                } else {
                    10
                };
                assert_eq!(*value, expected);
            }
        }
    }

    #[test]
    fn the_tape_lists_the_outcomes_that_are_not_benign() {
        let noise = Noise::new(1, &NoiseRules::default()).taped();
        let drawn = draw(&noise);
        let odd = drawn.iter().filter(|value| **value != 10).count();
        assert_eq!(noise.tape().len(), odd);
        let rules = [(
            Domain::Latency,
            Rule::Except(noise.tape().iter().map(|entry| entry.1).collect()),
        )];
        let reset = Noise::new(1, &NoiseRules(rules.into()));
        assert_eq!(draw(&reset), vec![10; 100]);
    }
}
