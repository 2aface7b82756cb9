//! Compares the transcripts (normalised replies) that Vivarium and Apache produced for one test
//! script.

use super::rules::{self, Mismatch};
use super::script::{Script, Step};
use super::transcript::Line;
use std::collections::BTreeMap;
use std::fmt;

#[derive(Default)]
pub(super) struct Verdict {
    /// How often each intended difference (see `rules.rs`) occurred.
    pub(super) intended: BTreeMap<&'static str, u64>,
    /// The first unintended difference.
    pub(super) difference: Option<Difference>,
}

/// A step at which the two servers responded differently.
#[derive(Clone, Debug)]
pub(super) struct Difference {
    pub(super) step: String,
    ours: Vec<String>,
    apache: Vec<String>,
}

impl Difference {
    /// A text that is likely the same for differences with the same cause.
    pub(super) fn signature(&self) -> String {
        let kind = self.step.split(' ').nth(1).unwrap_or("end").to_owned();
        let code = |lines: &[String]| {
            let line = lines.last().map_or("", String::as_str);
            let code = line.split(' ').find(|word| word.starts_with("err="));
            code.unwrap_or(line.split(' ').nth(1).unwrap_or(""))
                .to_owned()
        };
        format!("{kind} {} {}", code(&self.ours), code(&self.apache))
    }
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "after: {}", self.step)?;
        for line in &self.apache {
            let mark = if self.ours.contains(line) { ' ' } else { '-' };
            writeln!(f, "  {mark} Apache  {line}")?;
        }
        for line in &self.ours {
            let mark = if self.apache.contains(line) { ' ' } else { '+' };
            writeln!(f, "  {mark} ours    {line}")?;
        }
        Ok(())
    }
}

/// Compares the transcripts step by step.
pub(super) fn compare(script: &Script, ours_lines: &[Line], apache_lines: &[Line]) -> Verdict {
    let mut verdict = Verdict::default();
    let all = ours_lines.iter().chain(apache_lines);
    let last = all.map(|line| line.step).max();
    // Check the setup (step 0) last: zxids are rendered by rank, so a difference there may stem
    // from a later step.
    for step in (1..=last.unwrap_or(0)).chain([0]) {
        let of_step = |lines: &[Line]| -> Vec<String> {
            let lines = lines.iter().filter(|line| line.step == step);
            lines
                .map(|line| format!("{} {}", line.conn, line.text))
                .collect()
        };
        let (ours, apache) = (of_step(ours_lines), of_step(apache_lines));
        if ours == apache {
            continue;
        }
        let script_step = step.checked_sub(1).and_then(|at| script.steps.get(at));
        let mismatch = Mismatch {
            script,
            step: script_step,
            ours: &ours,
            apache: &apache,
            transcript: apache_lines,
        };
        if let Some(rule) = rules::matching_rule(&mismatch) {
            *verdict.intended.entry(rule).or_default() += 1;
            continue;
        }
        verdict.difference = Some(Difference {
            step: script_step.map_or_else(|| "the last step".to_owned(), Step::to_string),
            ours,
            apache,
        });
        break;
    }
    verdict
}
