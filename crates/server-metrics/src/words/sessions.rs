//! Formats the responses to the four-letter words `dump`, `wchs`, `wchc`, `wchp` and `hash`.

use crate::java::java_date;
use crate::server::{Server, SessionSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt::{Display, Write};
use zk_types::{Instant, WallTime};

/// Sessions, ephemeral nodes and connections.
pub(super) fn dump(server: &Server<'_>) -> String {
    let [mut text, end] = dump_frame(server);
    ephemerals(server, &mut text);
    text + &end
}

/// The text of `dump` before and after its list of ephemeral znodes.
pub fn dump_frame(server: &Server<'_>) -> [String; 2] {
    let mut text = String::from("SessionTracker dump:\n");
    let local = &server.clients.session_sets;
    for sessions in local {
        text.push_str("Local ");
        session_set(server, sessions, &mut text);
    }
    match &server.leader.sessions {
        Some(sessions) => {
            if !local.is_empty() {
                text.push_str("Global ");
            }
            session_set(server, sessions, &mut text);
        }
        None => {
            let sessions = server.state.sessions;
            let _ = writeln!(text, "Global Sessions({}):", sessions.len());
            for (session, timeout_ms) in sessions.iter() {
                let _ = writeln!(text, "{session}\t{timeout_ms}ms");
            }
        }
    }
    text.push_str("ephemeral nodes dump:\n");
    let owners = server.state.tree.sessions_with_ephemerals().len();
    let _ = writeln!(text, "Sessions with Ephemerals ({owners}):");
    let mut end = String::new();
    connections(server, &mut end);
    [text, end]
}

fn session_set(server: &Server<'_>, SessionSet(buckets): &SessionSet, text: &mut String) {
    let sessions: usize = buckets.iter().map(|bucket| bucket.sessions.len()).sum();
    let _ = writeln!(text, "Session Sets ({})/({sessions}):", buckets.len());
    for bucket in buckets {
        let at = java_date(wall_of(server, bucket.at));
        let _ = writeln!(text, "{} expire at {at}:", bucket.sessions.len());
        for session in &bucket.sessions {
            let _ = writeln!(text, "\t{session}");
        }
    }
}

/// `wchs`.
pub(super) fn watches_in_brief(server: &Server<'_>) -> String {
    let [connections, paths, all] = server.watches.totals;
    format!("{connections} connections watching {paths} paths\nTotal watches:{all}\n")
}

/// `wchc` and `wchp`: each key, followed by its values.
pub(super) fn watches(groups: &[(impl Display, Vec<impl Display>)]) -> String {
    let mut text = String::new();
    for (key, values) in groups {
        let _ = writeln!(text, "{key}");
        for value in values {
            let _ = writeln!(text, "\t{value}");
        }
    }
    text.push('\n');
    text
}

pub(super) fn digests(server: &Server<'_>) -> String {
    let mut text = String::new();
    for (zxid, digest) in server.state.digests {
        let _ = writeln!(text, "{:x}: {digest}", zxid.0);
    }
    text
}

fn ephemerals(server: &Server<'_>, text: &mut String) {
    let tree = server.state.tree;
    for session in tree.sessions_with_ephemerals() {
        let _ = writeln!(text, "{session}:");
        tree.ephemerals_of(session, "", &mut |path| {
            let _ = writeln!(text, "\t{}", zk_types::Printable::new(path));
        });
    }
}

fn connections(server: &Server<'_>, text: &mut String) {
    text.push_str("Connections dump:\n");
    let count = server.connections.len();
    let _ = writeln!(
        text,
        "Connections Sets ({})/({count}):",
        usize::from(count > 0)
    );
    if count == 0 {
        return;
    }
    let _ = writeln!(text, "{count} expire at {}:", java_date(server.wall));
    for connection in &server.connections {
        let session = connection.session.map_or(0, |session| session.0);
        let _ = writeln!(
            text,
            "\tip: /{}:{} sessionId: {session:#x}",
            connection.ip, connection.port
        );
    }
}

/// The wall-clock stamp of a monotonic instant, as of now.
fn wall_of(server: &Server<'_>, at: Instant) -> WallTime {
    let ahead = i64::try_from(at.since(server.now).as_millis()).unwrap_or(i64::MAX);
    WallTime(server.wall.0.saturating_add(ahead))
}
