//! Abbreviates the watch events of loads, of which a transcript can have thousands.

use sim_script::fault::LoadKind;
use sim_trace::notes::Note;
use std::collections::BTreeMap;

/// Shows only the first of a client's consecutive events, with the number of the others. The lines
/// whose indexes are in `expected` are always shown.
pub(super) fn abbreviate(transcript: &[Note], expected: &[usize]) -> Vec<String> {
    let mut lines: Vec<(&Note, usize)> = Vec::new();
    // By client: the index in `lines` of its last line, if that is an event of a load.
    let mut last_events = BTreeMap::<&str, usize>::new();
    for (index, note) in transcript.iter().enumerate() {
        if !is_event_of_a_load(note) {
            last_events.remove(&*note.who);
        } else if let Some(last) = last_events.get(&*note.who)
            && !expected.contains(&index)
        {
            lines[*last].1 += 1;
            continue;
        } else {
            last_events.insert(&note.who, lines.len());
        }
        lines.push((note, 0));
    }
    let printed = lines.into_iter().map(|(note, omitted)| match omitted {
        0 => note.to_string(),
        _ => format!("{note} (and {omitted} more)"),
    });
    printed.collect()
}

fn is_event_of_a_load(note: &Note) -> bool {
    let event = note.what.strip_prefix("sees ");
    event
        .and_then(|event| event.split_once(' '))
        .is_some_and(|(_, path)| LoadKind::writes(path))
}
