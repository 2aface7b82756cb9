//! Suggestions for misspelt names.

/// The candidate closest to `name`, within an edit distance of a third of its length (at least 1,
/// at most 5).
pub fn nearest<'a>(name: &str, candidates: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    within((name.chars().count() / 3).clamp(1, 5), name, candidates)
}

/// The candidate with the fewest edits from `name`, `limit` at most.
pub(crate) fn within<'a>(
    limit: usize,
    name: &str,
    candidates: impl Iterator<Item = &'a str>,
) -> Option<&'a str> {
    let name = name.to_lowercase();
    if name.chars().count() > NAME_LENGTH_MAX {
        return None;
    }
    // The distance counts insertions, deletions, replacements and swaps of neighbours. A wrong case
    // costs nothing.
    let edits = |candidate: &str| strsim::osa_distance(&name, &candidate.to_lowercase());
    candidates
        .map(|candidate| (edits(candidate), candidate))
        .filter(|(edits, _)| *edits <= limit)
        .min()
        .map(|(_, candidate)| candidate)
}

/// A longer name is no typo, and the time to compare it grows with the square of its length.
const NAME_LENGTH_MAX: usize = 128;

#[cfg(test)]
mod tests {
    use super::*;

    const KEYS: [&str; 4] = ["dataDir", "dataLogDir", "tickTime", "maxClientCnxns"];

    #[test]
    fn a_typo_finds_the_intended_name() {
        for (typo, meant) in [
            ("datadir", "dataDir"),
            ("tickTiem", "tickTime"),
            ("maxClientConns", "maxClientCnxns"),
            ("dataLogsDir", "dataLogDir"),
        ] {
            assert_eq!(nearest(typo, KEYS.into_iter()), Some(meant));
        }
    }

    #[test]
    fn something_else_finds_nothing() {
        assert_eq!(nearest("colour", KEYS.into_iter()), None);
        assert_eq!(nearest("x", KEYS.into_iter()), None);
        let long = "x".repeat(1 << 20);
        assert_eq!(nearest(&long, [long.as_str()].into_iter()), None);
    }
}
