//! Faults, sessions, leases, and clients' requests with their outcomes, for a failure's report.
//!
//! Beside faults and leases, a report shows:
//!
//! - a session that expires, with its ephemeral znodes and its client's next session;
//! - a session that its client gives up;
//! - a lost reply, with its client's next read and next write of that znode;
//! - the requests and watch events around each fault and each end of a session;
//! - the requests of a call that a history could not explain, and the last writes before them;
//! - a few requests and watch events of the znodes that were touched last;
//! - each client's last requests.
//!
//! It leaves out:
//!
//! - requests that were never sent, because the client was disconnected;
//! - the `sync("/")` calls with which a client renews its lease;
//! - leases that lapse only because a connected client does not renew them.

mod access;
mod connection;
mod lease;
mod selection;
mod sessions;
mod wording;

use self::access::{Access, Kind};
pub(crate) use self::connection::Connection;
use self::lease::Lease;
use self::sessions::Sessions;
use crate::simulation::Replies;
use sim_core::internal::{ALL_EVENTS_HINT, Suspect, shows_all_events};
use sim_environment::Micros;
use std::collections::BTreeMap;
use std::fmt::Write;
use std::time::Duration;
use zk_types::SessionId;

/// How many rows a report has, beside its faults, leases and histories.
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
    leases: BTreeMap<SessionId, Lease>,
    /// The machine of `Simulation::block_on`.
    pub(crate) test_machine: Option<usize>,
    /// The znodes whose whole history is kept and reported.
    pub(crate) followed: Vec<String>,
    pub(crate) replies: Replies,
    pub(crate) writes_sent: u64,
    pub(crate) writes_acknowledged: u64,
}

enum Row {
    Fault {
        text: String,
        /// False if it was skipped, or ends other faults.
        harms: bool,
    },
    SessionEnd(SessionRow),
    /// A lease lapses or returns.
    Lease(SessionRow),
    Message(Message),
}

struct SessionRow {
    client: usize,
    text: String,
    ephemerals: Vec<String>,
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
    pub(crate) fn fault(&mut self, now: Micros, text: String, harms: bool) {
        // `run_with_faults` ends all faults, and `settle` often does so again.
        let last = self.rows.values().next_back();
        if !matches!(last, Some((at, Row::Fault { text: last, .. })) if *at == now && *last == text)
        {
            self.push(now, Row::Fault { text, harms });
        }
    }

    /// A heading, and the most relevant rows. `name` names a machine.
    pub(crate) fn render(
        &self,
        suspect: Option<&Suspect>,
        name: impl Fn(usize) -> String,
    ) -> String {
        let mut shown = if shows_all_events() {
            self.rows.keys().copied().collect()
        } else {
            selection::most_relevant(self, ROWS_SHOWN)
        };
        shown.extend(
            suspect
                .into_iter()
                .flat_map(|it| selection::of_suspect(&self.rows, it)),
        );
        let (count, total) = (shown.len(), self.count);
        let heading = format!("These are {count} of its {total} events; ** marks a fault:");
        let lines = self.list(heading, shown, name);
        if (count as u64) < total {
            return format!("{lines}\n{ALL_EVENTS_HINT}");
        }
        lines
    }

    /// A heading, the faults, and the rows about a znode and its children.
    pub(crate) fn history(&self, path: &str, name: impl Fn(usize) -> String) -> String {
        let mut heading = format!("The history of {path}; ** marks a fault");
        if (self.rows.len() as u64) < self.count && !self.followed.iter().any(|it| it == path) {
            heading += ". Old events are missing; call Simulation::report_history to keep them";
        }
        let rows = self.rows.iter();
        let shown =
            rows.filter(|(_, (_, row))| matches!(row, Row::Fault { .. }) || row.is_about(path));
        self.list(heading + ":", shown.map(|(&number, _)| number), name)
    }

    fn list(
        &self,
        heading: String,
        shown: impl IntoIterator<Item = u64>,
        name: impl Fn(usize) -> String,
    ) -> String {
        let mut lines = heading;
        for number in shown {
            let (at, row) = &self.rows[&number];
            let _ = write!(lines, "\n{:>10.3} s  {}", seconds(*at), row.render(&name));
        }
        lines
    }

    fn push(&mut self, now: Micros, row: Row) -> u64 {
        self.note_lapses(now);
        self.append(now, row)
    }

    fn append(&mut self, now: Micros, row: Row) -> u64 {
        self.count += 1;
        self.rows.insert(self.count, (now, row));
        if self.count.is_multiple_of(PRUNE_INTERVAL) && !shows_all_events() {
            let kept = selection::most_relevant(self, ROWS_KEPT);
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
    /// Whether it touches this znode or one of its children.
    fn is_about(&self, znode: &str) -> bool {
        let paths = match self {
            Row::Fault { .. } => return false,
            Row::SessionEnd(it) | Row::Lease(it) => &it.ephemerals,
            Row::Message(it) => &it.access.paths,
        };
        paths.iter().any(|it| it == znode || parent(it) == znode)
    }

    fn render(&self, name: impl Fn(usize) -> String) -> String {
        match self {
            Row::Fault { text, .. } => format!("** {text}"),
            Row::SessionEnd(it) | Row::Lease(it) => format!("{}: {}", name(it.client), it.text),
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

fn parent(path: &str) -> &str {
    &path[..path.rfind('/').map_or(0, |slash| slash.max(1))]
}

pub(crate) fn seconds(time: Micros) -> f64 {
    Duration::from_micros(time).as_secs_f64()
}
