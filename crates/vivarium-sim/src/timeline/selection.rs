//! Chooses the rows that are most likely to explain a failure.
//!
//! Each row gets a distance from the failure, and the nearest are chosen. A distance counts the
//! later rows of the same sort, not time: the write that did the damage may be minutes old, but is
//! often still the last to its znode.

use super::{Kind, Message, Outcome, Row, Rows};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// How many of the last writes without a reply are followed up.
const LOST_WRITES: usize = 10;

/// The numbers of all faults, and of `count` other rows.
pub(super) fn most_relevant(rows: &Rows, count: usize) -> BTreeSet<u64> {
    let mut chosen = BTreeSet::new();
    let mut candidates = Vec::new();
    let mut later = Later::default();
    for (&number, (_, row)) in rows.iter().rev() {
        match row {
            Row::Fault(_) => drop(chosen.insert(number)),
            // A session often ends twice: for the servers, and for its client.
            Row::SessionEnd(..) => candidates.push((later.count(Sort::SessionEnd) / 2, number)),
            Row::Message(message) => {
                candidates.push((later.distance(message), number));
                if message.access.kind == Kind::Write
                    && let Outcome::Lost(..) | Outcome::Withheld(_) = message.outcome
                    && let distance @ ..LOST_WRITES = later.count(Sort::LostWrite)
                {
                    let story = aftermath(rows, number, message);
                    candidates.extend(story.into_iter().map(|it| (distance, it)));
                }
            }
        }
    }
    candidates.sort_unstable_by_key(|&(distance, number)| (distance, Reverse(number)));
    let total = chosen.len() + count;
    for (_, number) in candidates {
        if chosen.len() == total {
            break;
        }
        chosen.insert(number);
    }
    chosen
}

/// A lost write, its client's reconnection and next request on that znode, and the last write to
/// the znode in between.
fn aftermath(rows: &Rows, number: u64, lost: &Message) -> Vec<u64> {
    let (mut handshake, mut rival, mut retry) = (None, None, None);
    for (&number, (_, row)) in rows.range(number + 1..) {
        let Row::Message(next) = row else { continue };
        let (kind, overlaps) = (next.access.kind, next.access.overlaps(&lost.access));
        if next.client != lost.client {
            if overlaps && kind == Kind::Write {
                rival = Some(number);
            }
        } else if kind == Kind::Handshake {
            handshake.get_or_insert(number);
        } else if overlaps && handshake.is_some() && kind != Kind::Event {
            retry = Some(number);
            break;
        }
    }
    let story = [Some(number), handshake, rival, retry];
    story.into_iter().flatten().collect()
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Sort<'a> {
    SessionEnd,
    LostWrite,
    Client(usize),
    Handshake(usize),
    Write(&'a str),
    Access(usize, Kind, &'a str),
}

/// What has been seen on the way from the last row to the first.
#[derive(Default)]
struct Later<'a> {
    counts: BTreeMap<Sort<'a>, usize>,
    /// For each znode, how many others were touched after it.
    znodes: BTreeMap<&'a str, usize>,
}

impl<'a> Later<'a> {
    /// Counts a row, and returns how many of its sort follow it.
    fn count(&mut self, sort: Sort<'a>) -> usize {
        let count = self.counts.entry(sort).or_default();
        *count += 1;
        *count - 1
    }

    fn distance(&mut self, message: &'a Message) -> usize {
        let (client, kind) = (message.client, message.access.kind);
        let mut distance = 1 + 4 * self.count(Sort::Client(client));
        if kind == Kind::Handshake {
            distance = distance.min(5 + 4 * self.count(Sort::Handshake(client)));
        }
        let touched_later = self.znodes.len();
        for path in &message.access.paths {
            let znode = *self.znodes.entry(path).or_insert(touched_later);
            // What a client last wrote, read and was told is what it believes about the znode.
            let repeats = 6 * self.count(Sort::Access(client, kind, path));
            let within_znode = if kind == Kind::Write {
                self.count(Sort::Write(path)).min(1 + repeats)
            } else {
                2 + repeats
            };
            distance = distance.min(znode + within_znode);
        }
        distance
    }
}
