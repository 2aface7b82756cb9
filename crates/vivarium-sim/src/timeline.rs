//! Faults, and clients' requests with their outcomes, for the report of a failure.

mod connection;
mod wording;

pub(crate) use self::connection::Connection;
use sim_core::internal::Micros;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::time::Duration;

/// How many of each client's last requests are shown.
const LAST_REQUESTS: usize = 6;
/// How many lost replies are shown, however old. The damage of a retry is often noticed much later.
const LOST_REPLIES: usize = 10;
/// How many of a client's requests are shown after a lost reply, to show what it did about it.
const REQUESTS_AFTER_LOSS: usize = 3;
/// With this many rows, those that can no longer be shown are dropped.
const PRUNE_INTERVAL: u64 = 10_000;

#[derive(Default)]
pub(crate) struct Timeline {
    /// The rows, numbered without gaps until some are dropped.
    rows: BTreeMap<u64, (Micros, Row)>,
    count: u64,
}

enum Row {
    Fault(String),
    Request {
        client: usize,
        server: usize,
        text: String,
        outcome: Outcome,
    },
}

enum Outcome {
    Pending,
    Reply(Micros, String),
    Lost(Micros, &'static str),
    /// The row is a message from the server that answers no request.
    Unasked,
}

impl Timeline {
    pub(crate) fn fault(&mut self, now: Micros, text: String) {
        // `run_with_faults` ends all faults, and `settle` often does so again.
        let last = self.rows.values().next_back();
        if !matches!(last, Some((at, Row::Fault(last))) if *at == now && *last == text) {
            self.push(now, Row::Fault(text));
        }
    }

    fn push(&mut self, now: Micros, row: Row) -> u64 {
        self.count += 1;
        self.rows.insert(self.count, (now, row));
        if self.count.is_multiple_of(PRUNE_INTERVAL) {
            let shown = self.shown();
            self.rows.retain(|number, (_, row)| {
                shown.contains(number)
                    || matches!(row, Row::Request { outcome, .. } if matches!(outcome, Outcome::Pending))
            });
        }
        self.count
    }

    fn finish(&mut self, number: u64, new: Outcome) {
        if let Some((_, Row::Request { outcome, .. })) = self.rows.get_mut(&number) {
            *outcome = new;
        }
    }

    fn shown(&self) -> BTreeSet<u64> {
        let mut shown = BTreeSet::new();
        // The rows of each client that follow the current one, latest first.
        let mut later = BTreeMap::<usize, Vec<u64>>::new();
        let mut losses = 0;
        for (number, (_, row)) in self.rows.iter().rev() {
            let Row::Request {
                client, outcome, ..
            } = row
            else {
                shown.insert(*number);
                continue;
            };
            let later = later.entry(*client).or_default();
            if matches!(outcome, Outcome::Lost(..)) && losses < LOST_REPLIES {
                losses += 1;
                shown.insert(*number);
                shown.extend(later.iter().rev().take(REQUESTS_AFTER_LOSS));
            } else if later.len() < LAST_REQUESTS {
                shown.insert(*number);
            }
            later.push(*number);
        }
        shown
    }

    /// The rows, each after a line break. `name` names a machine.
    pub(crate) fn render(&self, name: impl Fn(usize) -> String) -> String {
        let (mut lines, mut previous) = (String::new(), 0);
        for number in self.shown() {
            if number > previous + 1 {
                let _ = write!(lines, "\n{:14}({} not shown)", "", number - previous - 1);
            }
            previous = number;
            let (at, row) = &self.rows[&number];
            let _ = write!(lines, "\n{:>10.3} s  {}", seconds(*at), row.render(&name));
        }
        lines
    }
}

impl Row {
    fn render(&self, name: impl Fn(usize) -> String) -> String {
        let (client, server, text, outcome) = match self {
            Row::Fault(text) => return format!("** {text}"),
            Row::Request {
                client,
                server,
                text,
                outcome,
            } => (name(*client), name(*server), text, outcome),
        };
        let outcome = match outcome {
            Outcome::Unasked => return format!("{server} to {client}: {text}"),
            Outcome::Pending => "no reply yet".to_owned(),
            Outcome::Reply(at, reply) => format!("{reply} (at {:.3} s)", seconds(*at)),
            Outcome::Lost(at, why) => {
                format!(
                    "REPLY LOST, outcome unknown: {why} at {:.3} s",
                    seconds(*at)
                )
            }
        };
        format!("{client} to {server}: {text} -> {outcome}")
    }
}

pub(crate) fn seconds(time: Micros) -> f64 {
    Duration::from_micros(time).as_secs_f64()
}
