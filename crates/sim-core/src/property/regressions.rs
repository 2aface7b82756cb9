//! Where a failing case is saved, and how to run it again.

use proptest::arbitrary::any;
use proptest::strategy::{Strategy, ValueTree};
use proptest::test_runner::{Config, FileFailurePersistence, RngSeed, TestRunner};
use std::fmt;
use std::path::Path;

/// Displays the instructions that end a report.
pub(super) struct Replay {
    file: Option<&'static str>,
    rng_seed: u64,
}

impl Replay {
    /// Settles what `config` leaves to proptest, so that the report can name it. Proptest would
    /// search for a `lib.rs` or `main.rs` above the source, which an integration test may not have.
    pub(super) fn prepare(config: &mut Config, package: &str, source: &str) -> Replay {
        let persistence = config.failure_persistence.as_ref();
        let file = match persistence.and_then(|it| it.as_any().downcast_ref()) {
            Some(FileFailurePersistence::SourceParallel(directory)) => {
                let name = Path::new(source).file_name().unwrap_or_default();
                let path = Path::new(package).join(directory).join(name);
                let path: &str = path.with_extension("txt").display().to_string().leak();
                config.failure_persistence = Some(Box::new(FileFailurePersistence::Direct(path)));
                Some(path)
            }
            Some(FileFailurePersistence::Direct(path)) => Some(*path),
            _ => None,
        };
        let rng_seed = match config.rng_seed {
            RngSeed::Fixed(seed) => seed,
            RngSeed::Random => {
                let tree = any::<u64>().new_tree(&mut TestRunner::default());
                tree.expect("any number will do").current()
            }
        };
        config.rng_seed = RngSeed::Fixed(rng_seed);
        Replay { file, rng_seed }
    }

    /// The instructions for a case that is not saved.
    pub(super) fn by_seed(&self) -> String {
        let seed = self.rng_seed;
        format!("To replay it, run the same command with PROPTEST_RNG_SEED={seed}.")
    }
}

impl fmt::Display for Replay {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.file.filter(|file| Path::new(file).is_file()) {
            Some(file) => write!(
                f,
                "To replay it, run the test again. The case is saved in {file}, and runs first. Commit that file."
            ),
            None => f.write_str(&self.by_seed()),
        }
    }
}
