//! Finds the functions that no simulated run enters, in the output of `llvm-cov`.

use super::lines::measured_files;
use super::reasons::{REASONS, Reason};
use anyhow::{Context, Result};
use std::collections::BTreeMap;

/// A function that no run entered.
struct Function {
    /// The path below `crates/`.
    file: String,
    line: usize,
    name: String,
}

pub(super) struct Unentered(Vec<Function>);

impl Unentered {
    /// Reads the LCOV format. Its names are mangled, so `source` provides the text of a file.
    pub(super) fn parse(lcov: &str, source: impl Fn(&str) -> Result<String>) -> Result<Unentered> {
        let mut functions = Vec::new();
        for (file, record) in measured_files(lcov) {
            let starts =
                starts(record).with_context(|| format!("cannot read the functions of {file}"))?;
            let source = source(file)?;
            for (line, text) in (1..).zip(source.lines()) {
                if starts.get(&line) == Some(&false)
                    && let Some(name) = name_in(text)
                {
                    functions.push(Function {
                        file: file.to_owned(),
                        line,
                        name: name.to_owned(),
                    });
                }
            }
        }
        Ok(Unentered(functions))
    }

    /// The functions that need an action in the simulator, or a reason.
    pub(super) fn unexplained(&self, reasons: &[Reason]) -> Vec<String> {
        self.0
            .iter()
            .filter(|it| {
                !reasons
                    .iter()
                    .any(|reason| reason.covers(&it.file, &it.name))
            })
            .map(|it| format!("crates/{}:{}: {}", it.file, it.line, it.name))
            .collect()
    }

    /// A message for each reason whose functions are gone, or are all entered now.
    pub(super) fn stale(&self, reasons: &[Reason]) -> Vec<String> {
        reasons.iter()
            .filter(|reason| !self.0.iter().any(|it| reason.covers(&it.file, &it.name)))
            .map(|Reason { file, function }| format!("`{file} {function}` matches no function that runs miss: delete it from {REASONS}"))
            .collect()
    }
}

/// The lines on which functions start, and whether a run entered them. A generic function has
/// several instances, of which one is enough.
fn starts(record: &str) -> Option<BTreeMap<usize, bool>> {
    let fields = |prefix| {
        record
            .lines()
            .filter_map(move |line| line.strip_prefix(prefix)?.split_once(','))
    };
    let counts: BTreeMap<&str, &str> = fields("FNDA:")
        .map(|(count, symbol)| (symbol, count))
        .collect();
    let mut starts = BTreeMap::new();
    for (line, symbol) in fields("FN:") {
        *starts.entry(line.parse().ok()?).or_default() |= *counts.get(symbol)? != "0";
    }
    Some(starts)
}

/// `None` for a closure, or for a function that a macro writes.
pub(super) fn name_in(line: &str) -> Option<&str> {
    let (_, rest) = line.split_once("fn ")?;
    rest.split(['(', '<']).next()
}

#[cfg(test)]
mod tests {
    use super::*;

    const SOURCE: &str = "\
fn main() {
    entered(1_u8);
    std::hint::black_box(if std::env::args().count() > 9 { entered(1_u16); unused(); excused() });
}
fn entered<T>(_: T) {
    None::<u8>.map(|it| it);
}
#[inline]
pub(crate) fn unused() {}
fn excused() {}
";

    /// What llvm-cov 22 prints about the functions of that program.
    const LCOV: &str = "\
SF:/src/crates/wal/src/main.rs
FN:5,_RINvCs32gj3y4fnmh_4main7enteredhEB2_
FN:5,_RINvCs32gj3y4fnmh_4main7enteredtEB2_
FN:1,_RNvCs32gj3y4fnmh_4main4main
FN:9,_RNvCs32gj3y4fnmh_4main6unusedB1_
FN:10,_RNvCs32gj3y4fnmh_4main7excused
FNDA:1,_RINvCs32gj3y4fnmh_4main7enteredhEB2_
FNDA:0,_RINvCs32gj3y4fnmh_4main7enteredtEB2_
FNDA:1,_RNvCs32gj3y4fnmh_4main4main
FNDA:0,_RNvCs32gj3y4fnmh_4main6unusedB1_
FNDA:0,_RNvCs32gj3y4fnmh_4main7excused
FNF:4
FNH:2
";

    fn unentered() -> Unentered {
        Unentered::parse(LCOV, |_| Ok(SOURCE.to_owned())).unwrap()
    }

    #[test]
    fn a_function_is_listed_unless_an_instance_ran_or_it_has_a_reason() {
        let (unused, excused) = (
            "crates/wal/src/main.rs:9: unused",
            "crates/wal/src/main.rs:10: excused",
        );
        assert_eq!(unentered().unexplained(&[]), [unused, excused]);
        let reasons = Reason::parse("wal/src/main.rs excused: it is offline").unwrap();
        assert_eq!(unentered().unexplained(&reasons), [unused]);
        assert!(unentered().stale(&reasons).is_empty());
    }

    #[test]
    fn the_reason_for_an_entered_or_deleted_function_is_stale() {
        let reasons = Reason::parse("* entered: a\n* deleted: b\nwal/src/main.rs *: c").unwrap();
        let stale = unentered().stale(&reasons);
        assert_eq!(stale.len(), 2);
        assert!(stale[0].starts_with("`* entered`") && stale[1].starts_with("`* deleted`"));
    }
}
