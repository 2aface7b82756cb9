//! Options and helpers that the subcommands share.

use clap::Args;
use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use clap::error::ErrorKind;
use sim::{Options, Profile, Variant};
use std::fs;
use std::hash::{BuildHasher, RandomState};
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::sync::LazyLock;

/// Not a `Range`, which cannot contain the largest seed.
pub(crate) type Seeds = RangeInclusive<u64>;

/// Independent runs, each decided by its seed.
#[derive(Args, Clone)]
pub(crate) struct Selection {
    /// The seed: a decimal number or a commit hash (only the hash's first 16 digits are used).
    /// Without it, a run draws a new seed and prints it.
    #[arg(long, value_name = "N", value_parser = seed, conflicts_with = "seeds")]
    seed: Option<u64>,
    /// A range of seeds, from A up to but not including B.
    #[arg(long, value_name = "A..B", value_parser = range)]
    seeds: Option<Seeds>,
    /// The kind of run: its size, workload and faults.
    #[arg(long, default_value = "swarm", value_parser = profile())]
    pub(crate) profile: Profile,
    #[command(flatten)]
    variation: Variation,
}

/// Selects a variant of a run, as `fleet --near` prints it.
#[derive(Args, Clone, Copy)]
pub(crate) struct Variation {
    /// Take the settings from this seed, and everything else from --seed.
    #[arg(long, value_name = "N", value_parser = seed)]
    settings: Option<u64>,
    /// Repeat the requests and faults of the run with the noise, such as latencies, of this seed.
    #[arg(long, value_name = "N", value_parser = seed)]
    noise: Option<u64>,
}

impl Variation {
    /// Exits with a usage error if the profile has no such variant.
    pub(crate) fn runs(self, profile: Profile) -> impl Fn(u64) -> Options + Copy + use<> {
        let Variation { settings, noise } = self;
        if noise.is_some() && !profile.can_vary_noise() {
            let text =
                format!("a run of {profile} cannot be repeated with other noise: use --settings\n");
            clap::Error::raw(ErrorKind::ArgumentConflict, text).exit();
        }
        move |seed| Options {
            variant: Variant { settings, noise },
            ..untraced(seed, profile)
        }
    }
}

impl Selection {
    /// The seeds that were asked for, if any.
    pub(crate) fn seeds(&self) -> Option<Seeds> {
        self.seed.map(|seed| seed..=seed).or(self.seeds.clone())
    }

    /// The first run; that of seed 0 by default.
    pub(crate) fn first(&self) -> Options {
        let seed = self.seeds().map_or(0, |seeds| *seeds.start());
        self.runs()(seed)
    }

    /// Gives the run of each seed.
    pub(crate) fn runs(&self) -> impl Fn(u64) -> Options + Copy + use<> {
        self.variation.runs(self.profile)
    }
}

/// A new seed, short enough to type.
pub(crate) fn draw() -> u64 {
    RandomState::new().hash_one(()) >> 32
}

pub(crate) fn untraced(seed: u64, profile: Profile) -> Options {
    Options {
        profile,
        ..Options::seed(seed)
    }
}

/// Reads the name of a profile.
pub(crate) fn profile() -> impl TypedValueParser<Value = Profile> {
    let value = |profile: Profile| {
        PossibleValue::new(profile.name()).help(match profile {
            Profile::Swarm => "a random mix of faults",
            Profile::Focus => "short, dense runs that each stress one mechanism",
            Profile::Quiet => "no faults",
            Profile::Lite => "like swarm, but short and with few clients",
            Profile::Hostile => "like swarm, with garbage sent to every port",
            Profile::Beyond => "more disk faults than the protocol is designed to survive",
            Profile::Recipes => "clients that share locks, queues and groups",
            Profile::Migration => "a live migration from Apache",
            Profile::Neighbours => "two ensembles whose volumes, addresses and lists get mixed up",
            Profile::Crowd => "overload by dozens of clients, beside one that takes locks",
            Profile::Degraded => "a quorum that stays slow, and must serve all the same",
            Profile::Nodes => "zab-node and zab-driver, with a service and its operator",
            Profile::Client => "vivarium-client and all its recipes, with ACLs that change",
            Profile::Operator => {
                "an operator who reconfigures, backs up, restores and makes mistakes"
            }
        })
    };
    let names = PossibleValuesParser::new(Profile::ALL.map(value));
    names.map(|name| name.parse().expect("only names of profiles are possible"))
}

/// Reads a range of seeds.
pub(crate) fn range(text: &str) -> Result<Seeds, String> {
    let (from, to) = text
        .split_once("..")
        .ok_or_else(|| format!("{text} is not a range: write it as A..B"))?;
    let (from, to) = (seed(from)?, seed(to)?);
    if from >= to {
        return Err(format!(
            "{text} is empty: the range A..B does not include B"
        ));
    }
    Ok(from..=to - 1)
}

/// Reads a seed: a decimal number, or the name of a commit, of which 16 digits count.
pub(crate) fn seed(text: &str) -> Result<u64, String> {
    // Git abbreviates to no fewer than four digits. `1e3` and a number that overflows are mistakes.
    let is_commit = text.len() >= 4
        && text.bytes().all(|digit| digit.is_ascii_hexdigit())
        && (text.len() >= 40 || text.bytes().any(|digit| digit.is_ascii_alphabetic()));
    let seed = if is_commit {
        u64::from_str_radix(&text[..text.len().min(16)], 16)
    } else {
        text.parse()
    };
    seed.map_err(|_| {
        format!("{text} is not a seed: give a decimal number below 2^64, or a commit hash")
    })
}

/// Reads the name of a file to write. A missing directory should not waste a run.
pub(crate) fn output_file(text: &str) -> Result<PathBuf, String> {
    let file = PathBuf::from(text);
    match file.parent() {
        Some(parent) if !parent.as_os_str().is_empty() && !parent.is_dir() => {
            Err(format!("there is no directory {}", parent.display()))
        }
        Some(_) | None => Ok(file),
    }
}

/// The default directory for diagrams and reports.
pub(crate) fn output_directory() -> PathBuf {
    xtask::target().join("simulate")
}

/// This thread's CPU time in milliseconds. Falls back to the wall clock on systems that do not
/// report it.
pub(crate) fn cpu_ms() -> f64 {
    static START: LazyLock<std::time::Instant> = LazyLock::new(now);
    let stat = fs::read_to_string("/proc/thread-self/schedstat").unwrap_or_default();
    match stat.split_whitespace().next().map(str::parse::<u64>) {
        Some(Ok(nanos)) => (nanos / 1_000) as f64 / 1_000.0,
        Some(Err(_)) | None => START.elapsed().as_secs_f64() * 1_000.0,
    }
}

/// Yields items until this thread has used `seconds` more CPU time.
pub(crate) fn for_cpu_seconds<I: IntoIterator>(
    items: I,
    seconds: f64,
) -> impl Iterator<Item = I::Item> {
    let end = cpu_ms() + seconds * 1_000.0;
    items.into_iter().take_while(move |_| cpu_ms() < end)
}

#[expect(
    clippy::disallowed_methods,
    reason = "limits searches, and never affects a run"
)]
pub(crate) fn now() -> std::time::Instant {
    std::time::Instant::now()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_seed_is_a_number_or_a_commit() {
        assert_eq!(seed("42"), Ok(42));
        let commit = "0502987a1b2c3d4e5f60718293a4b5c6d7e8f901";
        assert_eq!(seed(commit), Ok(0x0502_987a_1b2c_3d4e));
        assert_eq!(seed("ed6b583"), Ok(0xed6_b583));
        for wrong in ["seven", "", "1e3", "18446744073709551616"] {
            assert!(seed(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn a_range_of_seeds_leaves_its_end_out() {
        assert_eq!(range("3..7"), Ok(3..=6));
        for wrong in ["3-7", "0..0", "7..3", "..", "0..x"] {
            assert!(range(wrong).is_err(), "{wrong}");
        }
    }
}
