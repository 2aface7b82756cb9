//! Rejects misspelt names and empty ranges, before a build that may take minutes.

use std::fs;
use xtask::root;

/// `main` exits with 2 after this kind of error.
type Usage = Result<(), lexopt::Error>;

/// Checks the options of `simulate` and its subcommands that can be checked without a build.
pub(crate) fn check_options(args: &[&str]) -> Usage {
    let is_for_mutants = args.first() == Some(&"mutants");
    values(args, "--mutant").try_for_each(check_mutant)?;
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
    match seed_count(range) {
        Some(0) => Err(format!("{range} is empty: the range A..B does not include B").into()),
        Some(_) | None => Ok(()),
    }
}

/// A misspelt mutant would switch nothing on, and seem to survive.
pub(crate) fn check_mutant(mutant: &str) -> Usage {
    let table = fs::read_to_string(root().join("sim/mutants.md"))
        .map_err(|error| format!("cannot read sim/mutants.md: {error}"))?;
    let rows = table.lines();
    let names = rows.filter_map(|row| row.strip_prefix("| `")?.split('`').next());
    check("mutant in sim/mutants.md", mutant, names)
}

/// Fails with the nearest name unless `name` is one of `names`.
pub(crate) fn check(kind: &str, name: &str, names: impl Iterator<Item: AsRef<str>>) -> Usage {
    let nearest = names.min_by_key(|known| strsim::levenshtein(known.as_ref(), name));
    match nearest.as_ref().map_or("", AsRef::as_ref) {
        nearest if nearest == name => Ok(()),
        nearest => Err(format!("`{name}` is no {kind}; the nearest name is `{nearest}`").into()),
    }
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
    fn an_empty_range_and_a_missing_scenario_are_rejected() {
        assert_eq!(error("--seeds 3..4"), None);
        for args in ["--seeds 3..3", "twice --seeds=4..3", "--scenario none.zks"] {
            assert!(error(args).is_some(), "{args}");
        }
    }
}
