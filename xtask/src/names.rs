//! Rejects misspelt names and empty ranges, before a build that may take minutes.

use std::fs;
use xtask::probes::{self, Kind};

/// `main` exits with 2 after this kind of error.
type Usage = Result<(), lexopt::Error>;

/// Checks the options of `simulate` and its subcommands that can be checked without a build.
pub(crate) fn check_options(args: &[&str]) -> Usage {
    let is_for_mutants = args.first() == Some(&"mutants");
    values(args, "--mutant").try_for_each(check_mutant)?;
    values(args, "--near").try_for_each(|name| probes::check(Kind::Probe, name))?;
    values(args, "--seeds").try_for_each(check_range)?;
    if is_for_mutants {
        let lists = values(args, "--only");
        lists
            .flat_map(|list| list.split(','))
            .try_for_each(check_mutant)?;
    }
    values(args, "--scenario").try_for_each(|file| match fs::read(file) {
        Ok(_) => Ok(()),
        Err(error) => Err(format!("cannot read {file}: {error}").into()),
    })
}

/// The values of an option, written as `--option VALUE` or `--option=VALUE`.
pub(crate) fn values<'a>(args: &[&'a str], option: &str) -> impl Iterator<Item = &'a str> {
    args.iter()
        .enumerate()
        .filter_map(move |(index, arg)| match arg.strip_prefix(option)? {
            "" => args.get(index + 1).copied(),
            rest => rest.strip_prefix('='),
        })
}

/// The length of a range of decimal seeds.
pub(crate) fn seed_count(range: &str) -> Option<u64> {
    let (start, end) = range.split_once("..")?;
    Some(end.parse::<u64>().ok()?.saturating_sub(start.parse().ok()?))
}

pub(crate) fn check_range(range: &str) -> Usage {
    // A seed may be a commit hash.
    let is_seed = |text: &str| !text.is_empty() && text.bytes().all(|it| it.is_ascii_hexdigit());
    if !range
        .split_once("..")
        .is_some_and(|(start, end)| is_seed(start) && is_seed(end))
    {
        return Err(format!("{range} is not a range of seeds: write it as A..B").into());
    }
    match seed_count(range) {
        Some(0) => Err(format!("{range} is empty: the range A..B does not include B").into()),
        Some(_) | None => Ok(()),
    }
}

/// A misspelt mutant would switch nothing on, and seem to survive.
pub(crate) fn check_mutant(mutant: &str) -> Usage {
    Ok(probes::check(Kind::Mutant, mutant)?)
}

/// Fails with the nearest name unless `name` is one of `names`.
pub(crate) fn check(kind: &str, name: &str, names: impl Iterator<Item: AsRef<str>>) -> Usage {
    Ok(xtask::check_name(kind, name, names)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error(args: &str) -> Option<String> {
        let args: Vec<&str> = args.split(' ').collect();
        check_options(&args).err().map(|error| error.to_string())
    }

    #[test]
    fn a_misspelt_mutant_is_rejected_with_the_nearest_name() {
        assert_eq!(error("--seed 2 --mutant commit-without-a-quorum"), None);
        for args in [
            "--mutant commit-without-quorum",
            "shrink --mutant=commit-without-quorum",
            "mutants --only quorum-off-by-one,commit-without-quorum",
        ] {
            let error = error(args).expect(args);
            assert!(error.ends_with("`commit-without-a-quorum`"), "{error}");
        }
    }

    #[test]
    fn a_mutant_is_a_probe_but_a_probe_is_no_mutant() {
        assert_eq!(error("fleet --near commit-without-a-quorum"), None);
        assert_eq!(error("fleet --near fault-in-a-restore"), None);
        assert!(error("fleet --mutant fault-in-a-restore").is_some());
        let error = error("fleet --near=fault-in-restore").unwrap();
        assert!(error.ends_with("`fault-in-a-restore`"), "{error}");
    }

    #[test]
    fn an_invalid_range_and_a_missing_scenario_are_rejected() {
        assert_eq!(error("--seeds 3..4"), None);
        for args in [
            "--seeds 3..3",
            "--seeds 100",
            "--seeds 0..",
            "twice --seeds=4..3",
            "--scenario none.zks",
        ] {
            assert!(error(args).is_some(), "{args}");
        }
    }
}
