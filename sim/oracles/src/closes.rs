//! Connections that servers close: a connection whose session is open, and did not move to another server, stays as
//! long as the roles of its server and its leader do not change.

use crate::asked::Asked;
use crate::evidence::FEATURES;
use crate::rule::Rule;
use crate::sessions::is_over;
use crate::timeline::Timeline;
use crate::violation::Violation;
use crate::wire::{FrameKind, Request, Tap};
use sim_core::internal::{ConnNumber, Micros};
use sim_script::names::server_name;

/// The answer to a request of an unknown kind, after which the connection is closed.
const UNIMPLEMENTED: i32 = -6;

/// A connection closed by a server that served clients.
#[derive(Clone, Copy, Debug)]
pub struct Close {
    pub conn: ConnNumber,
    pub time: Micros,
    /// The last time that the server's role, or the leader of its epoch, changed.
    pub since: Micros,
}

/// Checks the closed connections.
pub fn judge_closes(
    timeline: &Timeline,
    taps: &[Tap],
    closes: &[Close],
    proposed_at: impl Fn(u64) -> Option<Micros>,
) -> Result<(), Violation> {
    for close in closes {
        let Some(number) = taps.iter().position(|tap| tap.conn == Some(close.conn)) else {
            continue;
        };
        let tap = &taps[number];
        let Some(session) = tap.session else {
            continue;
        };
        let is_excused =
            began(tap) < close.since || has_left(timeline, taps, number, close.time, &proposed_at);
        if !is_excused {
            let server = server_name(tap.server);
            let seen = format!(
                "{server} closed the connection of session {session:#x} at {} ms, which is open and \
                 was brought to it at {} ms",
                close.time / 1_000,
                began(tap) / 1_000
            );
            return Err(Rule::MovedSession
                .violated(seen)
                .client(tap.client)
                .server(tap.server));
        }
    }
    Ok(())
}

/// Whether the session of a connection had ended or moved by then, or its client had asked for that.
pub(super) fn has_left(
    timeline: &Timeline,
    taps: &[Tap],
    number: usize,
    by: Micros,
    proposed_at: &impl Fn(u64) -> Option<Micros>,
) -> bool {
    let tap = &taps[number];
    tap.session.is_none_or(|session| {
        asks_to_end(tap)
            || asks_for_a_page_too_early(tap)
            || went_elsewhere(taps, number, session, by)
            || is_over(timeline, session, by, proposed_at)
    })
}

/// When its client asked to be served.
fn began(tap: &Tap) -> Micros {
    tap.frames.first().map_or(0, |frame| frame.time)
}

/// Whether its client closed the session, or asked for what no server understands.
fn asks_to_end(tap: &Tap) -> bool {
    tap.frames.iter().any(|frame| match &frame.what {
        FrameKind::Request { request, .. } => *request == Request::CloseSession,
        FrameKind::Reply { error, .. } => *error == UNIMPLEMENTED,
        FrameKind::Connect { .. } | FrameKind::Connected { .. } | FrameKind::Event { .. } => false,
    })
}

/// Whether a page was requested before the feature znode was read on this connection. The server then closes the
/// connection, and its reply may be lost.
fn asks_for_a_page_too_early(tap: &Tap) -> bool {
    let reads_features =
        |request: &Request| matches!(request, Request::GetData { path, .. } if path == FEATURES);
    tap.requests()
        .map(|(_, (_, request))| request)
        .take_while(|request| !reads_features(request))
        .any(|request| matches!(request, Request::Asked(asked) if matches!(**asked, Asked::Page { .. })))
}

/// Whether the client asked another server to resume the session: either earlier and without an answer so far, or later
/// than on this connection.
fn went_elsewhere(taps: &[Tap], number: usize, session: i64, by: Micros) -> bool {
    let client = taps[number].client;
    let mut others = taps.iter().enumerate().filter(|(other, tap)| {
        let first = tap.frames.first().map(|frame| &frame.what);
        let wanted =
            matches!(first, Some(FrameKind::Connect { session: it, .. }) if *it == session);
        *other != number && tap.client == client && wanted
    });
    others.any(|(other, tap)| {
        if other < number {
            tap.session.is_none()
        } else {
            began(tap) <= by
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::Writes;
    use crate::ledger::Ledger;
    use crate::timeline::Telling;
    use crate::wire::Frame;
    use sim_script::settings::Locality;

    /// A connection over which a session was brought to a server, or was meant to be.
    fn tap(conn: ConnNumber, time: Micros, granted: bool) -> Tap {
        let mut tap = Tap::new(0, 1);
        tap.conn = Some(conn);
        tap.session = granted.then_some(9);
        tap.frames.push(Frame {
            order: time,
            time,
            what: FrameKind::Connect {
                last_seen: 0,
                timeout_ms: 0,
                session: 9,
                password: 0,
            },
        });
        tap
    }

    fn verdict(taps: &[Tap], close: Close) -> Result<(), Violation> {
        let writes = Writes::collect(taps);
        let ledger = Ledger::new(3);
        let timeline = Telling::new(&ledger, &writes, Locality::Global).end()?;
        judge_closes(&timeline, taps, &[close], |_| None)
    }

    #[test]
    fn a_server_that_closes_what_it_served_is_noticed() {
        let close = Close {
            conn: 5,
            time: 90,
            since: 20,
        };
        let violation = verdict(&[tap(4, 10, true), tap(5, 30, true)], close).unwrap_err();
        assert_eq!(violation.short(), "E6 moved session");
        assert!(verdict(&[tap(4, 10, false), tap(5, 30, true)], close).is_ok());
        assert!(verdict(&[tap(5, 30, true), tap(6, 80, false)], close).is_ok());
        let close = Close { since: 31, ..close };
        assert!(verdict(&[tap(5, 30, true)], close).is_ok());
    }

    #[test]
    fn a_request_for_a_page_excuses_a_close_only_before_the_features_are_read() {
        let features = Request::GetData {
            path: FEATURES.into(),
            watch: false,
        };
        let page = Request::Asked(Box::new(Asked::Page {
            path: "/".into(),
            names_max: 1,
            before: 0,
        }));
        let is_excused = |requests: [&Request; 2]| {
            let mut tap = tap(5, 30, true);
            tap.frames.extend((1..).zip(requests).map(|(xid, request)| {
                let request = request.clone();
                Frame {
                    order: 40,
                    time: 40,
                    what: FrameKind::Request { xid, request },
                }
            }));
            let close = Close {
                conn: 5,
                time: 90,
                since: 20,
            };
            verdict(&[tap], close).is_ok()
        };
        assert!(is_excused([&page, &features]));
        assert!(!is_excused([&features, &page]));
    }
}
