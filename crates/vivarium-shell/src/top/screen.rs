//! One view of `top` as text.

use crate::printable::printable;
use server_metrics::status::{SessionLoad, Top, aligned};
use std::cmp::Reverse;

/// Rows per table if the output is not a terminal.
const ROWS: usize = 10;

/// The last tables are left out if the others would have fewer rows.
const ROWS_MIN: usize = 3;

/// A terminal of this height has room for blank lines.
const SPACIOUS_LINES: usize = 40;

/// Longer user names are cut off, so that the path stays on the screen.
const USER_LETTERS_MAX: usize = 24;

/// A title and rows of cells. The first row is the header.
type Table = (&'static str, Vec<Vec<String>>);

/// The view, cut to the terminal's width and height if they are given.
pub(super) fn render(top: &Top, size: Option<(usize, usize)>) -> String {
    let tables = [
        ("Busiest sessions", sessions(top)),
        ("Busiest paths", paths(top)),
        ("Largest subtrees", subtrees(top)),
        ("Most watches", owners(top, "WATCHES", |it| it.watches)),
        (
            "Most ephemerals",
            owners(top, "EPHEMERALS", |it| it.ephemerals),
        ),
    ];
    let mut tables: Vec<Table> = tables.into_iter().filter(|it| it.1.len() > 1).collect();
    let (width, height) = size.unwrap_or((usize::MAX, usize::MAX));
    let gap = usize::from(height >= SPACIOUS_LINES);
    // Each table has a title and a header. The summary and the cursor take a line each.
    let lines_of = |tables: &[Table], rows: usize| {
        let lines = tables
            .iter()
            .map(|(_, table)| gap + 1 + table.len().min(rows + 1));
        2 + lines.sum::<usize>()
    };
    while tables.len() > 1 && lines_of(&tables, ROWS_MIN) > height {
        tables.pop();
    }
    let lines_with = |rows| lines_of(&tables, rows);
    let rows = size.map_or(ROWS, |_| {
        let fitting = (1..height).take_while(|rows| lines_with(*rows) <= height);
        fitting.last().unwrap_or(1)
    });
    let mut lines = vec![summary(top)];
    for (title, table) in &tables {
        lines.extend(vec![String::new(); gap]);
        lines.push((*title).to_owned());
        lines.extend(aligned(&table[..table.len().min(rows + 1)]));
    }
    let lines = lines.iter().take(height.saturating_sub(1));
    // A path that is cut off could be mistaken for another.
    let fit = |line: &String| match line.chars().nth(width) {
        Some(_) => line
            .chars()
            .take(width.saturating_sub(1))
            .chain(['…'])
            .collect(),
        None => line.clone(),
    };
    let lines: Vec<String> = lines.map(fit).collect();
    lines.join("\n")
}

fn summary(top: &Top) -> String {
    let server = |one: &server_metrics::status::ServerSample| match one.sampled {
        true => format!("{} on server {}", one.sessions, one.id),
        false => format!("no data from server {}", one.id),
    };
    let servers: Vec<String> = top.servers.iter().map(server).collect();
    format!("Sessions: {}", servers.join(", "))
}

fn table(header: &[&str], rows: impl Iterator<Item = Vec<String>>) -> Vec<Vec<String>> {
    let header = header.iter().map(|name| (*name).to_owned()).collect();
    [header].into_iter().chain(rows).collect()
}

/// The cells that identify a session and its client.
fn client(session: &SessionLoad) -> Vec<String> {
    let user = printable(&session.user);
    vec![
        session.id.to_string(),
        session.server.to_string(),
        printable(&session.address),
        match &*user {
            "" => "-".to_owned(),
            user => user.chars().take(USER_LETTERS_MAX).collect(),
        },
    ]
}

fn sessions(top: &Top) -> Vec<Vec<String>> {
    let row = |session: &SessionLoad| {
        let load = [
            session.requests_per_second.to_string(),
            format_bytes(session.received_bytes_per_second),
            format_bytes(session.sent_bytes_per_second),
            printable(session.path.as_deref().unwrap_or("-")),
        ];
        client(session).into_iter().chain(load).collect()
    };
    let header = [
        "SESSION", "SERVER", "ADDRESS", "USER", "REQ/S", "IN/S", "OUT/S", "PATH",
    ];
    table(&header, top.sessions.iter().map(row))
}

fn owners(top: &Top, what: &str, count: fn(&SessionLoad) -> u64) -> Vec<Vec<String>> {
    let mut owners: Vec<&SessionLoad> = top.sessions.iter().filter(|it| count(it) > 0).collect();
    owners.sort_by_key(|session| Reverse(count(session)));
    let row = |session| [client(session), vec![count(session).to_string()]].concat();
    let header = ["SESSION", "SERVER", "ADDRESS", "USER", what];
    table(&header, owners.into_iter().map(row))
}

fn paths(top: &Top) -> Vec<Vec<String>> {
    let rows = top.paths.iter().map(|one| {
        let (reads, writes) = (one.reads_per_second, one.writes_per_second);
        vec![reads.to_string(), writes.to_string(), printable(&one.path)]
    });
    table(&["READS/S", "WRITES/S", "PATH"], rows)
}

fn subtrees(top: &Top) -> Vec<Vec<String>> {
    // The approximate overhead per znode, so that subtrees with many empty znodes also rank as
    // large.
    const ZNODE_BYTES: u64 = 128;
    let mut largest: Vec<_> = top.subtrees.iter().collect();
    largest.sort_by_key(|it| {
        Reverse(
            it.znodes
                .saturating_mul(ZNODE_BYTES)
                .saturating_add(it.bytes),
        )
    });
    let about = if top.subtrees_estimated { "~" } else { "" };
    let rows = largest.into_iter().map(|one| {
        let data = format!("{about}{}", format_bytes(one.bytes));
        vec![format!("{about}{}", one.znodes), data, printable(&one.path)]
    });
    table(&["ZNODES", "DATA", "PATH"], rows)
}

fn format_bytes(count: u64) -> String {
    let units = [(30, "GiB"), (20, "MiB"), (10, "KiB")];
    match units.into_iter().find(|(bits, _)| count >> bits > 0) {
        Some((bits, unit)) => format!("{:.1} {unit}", count as f64 / f64::from(1 << bits)),
        None => format!("{count} B"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use server_metrics::status::{PathLoad, ServerSample, Subtree};
    use zk_types::{ServerId, SessionId};

    fn top(user: &str, path: &str, sessions: i64) -> Top {
        let session = |id| SessionLoad {
            id: SessionId(id),
            server: ServerId(1),
            address: "10.0.0.7:5".into(),
            user: user.into(),
            timeout_ms: 4_000,
            requests_per_second: 900,
            received_bytes_per_second: 100,
            sent_bytes_per_second: 1_536,
            watches: 2,
            ephemerals: 0,
            path: Some(path.into()),
        };
        let server = |id, sampled| ServerSample {
            id: ServerId(id),
            sampled,
            sessions: 1,
        };
        Top {
            complete: true,
            servers: vec![server(1, true), server(2, false)],
            sessions: (1..=sessions).map(session).collect(),
            paths: vec![PathLoad {
                path: path.into(),
                reads_per_second: 890,
                writes_per_second: 10,
            }],
            subtrees: vec![Subtree {
                path: path.into(),
                znodes: 5_000,
                bytes: 3 << 20,
            }],
            subtrees_estimated: true,
        }
    }

    #[test]
    fn tables_without_rows_are_left_out() {
        assert_eq!(
            render(&top("alice", "/a", 1), None),
            "Sessions: 1 on server 1, no data from server 2\n\n\
             Busiest sessions\n\
             SESSION  SERVER  ADDRESS     USER   REQ/S  IN/S   OUT/S    PATH\n\
             0x1      1       10.0.0.7:5  alice  900    100 B  1.5 KiB  /a\n\n\
             Busiest paths\n\
             READS/S  WRITES/S  PATH\n\
             890      10        /a\n\n\
             Largest subtrees\n\
             ZNODES  DATA      PATH\n\
             ~5000   ~3.0 MiB  /a\n\n\
             Most watches\n\
             SESSION  SERVER  ADDRESS     USER   WATCHES\n\
             0x1      1       10.0.0.7:5  alice  2"
        );
    }

    #[test]
    fn user_text_cannot_control_the_terminal() {
        let text = render(&top("a\x1b[2J\r", "/b\n\u{9b}\u{202e}é", 1), None);
        assert!(text.contains(r"a\u{1b}[2J\r"), "{text}");
        assert_eq!(text.matches(r"/b\n\u{9b}\u{202e}é").count(), 3, "{text}");
    }

    #[test]
    fn the_view_fits_the_terminal() {
        let text = render(&top("", "/a", 100), Some((40, 24)));
        assert!(
            text.lines().all(|line| line.chars().count() <= 40),
            "{text}"
        );
        assert_eq!(text.lines().count(), 23, "{text}");
        assert!(text.contains("Most watches"), "{text}");
    }
}
