//! Looks for a scenario's expected lines in its transcript.

use sim_script::scenario::{ExpectedLine, escape_controls};
use sim_trace::notes::Note;
use std::cmp::Reverse;

/// How many lines are shown in place of a missing one.
const CLOSEST_MAX: usize = 3;

/// The indexes of the transcript's lines that match, up to the first required line that is missing.
pub(super) fn find(expected: &[ExpectedLine], transcript: &[Note]) -> Vec<usize> {
    let mut rest = 0..transcript.len();
    let found = required(expected)
        .map_while(|line| rest.find(|index| line.matches(&transcript[*index].text())));
    found.collect()
}

/// The lines that must appear.
pub(super) fn required(expected: &[ExpectedLine]) -> impl Iterator<Item = &ExpectedLine> {
    expected.iter().filter(|line| !line.is_forbidden)
}

/// A complaint for each `expect no` whose line appears between the matches of its neighbours.
pub(super) fn contradictions(
    expected: &[ExpectedLine],
    found: &[usize],
    transcript: &[Note],
) -> Vec<String> {
    // The interval before a missing line has no end, so it is not judged.
    let last_end = (found.len() == required(expected).count()).then_some(transcript.len());
    let ends = found.iter().copied().chain(last_end);
    let (mut complaints, mut start) = (Vec::new(), 0);
    for (forbidden, end) in expected.split(|line| !line.is_forbidden).zip(ends) {
        for line in forbidden {
            if let Some(note) = transcript[start..end]
                .iter()
                .find(|it| line.matches(&it.text()))
            {
                complaints.push(escape_controls(&format!(
                    "line {} (`{line}`) does not hold: `{}` appeared at {}",
                    line.number,
                    note.text(),
                    super::seconds(note.time)
                )));
            }
        }
        start = end + 1;
    }
    complaints
}

/// Why the scenario fails, if [`find`] has not found all lines.
pub(super) fn complaint(
    expected: &[ExpectedLine],
    found: &[usize],
    transcript: &[Note],
) -> Option<String> {
    let missing = required(expected).nth(found.len())?;
    let mut complaint = escape_controls(&format!(
        "line {} (`{missing}`) did not appear",
        missing.number
    ));
    if let Some(previous) = required(expected).take(found.len()).last() {
        complaint += &format!(" after that of line {}", previous.number);
    }
    complaint += "; the closest lines are:";
    for index in closest(missing, transcript) {
        complaint += &format!("\n {}", escape_controls(&transcript[index].to_string()));
    }
    Some(complaint)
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
