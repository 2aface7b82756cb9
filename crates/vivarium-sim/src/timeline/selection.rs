//! Chooses the rows that are most likely to explain a failure.
//!
//! Each row gets a distance from the failure, and the nearest are chosen. A distance counts the
//! later rows of the same sort, not time: the write that did the damage may be minutes old, but is
//! often still the last to its znode.
//!
//! The faults of a shrunk case are those that cause the failure. So rows also get a distance from
//! each fault and each end of a session, which counts for more than that from the end of the run.

use super::{Kind, Message, Outcome, Row, Rows, SessionRow, Timeline, parent};
use sim_core::internal::Suspect;
use sim_environment::Micros;
use std::cmp::Reverse;
use std::collections::btree_map::Range;
use std::collections::{BTreeMap, BTreeSet};

/// How many of the last faults, writes without a reply, and ends of sessions are followed up.
const FOLLOWED_UP: usize = 10;

const WRITES_BEFORE_A_SUSPECT: usize = 4;

/// How many rows on each side of a fault are considered.
const SURROUNDINGS: usize = 1_000;

/// The numbers of all faults, leases and histories, and of `count` other rows.
pub(super) fn most_relevant(timeline: &Timeline, count: usize) -> BTreeSet<u64> {
    let rows = &timeline.rows;
    let mut chosen = BTreeSet::new();
    let mut candidates = Vec::new();
    let mut later = Seen::default();
    let is_harmful = |(_, row): &(_, Row)| matches!(row, Row::Fault { harms: true, .. });
    let weight_of_the_end = if rows.values().any(is_harmful) { 3 } else { 1 };
    for (&number, (_, row)) in rows.iter().rev() {
        if timeline.followed.iter().any(|it| row.is_about(it)) {
            chosen.insert(number);
        }
        match row {
            Row::Lease(_) => drop(chosen.insert(number)),
            Row::Fault { harms, .. } => {
                chosen.insert(number);
                if *harms && let faults @ ..FOLLOWED_UP = later.count(Sort::Fault) {
                    candidates.extend(around(rows, number, faults));
                }
            }
            Row::SessionEnd(end) => {
                let ends = later.count(Sort::SessionEnd);
                // A session often ends twice: for the servers, and for its client.
                candidates.push((ends / 2, number));
                if ends < FOLLOWED_UP {
                    let story = after_session(rows, number, end);
                    candidates.extend(story.into_iter().map(|it| (ends, it)));
                    candidates.extend(around(rows, number, ends));
                }
            }
            Row::Message(message) => {
                let is_test = timeline.test_machine == Some(message.client);
                let distance = later.distance(message, is_test);
                candidates.push((weight_of_the_end * distance, number));
                if message.access.kind == Kind::Write
                    && let Outcome::Lost(..) | Outcome::Withheld(_) = message.outcome
                    && let distance @ ..FOLLOWED_UP = later.count(Sort::LostWrite)
                {
                    let story = after_lost_write(rows, number, message);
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

/// The requests of a call that a history could not explain, and the last writes to their znodes
/// before it returned.
pub(super) fn of_suspect(rows: &Rows, suspect: &Suspect) -> Vec<u64> {
    let earlier = || {
        messages(rows.range(..))
            .rev()
            .filter(|it| rows[&it.0].0 <= *suspect.time.end())
    };
    let own = earlier().filter(|(number, it)| {
        suspect.time.contains(&rows[number].0) && suspect.machine.is_none_or(|own| own == it.client)
    });
    let own: Vec<_> = own.take(FOLLOWED_UP).collect();
    let writes = earlier().filter(|(_, it)| {
        it.access.kind == Kind::Write && own.iter().any(|(_, own)| own.access.overlaps(&it.access))
    });
    let writes: Vec<_> = writes.take(WRITES_BEFORE_A_SUSPECT).collect();
    own.into_iter()
        .chain(writes)
        .map(|(number, _)| number)
        .collect()
}

/// The messages around a row, each with its distance. Earlier ones count as twice as far.
fn around(rows: &Rows, number: u64, offset: usize) -> impl Iterator<Item = (usize, u64)> {
    let (mut after, mut before) = (Seen::default(), Seen::default());
    let later = messages_after(rows, number).take(SURROUNDINGS);
    let later = later.map(move |(number, it)| (after.distance(it, false), number));
    let earlier = messages(rows.range(..number)).rev().take(SURROUNDINGS);
    let earlier = earlier.map(move |(number, it)| (2 * before.distance(it, false), number));
    (later.chain(earlier)).map(move |(distance, number)| (1 + offset + distance, number))
}

fn messages_after(rows: &Rows, number: u64) -> impl DoubleEndedIterator<Item = (u64, &Message)> {
    messages(rows.range(number + 1..))
}

fn messages(
    rows: Range<'_, u64, (Micros, Row)>,
) -> impl DoubleEndedIterator<Item = (u64, &Message)> {
    rows.filter_map(|(&number, (_, row))| {
        let Row::Message(message) = row else {
            return None;
        };
        Some((number, message))
    })
}

/// A lost write and what its client does next: the reconnection, the next write to any znode, and
/// the next request and the next write on the same znode. Each of the last two comes with another
/// client's last write before it.
fn after_lost_write(rows: &Rows, number: u64, lost: &Message) -> Vec<u64> {
    let mut story = vec![number];
    let (mut handshake, mut any_write, mut rival, mut has_read) = (None, None, None, false);
    for (number, next) in messages_after(rows, number) {
        let (kind, overlaps) = (next.access.kind, next.access.overlaps(&lost.access));
        if next.client != lost.client {
            if overlaps && kind == Kind::Write {
                rival = Some(number);
            }
        } else if kind == Kind::Handshake {
            handshake.get_or_insert(number);
        } else if handshake.is_some() && kind != Kind::Event {
            let is_write = kind == Kind::Write || next.access.is_failed_write;
            any_write = any_write.or(is_write.then_some(number));
            // A read-modify-write reads again first, but the write does the damage.
            if overlaps && (is_write || !has_read) {
                story.extend(rival.take().into_iter().chain([number]));
                has_read = true;
                if is_write {
                    break;
                }
            }
        }
    }
    story.extend(
        [handshake, any_write, rival.filter(|_| !has_read)]
            .into_iter()
            .flatten(),
    );
    story
}

/// The client's next two handshakes, of which the first may be refused, and the last request or
/// event at the parent of each ephemeral znode. That shows whether the znode came back.
fn after_session(rows: &Rows, number: u64, end: &SessionRow) -> Vec<u64> {
    let handshakes = messages_after(rows, number)
        .filter(|(_, it)| it.client == end.client && it.access.kind == Kind::Handshake);
    let last_at_parents = end.ephemerals.iter().filter_map(|path| {
        let is_there = |it: &String| it == path || it == parent(path);
        messages_after(rows, number).rfind(|(_, it)| it.access.paths.iter().any(is_there))
    });
    let story = handshakes.take(2).chain(last_at_parents);
    story.map(|(number, _)| number).collect()
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Sort<'a> {
    Fault,
    SessionEnd,
    LostWrite,
    Client(usize),
    Handshake(usize),
    Write(&'a str),
    Access(usize, Kind, &'a str),
}

/// What has been seen on the way from the last row, or from a fault.
#[derive(Default)]
struct Seen<'a> {
    counts: BTreeMap<Sort<'a>, usize>,
    /// For each znode, how many others were seen before it.
    znodes: BTreeMap<&'a str, usize>,
}

impl<'a> Seen<'a> {
    /// Counts a row, and returns how many of its sort were seen before it.
    fn count(&mut self, sort: Sort<'a>) -> usize {
        let count = self.counts.entry(sort).or_default();
        *count += 1;
        *count - 1
    }

    fn distance(&mut self, message: &'a Message, is_test: bool) -> usize {
        let (client, kind) = (message.client, message.access.kind);
        let mut distance = 1 + 4 * self.count(Sort::Client(client));
        if kind == Kind::Handshake && !is_test {
            distance = distance.min(5 + 4 * self.count(Sort::Handshake(client)));
        }
        let seen = self.znodes.len();
        for path in &message.access.paths {
            let znode = *self.znodes.entry(path).or_insert(seen);
            // What a client last wrote, read and was told is what it believes about the znode.
            let repeats = 6 * self.count(Sort::Access(client, kind, path));
            let within_znode = if kind == Kind::Write {
                let writes = self.count(Sort::Write(path));
                // The test's setup stops mattering once it is overwritten.
                if is_test {
                    writes
                } else {
                    writes.min(1 + repeats)
                }
            } else {
                2 + repeats
            };
            distance = distance.min(znode + within_znode);
        }
        distance
    }
}
