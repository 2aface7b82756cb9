//! Faults, sessions, and clients' requests with their outcomes, for the report of a failure.

mod access;
mod connection;
mod selection;
mod sessions;
mod wording;

use self::access::{Access, Kind};
pub(crate) use self::connection::Connection;
use self::sessions::Sessions;
use sim_core::internal::Micros;
use std::collections::BTreeMap;
use std::fmt::Write;
use std::time::Duration;

/// How many rows a report has, beside its faults.
const ROWS_SHOWN: usize = 34;
/// After this many new rows, only the [`ROWS_KEPT`] most relevant stay.
const PRUNE_INTERVAL: u64 = 20_000;
const ROWS_KEPT: usize = 2_000;

/// Rows by their numbers, which have no gaps until some are dropped.
type Rows = BTreeMap<u64, (Micros, Row)>;

#[derive(Default)]
pub(crate) struct Timeline {
    rows: Rows,
    count: u64,
    sessions: Sessions,
}

enum Row {
    Fault(String),
    /// A client, and what became of its session.
    SessionEnd(usize, String),
    Message(Message),
}

struct Message {
    client: usize,
    server: usize,
    text: String,
    access: Access,
    outcome: Outcome,
}

enum Outcome {
    Pending,
    Reply(Micros, String),
    /// A `Fault::LoseReply` kept this reply from the client.
    Withheld(String),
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

    /// A heading, and the most relevant rows. `name` names a machine.
    pub(crate) fn render(&self, name: impl Fn(usize) -> String) -> String {
        let shown = selection::most_relevant(&self.rows, ROWS_SHOWN);
        let (count, total) = (shown.len(), self.count);
        let mut lines = format!("These are {count} of its {total} events; ** marks a fault:");
        for number in shown {
            let (at, row) = &self.rows[&number];
            let _ = write!(lines, "\n{:>10.3} s  {}", seconds(*at), row.render(&name));
        }
        lines
    }

    fn push(&mut self, now: Micros, row: Row) -> u64 {
        self.count += 1;
        self.rows.insert(self.count, (now, row));
        if self.count.is_multiple_of(PRUNE_INTERVAL) {
            let kept = selection::most_relevant(&self.rows, ROWS_KEPT);
            self.rows.retain(|number, (_, row)| {
                kept.contains(number)
                    || matches!(row, Row::Message(it) if matches!(it.outcome, Outcome::Pending))
            });
        }
        self.count
    }

    fn pending_request(&mut self, number: u64) -> &mut Message {
        let Some((_, Row::Message(request))) = self.rows.get_mut(&number) else {
            unreachable!("a request is kept until it has an outcome");
        };
        request
    }
}

impl Row {
    fn render(&self, name: impl Fn(usize) -> String) -> String {
        match self {
            Row::Fault(text) => format!("** {text}"),
            Row::SessionEnd(client, text) => format!("{}: {text}", name(*client)),
            Row::Message(it) => it.render(&name(it.client), &name(it.server)),
        }
    }
}

impl Message {
    fn render(&self, client: &str, server: &str) -> String {
        let text = &self.text;
        let outcome = match &self.outcome {
            Outcome::Unasked => return format!("{server} to {client}: {text}"),
            Outcome::Pending => "no reply yet".to_owned(),
            Outcome::Reply(at, reply) => format!("{reply} (at {:.3} s)", seconds(*at)),
            Outcome::Withheld(reply) => format!("REPLY LOST (**), which was: {reply}"),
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
