//! Runs each target with its corpus, random bytes, and damaged seeds.

use fuzz_targets::{TARGETS, Target};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::Index;
use proptest::test_runner::TestRunner;

fn config(cases: u32) -> ProptestConfig {
    ProptestConfig {
        cases,
        failure_persistence: None,
        ..ProptestConfig::default()
    }
}

#[test]
fn kept_inputs_break_nothing() {
    for target in TARGETS {
        let corpus = target.corpus().unwrap();
        assert!(!corpus.is_empty(), "{} has a corpus", target.name);
        for (name, input) in corpus {
            run(target, &input, &name);
        }
    }
}

#[test]
fn seeds_break_nothing() {
    for target in TARGETS {
        run(target, &[], "the empty input");
        let seeds = (target.seeds)();
        assert!(!seeds.is_empty(), "{} has seeds", target.name);
        for seed in seeds {
            run(target, &seed, &format!("{seed:?}"));
        }
    }
}

#[test]
fn random_bytes_break_nothing() {
    let byte = prop_oneof![Just(0u8), Just(0xff), 0..16u8, any::<u8>()];
    for target in TARGETS {
        TestRunner::new(config(128))
            .run(&vec(byte.clone(), 0..300), |bytes| {
                (target.run)(&bytes);
                Ok(())
            })
            .unwrap_or_else(|failure| panic!("{}: {failure}", target.name));
    }
}

#[test]
fn damaged_seeds_break_nothing() {
    for target in TARGETS {
        let seeds = (target.seeds)();
        let input = (any::<Index>(), vec(mutation(), 1..6), any::<Index>());
        TestRunner::new(config(256))
            .run(&input, |(seed, mutations, other)| {
                let mut bytes = seed.get(&seeds).clone();
                for mutation in &mutations {
                    mutation.apply(&mut bytes, other.get::<Vec<u8>>(&seeds));
                }
                (target.run)(&bytes);
                Ok(())
            })
            .unwrap_or_else(|failure| panic!("{}: {failure}", target.name));
    }
}

#[derive(Clone, Debug)]
enum Mutation {
    Replace(Index, u8),
    ReplaceInt(Index, i32),
    Insert(Index, u8),
    Remove(Index, usize),
    Truncate(Index),
    Repeat(Index, usize),
    Splice(Index, Index),
}

fn mutation() -> impl Strategy<Value = Mutation> {
    let word = prop_oneof![
        -3..20i32,
        Just(i32::MAX),
        Just(i32::MIN),
        Just(1 << 20),
        Just(1 << 30),
        any::<i32>(),
    ];
    prop_oneof![
        (any::<Index>(), any::<u8>()).prop_map(|(at, with)| Mutation::Replace(at, with)),
        (any::<Index>(), word).prop_map(|(at, with)| Mutation::ReplaceInt(at, with)),
        (any::<Index>(), any::<u8>()).prop_map(|(at, with)| Mutation::Insert(at, with)),
        (any::<Index>(), 1..9usize).prop_map(|(at, count)| Mutation::Remove(at, count)),
        any::<Index>().prop_map(Mutation::Truncate),
        (any::<Index>(), 1..17usize).prop_map(|(at, count)| Mutation::Repeat(at, count)),
        (any::<Index>(), any::<Index>()).prop_map(|(at, from)| Mutation::Splice(at, from)),
    ]
}

impl Mutation {
    fn apply(&self, bytes: &mut Vec<u8>, other: &[u8]) {
        let length = bytes.len();
        let offset = |at: &Index| at.index(length + 1);
        match self {
            Mutation::Replace(at, with) => bytes
                .splice(clamped(offset(at), 1, length), [*with])
                .for_each(drop),
            Mutation::ReplaceInt(at, with) => {
                bytes
                    .splice(clamped(offset(at), 4, length), with.to_be_bytes())
                    .for_each(drop);
            }
            Mutation::Insert(at, with) => bytes.insert(offset(at), *with),
            Mutation::Remove(at, count) => bytes
                .drain(clamped(offset(at), *count, length))
                .for_each(drop),
            Mutation::Truncate(at) => bytes.truncate(offset(at)),
            Mutation::Repeat(at, count) => {
                let range = clamped(offset(at), *count, length);
                bytes.extend_from_within(range);
            }
            Mutation::Splice(at, from) => {
                bytes.truncate(offset(at));
                bytes.extend(&other[from.index(other.len() + 1)..]);
            }
        }
    }
}

fn clamped(start: usize, count: usize, length: usize) -> std::ops::Range<usize> {
    start..(start + count).min(length)
}

/// Runs a target and adds the input to a panic's message.
fn run(target: &Target, bytes: &[u8], input: &str) {
    if std::panic::catch_unwind(|| (target.run)(bytes)).is_err() {
        panic!("{} breaks on {input}", target.name);
    }
}
