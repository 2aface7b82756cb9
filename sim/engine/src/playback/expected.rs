//! Looks for a scenario's expected lines in its transcript.

use sim_script::scenario::ExpectedLine;
use sim_trace::notes::Note;
use std::cmp::Reverse;

/// How many lines are shown in place of a missing one.
const CLOSEST_MAX: usize = 3;

/// The indexes of the transcript's lines that match, up to the first expected line that is missing.
pub(super) fn find(expected: &[ExpectedLine], transcript: &[Note]) -> Vec<usize> {
    let mut rest = 0..transcript.len();
    let found = expected
        .iter()
        .map_while(|line| rest.find(|index| line.matches(&transcript[*index].text())));
    found.collect()
}

/// Why the scenario fails, if [`find`] has not found all lines.
pub(super) fn complaint(
    expected: &[ExpectedLine],
    found: &[usize],
    transcript: &[Note],
) -> Option<String> {
    let missing @ ExpectedLine { number, text } = expected.get(found.len())?;
    let mut complaint = format!("line {number} (`expect {text}`) did not appear");
    if let Some(previous) = expected[..found.len()].last() {
        complaint += &format!(" after that of line {}", previous.number);
    }
    complaint += "; the closest lines are:";
    for index in closest(missing, transcript) {
        complaint += &format!("\n {}", transcript[index]);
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
