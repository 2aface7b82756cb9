//! Finds the lines that a short search seldom reaches. A bug often fails only some of the runs
//! that reach it, so one visit proves little.

use super::functions::name_in;
use super::lines::Lines;
use super::reasons::Reason;
use anyhow::Result;
use std::cmp::Reverse;
use std::ffi::OsString;
use std::path::Path;

/// The length of the search.
const RUNS: u32 = 3_000;
/// Counters cannot tell runs apart, so the search is divided into this many processes.
pub(super) const SHARDS: u32 = 30;
/// A line is rarely reached if fewer shards than this reach it.
const SHARDS_MIN: usize = 10;
/// How many files the summary names.
const FILES_SHOWN: usize = 15;

/// The simulator's arguments for one shard of the search.
pub(super) fn command(shard: u32, from: u64, directory: &Path) -> Vec<OsString> {
    let arguments = format!(
        "fleet --runs {RUNS} --shard {shard}/{SHARDS} --from {from} --minutes 600 --jobs 1 --out"
    );
    let arguments = arguments.split(' ').map(OsString::from);
    arguments.chain([directory.into()]).collect()
}

/// A line that some run reaches, but few shards.
struct Line {
    number: u32,
    shards: usize,
}

/// The files that have such lines, beginning with the one that has the most.
pub(super) struct Rare(Vec<(String, Vec<Line>)>);

impl Rare {
    /// `all` has every run, including the scenarios. Functions that have a reason do not count.
    pub(super) fn find(
        all: &Lines,
        shards: &[Lines],
        reasons: &[Reason],
        source: impl Fn(&str) -> Result<String>,
    ) -> Result<Rare> {
        let mut files = Vec::new();
        for (path, reached) in all.reached() {
            let source = source(path)?;
            let source: Vec<&str> = source.lines().collect();
            let is_excused = |line: &Line| {
                let before = source.iter().take(line.number as usize);
                let function = before.rev().find_map(|text| name_in(text));
                function.is_some_and(|name| reasons.iter().any(|it| it.covers(path, name)))
            };
            let lines = reached.map(|number| Line {
                number,
                shards: shards
                    .iter()
                    .filter(|it| it.has_reached(path, number))
                    .count(),
            });
            let lines =
                Vec::from_iter(lines.filter(|it| it.shards < SHARDS_MIN && !is_excused(it)));
            if !lines.is_empty() {
                files.push((path.to_owned(), lines));
            }
        }
        files.sort_by_key(|(_, lines)| Reverse(lines.len()));
        Ok(Rare(files))
    }

    /// The number of rare lines, and the files with the most.
    pub(super) fn summary(&self) -> String {
        let count: usize = self.0.iter().map(|(_, lines)| lines.len()).sum();
        let head = format!(
            "{count} lines are reached, but by fewer than {SHARDS_MIN} of the {SHARDS} shards of a search of {RUNS} runs.\n"
        );
        let files = self.0.iter().take(FILES_SHOWN);
        let files = files.map(|(path, lines)| format!("{:>6} crates/{path}\n", lines.len()));
        head + &files.collect::<String>()
    }

    /// All rare lines, by file.
    pub(super) fn lines(&self) -> String {
        let file = |(path, lines): &(String, Vec<Line>)| {
            let groups = lines.chunk_by(|a, b| a.number + 1 == b.number && a.shards == b.shards);
            let groups = groups.map(|group| match group {
                [first, .., last] => format!(" {}-{}({})", first.number, last.number, last.shards),
                _ => format!(" {}({})", group[0].number, group[0].shards),
            });
            format!("crates/{path}:{}\n", groups.collect::<String>())
        };
        self.0.iter().map(file).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SOURCE: &str = "fn a() {\n    b();\n    c();\n}\nfn offline() {\n}\n";

    /// The coverage of `SOURCE` by runs that reached these lines.
    fn lines(reached: &[u32]) -> Lines {
        let line = |line| format!("DA:{line},{}\n", u32::from(reached.contains(&line)));
        let lines: String = (1..=6).map(line).collect();
        Lines::parse(&format!("SF:/src/crates/wal/src/a.rs\n{lines}"), &[]).unwrap()
    }

    #[test]
    fn a_reached_line_is_listed_below_ten_shards_unless_its_function_has_a_reason() {
        let mut shards = Vec::from_iter((0..9).map(|_| lines(&[1, 2])));
        shards.push(lines(&[1]));
        let find = |reasons| {
            let reasons = Reason::parse(reasons).unwrap();
            let source = |_: &str| Ok(SOURCE.to_owned());
            Rare::find(&lines(&[1, 2, 3, 5, 6]), &shards, &reasons, source).unwrap()
        };
        assert_eq!(find("").lines(), "crates/wal/src/a.rs: 2(9) 3(0) 5-6(0)\n");
        let excused = find("wal/src/a.rs offline: it is a tool");
        assert_eq!(excused.lines(), "crates/wal/src/a.rs: 2(9) 3(0)\n");
        assert!(excused.summary().starts_with("2 lines"));
    }
}
