//! Looks for a scenario's expected lines in its transcript.

use super::seconds;
use sim_environment::Micros;
use sim_script::scenario::{ExpectedLine, escape_controls};
use sim_trace::notes::Note;
use std::cmp::Reverse;

/// How many lines are shown in place of a missing one.
const CLOSEST_MAX: usize = 3;

/// Where the transcript stood when an action had its turn.
#[derive(Clone, Copy)]
pub(super) struct Turn {
    /// That of the transcript's next line.
    pub(super) index: usize,
    /// That of the action's line in the file.
    pub(super) number: usize,
}

pub(super) struct Search<'s> {
    expected: &'s [ExpectedLine],
    transcript: &'s [Note],
    first_action: Option<Turn>,
    /// The indexes of the transcript's lines that match, up to the first required line that is
    /// missing.
    pub(super) found: Vec<usize>,
}

impl<'s> Search<'s> {
    pub(super) fn new(
        expected: &'s [ExpectedLine],
        transcript: &'s [Note],
        first_action: Option<Turn>,
    ) -> Self {
        // Every run begins with an election and with new connections, which prove nothing about
        // the file's actions.
        let start = first_action.map_or(0, |it| it.index);
        let mut rest = 0..transcript.len();
        let found = required(expected).map_while(|line| {
            rest.find(|index| {
                line.matches(&transcript[*index].text())
                    && (*index >= start || may_match_early(line, &transcript[..*index]))
            })
        });
        Search {
            expected,
            transcript,
            first_action,
            found: found.collect(),
        }
    }

    /// The first required line that did not appear.
    pub(super) fn missing(&self) -> Option<&'s ExpectedLine> {
        required(self.expected).nth(self.found.len())
    }

    /// Whether an expected line states the reply in this line of the transcript. The lines from the
    /// missing one on have no match, so each may state any reply.
    pub(super) fn states_reply_at(&self, index: usize) -> bool {
        let text = self.transcript[index].text();
        required(self.expected).enumerate().any(|(nth, line)| {
            self.found.get(nth).is_none_or(|it| *it == index) && line.states_reply_in(&text)
        })
    }

    /// A complaint for each line that came too late, and for each `expect no` that does not hold.
    /// The run ended at `end`.
    pub(super) fn contradictions(&self, end: Micros) -> Vec<String> {
        let (mut complaints, mut matched) = (Vec::new(), 0_usize);
        for line in self.expected {
            let above = matched.checked_sub(1).map(|nth| self.found[nth]);
            let deadline = above.zip(line.within);
            let deadline = deadline.map(|(at, time)| self.transcript[at].time.saturating_add(time));
            let why = if line.is_forbidden {
                self.broken_ban(line, matched, deadline, end)
            } else {
                let Some(index) = self.found.get(matched) else {
                    break;
                };
                matched += 1;
                let time = self.transcript[*index].time;
                deadline.filter(|it| time > *it).map(|deadline| {
                    let (time, deadline) = (seconds(time), seconds(deadline));
                    format!("appeared at {time}, after its deadline at {deadline}")
                })
            };
            let complaint = why.map(|why| format!("line {} (`{line}`) {why}", line.number));
            complaints.extend(complaint.as_deref().map(escape_controls));
        }
        complaints
    }

    /// `matched` counts the required lines above this one. A deadline replaces the match of the
    /// line below as the end of the ban.
    fn broken_ban(
        &self,
        line: &ExpectedLine,
        matched: usize,
        deadline: Option<Micros>,
        end: Micros,
    ) -> Option<String> {
        let start = matched.checked_sub(1).map_or(0, |nth| self.found[nth] + 1);
        let stop = match (deadline, self.found.get(matched)) {
            (None, Some(below)) => *below,
            // The interval before a missing line has no end, so it is not judged.
            (None, None) if self.missing().is_some() => return None,
            _ => self.transcript.len(),
        };
        let is_in_time = |note: &Note| deadline.is_none_or(|it| note.time <= it);
        let mut notes = self.transcript[start..stop].iter();
        if let Some(note) = notes.find(|it| is_in_time(it) && line.matches(&it.text())) {
            let (text, time) = (note.text(), seconds(note.time));
            return Some(format!("does not hold: `{text}` appeared at {time}"));
        }
        let (deadline, end) = (seconds(deadline.filter(|it| *it > end)?), seconds(end));
        Some(format!(
            "was not checked up to its deadline at {deadline}, because the run ended at {end}; \
             move `faults end` past the deadline"
        ))
    }

    /// Why the scenario fails, if a line is missing.
    pub(super) fn complaint(&self) -> Option<String> {
        let missing = self.missing()?;
        let mut complaint = escape_controls(&format!(
            "line {} (`{missing}`) did not appear",
            missing.number
        ));
        // Any match in the rest of the transcript was too early.
        let rest = &self.transcript[self.found.last().map_or(0, |it| it + 1)..];
        let early = rest.iter().find(|it| missing.matches(&it.text()));
        if let Some((early, first)) = early.zip(self.first_action) {
            complaint += &format!(
                " after the first action, in line {}, but only at {}; if you mean the start of \
                 the run, name the epoch, or `point` the client at that server",
                first.number,
                seconds(early.time)
            );
        } else if let Some(previous) = required(self.expected).take(self.found.len()).last() {
            complaint += &format!(" after that of line {}", previous.number);
        }
        if missing.lacks_reply() {
            complaint +=
                "; without a reply it matches only a success, so state any other after `->`";
        }
        complaint += "; the closest lines are:";
        for index in closest(missing, self.transcript) {
            complaint += &format!(
                "\n {}",
                escape_controls(&self.transcript[index].to_string())
            );
        }
        Some(complaint)
    }
}

/// The lines that must appear.
fn required(expected: &[ExpectedLine]) -> impl Iterator<Item = &ExpectedLine> {
    expected.iter().filter(|line| !line.is_forbidden)
}

/// Whether the line says which occurrence it means: by its epoch, or by an action of the file that
/// is no first action. `before` is the transcript up to the match.
fn may_match_early(line: &ExpectedLine, before: &[Note]) -> bool {
    let words = Vec::from_iter(line.text.split([' ', ':', ',']));
    let names_epoch = |pair: &[&str]| pair[0] == "epoch" && pair[1].parse::<u32>().is_ok();
    let is_chosen = |server: &&str| {
        let point = format!("point {} at {server}", words[0]);
        (before.iter()).any(|it| it.who == "fault" && it.what == point)
    };
    matches!(words[..], ["skipped", ..] | ["fault", "point", ..])
        || words.windows(2).any(names_epoch)
        || words.iter().any(is_chosen)
}

/// The distinct lines that have most words in the expected places, in their order.
fn closest(missing: &ExpectedLine, transcript: &[Note]) -> Vec<usize> {
    let texts = Vec::from_iter(transcript.iter().map(Note::text));
    let mut indexes = Vec::from_iter(0..texts.len());
    indexes.sort_by_cached_key(|index| {
        let text = &texts[*index];
        let words = text.split(' ').zip(missing.text.split(' '));
        let common = words.map(|(seen, expected)| {
            let letters = seen.chars().zip(expected.chars());
            letters.take_while(|(a, b)| a == b).count() * 100 / expected.len().max(1)
        });
        (Reverse(common.sum::<usize>()), text)
    });
    indexes.dedup_by_key(|index| &texts[*index]);
    indexes.truncate(CLOSEST_MAX);
    indexes.sort_unstable();
    indexes
}
