//! The debugger's breakpoints.

use super::CommandError;
use crate::trace::{Kind, LaneId, Trace, TraceEvent};

/// A condition on an event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Breakpoint {
    kind: Kind,
    lane: Option<LaneId>,
    /// Words in the text of the event, in lower case.
    keywords: Vec<String>,
    zxid: Option<u64>,
}

impl Breakpoint {
    /// Reads `durable s2 1.2`, `sent s1 "proposal 1.3"`, `became s3 leading`.
    pub(super) fn parse(words: &[&str], trace: &Trace) -> Result<Self, CommandError> {
        let [kind, rest @ ..] = words else {
            return Err(CommandError::new(
                "break needs a condition, for example: durable s2 1.2",
            ));
        };
        let known = Kind::ALL.into_iter().find(|known| known.name() == *kind);
        let kind = known.ok_or_else(|| {
            let all: Vec<&str> = Kind::ALL.iter().map(|kind| kind.name()).collect();
            CommandError::new(format!(
                "unknown event kind {kind}; expected one of {}",
                all.join(", ")
            ))
        })?;
        let lane = rest.first().and_then(|name| trace.lane(name));
        let rest = &rest[usize::from(lane.is_some())..];
        let text = rest.join(" ").replace('"', "").to_lowercase();
        let mut keywords = tokens(&text);
        // The text of a batch names only its first and its last zxid.
        let zxid = match keywords.as_slice() {
            [only] => zxid(only).ok(),
            [word, last] if word == "proposal" => zxid(last).ok(),
            _ => None,
        };
        keywords.pop_if(|_| zxid.is_some());
        Ok(Breakpoint {
            kind,
            lane,
            keywords,
            zxid,
        })
    }

    pub(super) fn matches(&self, event: &TraceEvent) -> bool {
        let words = tokens(&event.words.to_lowercase());
        event.kind == self.kind
            && self.lane.is_none_or(|lane| event.lane == lane)
            && self.zxid.is_none_or(|zxid| event.concerns(zxid))
            && self.keywords.iter().all(|word| words.contains(word))
    }
}

fn tokens(text: &str) -> Vec<String> {
    let ends = |letter: char| !letter.is_alphanumeric() && !"./-_#".contains(letter);
    text.split(ends)
        .filter(|word| !word.is_empty())
        .map(str::to_owned)
        .collect()
}

/// Reads `epoch.counter`, or the number in hexadecimal.
pub(super) fn zxid(text: &str) -> Result<u64, CommandError> {
    let invalid = || CommandError::new(format!("{text} is not a zxid: write 1.2 or 0x100000002"));
    if let Some(digits) = text.strip_prefix("0x") {
        return u64::from_str_radix(digits, 16).map_err(|_| invalid());
    }
    let (epoch, counter) = text.split_once('.').ok_or_else(invalid)?;
    let epoch: u32 = epoch.parse().map_err(|_| invalid())?;
    let counter: u32 = counter.parse().map_err(|_| invalid())?;
    Ok(u64::from(epoch) << 32 | u64::from(counter))
}
