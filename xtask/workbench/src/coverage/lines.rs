//! Parses the simulator's line coverage from `llvm-cov`, and checks it against the minimum.

use super::reasons::Reason;
use anyhow::{Context, Result};
use std::collections::BTreeMap;
use std::fmt::Write as _;

/// The share of each crate's lines that runs must reach.
const PERCENT_MIN: usize = 90;

/// Excluded because they only format reports.
const PRINTING: [&str; 2] = [
    "replica/src/audit_entry.rs",
    "replica/src/report/connection.rs",
];

/// The LCOV records of the files that count, with their paths below `crates/`.
pub(super) fn measured_files(lcov: &str) -> impl Iterator<Item = (&str, &str)> {
    lcov.split("SF:").skip(1).filter_map(|record| {
        let path = record.lines().next()?;
        let path = path.rsplit_once("crates/").map_or(path, |(_, path)| path);
        let is_excluded = PRINTING.iter().any(|start| path.starts_with(start));
        (!is_excluded).then_some((path, record))
    })
}

/// For each file below `crates/`: its lines of code, and whether a run reached them.
pub(super) struct Lines(BTreeMap<String, BTreeMap<u32, bool>>);

impl Lines {
    /// Reads the LCOV format. Files that are excused as a whole do not count.
    pub(super) fn parse(lcov: &str, reasons: &[Reason]) -> Result<Lines> {
        let mut files = BTreeMap::new();
        for (path, record) in measured_files(lcov) {
            if reasons.iter().any(|reason| reason.covers(path, "*")) {
                continue;
            }
            let counts = record.lines().filter_map(|line| line.strip_prefix("DA:"));
            let lines = counts.map(|count| {
                let (line, times) = count.split_once(',')?;
                Some((line.parse().ok()?, times != "0"))
            });
            let lines: Option<_> = lines.collect();
            let lines = lines.with_context(|| format!("cannot read the counts of {path}"))?;
            files.insert(path.to_owned(), lines);
        }
        Ok(Lines(files))
    }

    /// Each file, with the numbers of its lines that a run reached.
    pub(super) fn reached(&self) -> impl Iterator<Item = (&str, impl Iterator<Item = u32>)> {
        self.0.iter().map(|(path, lines)| {
            let reached = lines.iter().filter(|(_, is_reached)| **is_reached);
            (path.as_str(), reached.map(|(line, _)| *line))
        })
    }

    pub(super) fn has_reached(&self, path: &str, line: u32) -> bool {
        self.0.get(path).and_then(|lines| lines.get(&line)) == Some(&true)
    }

    fn files_of(&self, name: &str) -> impl Iterator<Item = (&String, &BTreeMap<u32, bool>)> {
        let files = self.0.iter();
        files.filter(move |(path, _)| path.split('/').next() == Some(name))
    }

    /// How many lines of a crate were reached, and how many it has.
    fn count(&self, name: &str) -> (usize, usize) {
        let lines = self.files_of(name).flat_map(|(_, lines)| lines.values());
        lines.fold((0, 0), |(reached, all), is_reached| {
            (reached + usize::from(*is_reached), all + 1)
        })
    }

    /// Why the coverage of these crates is not enough.
    pub(super) fn problems(&self, crates: &[&str]) -> Vec<String> {
        let mut problems = Vec::new();
        for name in crates {
            let (reached, all) = self.count(name);
            if all == 0 || reached * 100 < all * PERCENT_MIN {
                problems.push(format!(
                    "runs reach {reached} of the {all} lines of {name}, which is less than {PERCENT_MIN} %"
                ));
            }
        }
        for (path, lines) in crates.iter().flat_map(|name| self.files_of(name)) {
            if !lines.values().any(|is_reached| *is_reached) {
                problems.push(format!("no run reaches crates/{path}"));
            }
        }
        problems
    }

    /// One row for each crate.
    pub(super) fn table(&self, crates: &[&str]) -> String {
        let mut text = format!("{:<12} {:>7} {:>7}\n", "crate", "reached", "lines");
        for name in crates {
            let (reached, all) = self.count(name);
            let percent = 100.0 * reached as f64 / all.max(1) as f64;
            writeln!(text, "{name:<12} {reached:>7} {all:>7} {percent:>6.1} %")
                .expect("writing to a string cannot fail");
        }
        text
    }

    /// The lines that no run reached, by file.
    pub(super) fn unreached(&self) -> String {
        let mut text = String::new();
        for (path, lines) in &self.0 {
            let lines: Vec<(&u32, &bool)> = lines.iter().collect();
            let gaps = lines.chunk_by(|a, b| a.1 == b.1).filter(|run| !run[0].1);
            let gaps: Vec<String> = gaps
                .map(|gap| match gap {
                    [first, .., last] => format!("{}-{}", first.0, last.0),
                    _ => gap[0].0.to_string(),
                })
                .collect();
            if !gaps.is_empty() {
                writeln!(text, "crates/{path}: {}", gaps.join(" "))
                    .expect("writing to a string cannot fail");
            }
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::process::root;

    /// A file with ten lines, of which the first `reached` were reached.
    fn file(path: &str, reached: u32) -> String {
        let line = |line| format!("DA:{line},{}\n", u32::from(line <= reached));
        let lines: String = (1..=10).map(line).collect();
        format!("SF:/src/crates/{path}\n{lines}end_of_record\n")
    }

    fn problems(lcov: &str) -> Vec<String> {
        let reasons = Reason::parse("wal/src/tool.rs *: it is a tool").unwrap();
        Lines::parse(lcov, &reasons).unwrap().problems(&["wal"])
    }

    #[test]
    fn a_crate_fails_below_ninety_percent() {
        assert!(problems(&file("wal/src/a.rs", 9)).is_empty());
        let low = file("wal/src/a.rs", 8);
        assert!(problems(&low)[0].contains("8 of the 10 lines of wal"));
        let unreached = Lines::parse(&low, &[]).unwrap().unreached();
        assert_eq!(unreached, "crates/wal/src/a.rs: 9-10\n");
        assert_eq!(problems("").len(), 1);
    }

    #[test]
    fn an_unreached_file_fails_unless_it_is_excused() {
        let reached = (0..9).map(|n| file(&format!("wal/src/{n}.rs"), 10));
        let reached: String = reached.collect();
        let with = |path| problems(&(reached.clone() + &file(path, 0)));
        assert_eq!(with("wal/src/b.rs"), ["no run reaches crates/wal/src/b.rs"]);
        assert!(with("wal/src/tool.rs").is_empty());
    }

    #[test]
    fn another_crate_has_no_minimum() {
        let lcov = file("wal/src/a.rs", 9) + &file("recipes/src/a.rs", 0);
        assert!(problems(&lcov).is_empty());
    }

    #[test]
    fn the_listed_files_exist() {
        for path in PRINTING {
            assert!(root().join("crates").join(path).exists(), "{path}");
        }
    }
}
