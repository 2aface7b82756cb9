//! The timed lines of a failure report.

use super::clock;
use sim_environment::Micros;
use sim_oracles::violation::{Act, Violation};

/// The line that names the rule, in a run that stopped at `end`.
pub(crate) fn last_line(violation: &Violation, end: Micros) -> (Micros, String) {
    let culprit = match violation.offence.map(|it| it.act) {
        Some(Act::Reply(_)) => "this reply",
        Some(Act::WatchEvent) => "this watch event",
        Some(Act::Transaction) => "this transaction",
        None if violation.is_found_afterwards => "the run ends, and its history",
        Some(Act::Step) | None => "this step",
    };
    let time = violation.offence.map_or(end, |it| it.time);
    (time, format!("{culprit} violates {}", violation.short()))
}

/// Prints lines with their times. Of identical lines it keeps the last, with their number.
pub(crate) fn folded(lines: &[(Micros, String)]) -> Vec<String> {
    let print = |(index, (time, text)): (usize, &(Micros, String))| {
        let is_same = |line: &&(Micros, String)| line.1 == *text;
        let mut earlier = lines[..index].iter().filter(is_same);
        let repeats = earlier.next().map(|(first, _)| {
            format!(
                " ({} times since {})",
                earlier.count() + 2,
                clock(*first).trim()
            )
        });
        let is_last = !lines[index + 1..].iter().any(|line| is_same(&line));
        is_last.then(|| format!("{}  {text}{}", clock(*time), repeats.unwrap_or_default()))
    };
    lines.iter().enumerate().filter_map(print).collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn identical_lines_are_folded_into_the_last() {
        let lines = [(1, "a"), (2, "a"), (3, "b"), (4, "a")].map(|(at, it)| (at, it.to_owned()));
        let expected = ["   0.000003  b", "   0.000004  a (3 times since 0.000001)"];
        assert_eq!(super::folded(&lines), expected);
    }
}
