//! Turns a server's events into log lines, for the binary's log and for standard error. Most
//! repeats of a warning get the debug level.

pub(crate) mod repeats;
pub(crate) mod stderr;

use crate::clock::Clock;
use crate::event::{EventSink, ServerEvent, serves};
use repeats::{Omitted, Repeats, RepeatsByKey};
use replica::{Level, MemoryPressure, Migration, Notice, RefusalReason, Restriction};
use std::fmt;
use zab_core::io::Note;
use zk_types::{Instant, SessionId, Standing};

impl ServerEvent {
    /// A sink that passes the log lines of one server to `write`, with repeats throttled.
    #[doc(hidden)]
    pub fn logger(mut write: impl FnMut(Level, &dyn fmt::Display) + Send + 'static) -> EventSink {
        let (mut log, clock) = (EventLog::default(), Clock::start());
        Box::new(move |event| {
            if let ServerEvent::Replica(Notice::SessionsExpired { first, count }) = event {
                for part in split_expired(first, *count) {
                    write(part.level(), &part);
                }
            } else if let Some((level, text)) = log.reword(event) {
                write(level, &text);
            } else if let Some(omitted) = log.count(clock.now(), event) {
                write(event.level(), &format_args!("{event}{omitted}"));
            } else {
                write(Level::Debug, event);
            }
        })
    }
}

/// The state that log lines depend on, mostly counters for throttling.
#[derive(Default)]
struct EventLog {
    dial_failures: RepeatsByKey,
    accept_failures: Repeats,
    disk_full: Repeats,
    slow_syncs: Repeats,
    ports_in_use: Repeats,
    unmigrated_writes: Repeats,
    watch_gaps: Repeats,
    peers_rejected: RepeatsByKey,
    learners_lost: RepeatsByKey,
    quotas_exceeded: RepeatsByKey,
    /// Apart from `refusals`, because clients can create quotas until the keys run out.
    quota_refusals: RepeatsByKey,
    refusals: RepeatsByKey,
    auth_failures: RepeatsByKey,
    connections_refused: RepeatsByKey,
    clients_disconnected: RepeatsByKey,
    clients_closed: RepeatsByKey,
    large_replies: RepeatsByKey,
    handshake_failures: RepeatsByKey,
    /// The server was removed from the ensemble: it may follow a leader, and serves no client.
    is_removed: bool,
    /// The server discarded its log after a digest mismatch, so the missing log is not reported as
    /// a disk fault.
    has_diverged: bool,
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "most events are logged as they are"
)]
impl EventLog {
    /// Another line for an event whose own would mislead after what has happened before.
    fn reword(&mut self, event: &ServerEvent) -> Option<(Level, &'static str)> {
        let ServerEvent::Replica(notice) = event else {
            return None;
        };
        match notice {
            Notice::Admitted => self.is_removed = false,
            Notice::Removed => self.is_removed = true,
            Notice::Diverged { .. } => self.has_diverged = true,
            Notice::Role(role) => {
                if serves(*role) {
                    self.dial_failures = RepeatsByKey::default();
                }
                let text = "changed role, but still rejects clients because it is not a member";
                return self.is_removed.then_some((Level::Debug, text));
            }
            Notice::Note(Note::Standing(Standing::Damaged)) => {
                let text = "cannot vote until it has synchronised with a leader";
                return self.has_diverged.then_some((Level::Info, text));
            }
            _ => {}
        }
        None
    }

    /// Counts an event. Returns `None` if it is a repeat that loses its level.
    fn count(&mut self, now: Instant, event: &ServerEvent) -> Option<Omitted> {
        if let ServerEvent::DialFailed { peer, port, error } = event {
            let key = format!("{peer} {port:?} {}", error.kind());
            return self.dial_failures.of(now, &key).on_retry(now);
        }
        match self.repeats_of(now, event) {
            Some(repeats) => repeats.on_event(now),
            None => Some(Omitted::default()),
        }
    }

    /// The counter of an event that is throttled.
    fn repeats_of(&mut self, now: Instant, event: &ServerEvent) -> Option<&mut Repeats> {
        Some(match event {
            ServerEvent::Replica(notice) => self.repeats_of_notice(now, notice)?,
            ServerEvent::AcceptFailed(_) => &mut self.accept_failures,
            ServerEvent::DiskFull(_) => &mut self.disk_full,
            ServerEvent::PortInUse(_) => &mut self.ports_in_use,
            ServerEvent::NoHandshake { error, .. } => self.handshake_failures.of(now, error),
            _ => return None,
        })
    }

    fn repeats_of_notice(&mut self, now: Instant, notice: &Notice) -> Option<&mut Repeats> {
        Some(match notice {
            Notice::ConnectionRefused { ip, .. } => self.connections_refused.of(now, ip),
            Notice::ClientClosed { ip, .. } => {
                // The reason up to its first digit is the same for all clients with this problem.
                let text = notice.to_string();
                let why = text.split_once(": ").map_or("", |(_, why)| why);
                let kind = why.split(|letter: char| letter.is_ascii_digit()).next();
                let key = format!("{ip} {}", kind.unwrap_or_default());
                self.clients_closed.of(now, &key)
            }
            Notice::Refused { why, .. } => match why {
                RefusalReason::Write(Restriction::HardQuota { .. }) => {
                    self.quota_refusals.of(now, why)
                }
                _ => self.refusals.of(now, why),
            },
            Notice::LongAnswer { path, .. } => self.large_replies.of(now, path),
            Notice::WatchGap { .. } => &mut self.watch_gaps,
            Notice::SlowSync { .. } => &mut self.slow_syncs,
            Notice::QuotaPassed(passed) => self.quotas_exceeded.of(now, &passed.path),
            Notice::Memory(MemoryPressure::Disconnected { ip, .. }) => {
                self.clients_disconnected.of(now, ip)
            }
            Notice::ClientAuthFailed { .. } | Notice::SaslUnavailable { .. } => {
                self.auth_failures.of(now, notice)
            }
            Notice::Note(Note::LearnerLost { .. }) => self.learners_lost.of(now, notice),
            Notice::PeerRejected { why, .. } => self.peers_rejected.of(now, why),
            Notice::Migration(Migration::LeftBehind { .. }) => &mut self.unmigrated_writes,
            _ => return None,
        })
    }
}

/// One notice per line. `count` sessions expired in all; the last line counts the unlisted ones.
fn split_expired(first: &[SessionId], count: usize) -> impl Iterator<Item = Notice> {
    let chunks = first.chunks(EXPIRED_IN_LINE_MAX).enumerate();
    chunks.map(move |(index, chunk)| {
        let before = index * EXPIRED_IN_LINE_MAX;
        let is_last = before + chunk.len() == first.len();
        Notice::SessionsExpired {
            first: chunk.to_vec(),
            count: if is_last { count - before } else { chunk.len() },
        }
    })
}

/// The maximum number of session IDs per log line.
const EXPIRED_IN_LINE_MAX: usize = 64;

#[cfg(test)]
mod tests {
    use super::*;
    use replica::Unserved;
    use std::sync::mpsc;
    use zab_core::Role;
    use zk_types::Zxid;

    fn lines(notices: impl IntoIterator<Item = Notice>) -> Vec<(Level, String)> {
        let (line, lines) = mpsc::channel();
        let mut log = ServerEvent::logger(move |level, text| {
            line.send((level, text.to_string())).unwrap();
        });
        for notice in notices {
            log(&ServerEvent::Replica(notice));
        }
        lines.try_iter().collect()
    }

    #[test]
    fn a_flood_of_bad_clients_gives_few_warnings_and_hides_no_other_problem() {
        let ip = [127, 0, 0, 1].into();
        let closed = |why| Notice::ClientClosed { ip, why };
        let flood = (10..1_010).map(|length| closed(Unserved::Length { length, limit: 9 }));
        let (seen, applied) = (Zxid(2), Zxid(1));
        let mut lines = lines(flood.chain([closed(Unserved::Ahead { seen, applied })]));
        lines.retain(|(level, _)| *level == Level::Warn);
        assert_eq!(lines.len(), 11);
        let count = "is 9 (and 255 more since the last such message)";
        assert!(lines[9].1.ends_with(count), "{lines:?}");
        assert!(lines[10].1.contains("it has seen zxid"), "{lines:?}");
    }

    #[test]
    fn refusals_are_throttled_by_their_cause_and_hide_no_other() {
        let refused = |number: u32, why| Notice::Refused {
            ip: Some(number.to_be_bytes().into()),
            session: Some(SessionId(1)),
            path: Some(format!("/{number}")),
            why,
        };
        let quota = |number: u32| {
            RefusalReason::Write(Restriction::HardQuota {
                path: format!("/{number}").into(),
                measure: replica::Measure::Count,
                limit: 2,
            })
        };
        let ttls = (0..1_000).map(|it| refused(it, RefusalReason::Write(Restriction::TtlNodes)));
        let quotas = (0..1_000).map(|it| refused(it, quota(it)));
        let other = refused(0, RefusalReason::ReconfigDisabled);
        let mut lines = lines(ttls.chain(quotas).chain([other]));
        lines.retain(|(level, _)| *level == Level::Warn);
        let count = |part: &str| lines.iter().filter(|(_, line)| line.contains(part)).count();
        let causes = ["extendedTypesEnabled", "hard quota", "reconfigEnabled"];
        assert_eq!(causes.map(count), [10, 64 + 10, 1]);
    }

    #[test]
    fn a_removed_server_does_not_claim_to_serve() {
        let role = Notice::Role(Role::Leading {
            epoch: zk_types::Epoch(1),
        });
        let lines = lines([Notice::Removed, role.clone(), Notice::Admitted, role]);
        assert!(lines[1].0 == Level::Debug && !lines[1].1.contains("serves"));
        assert!(lines[3].0 == Level::Info && lines[3].1.contains("serves"));
    }

    #[test]
    fn a_log_that_was_set_aside_is_no_disk_fault() {
        let damaged = Notice::Note(Note::Standing(Standing::Damaged));
        let lines = lines([damaged.clone(), Notice::Diverged { zxid: Zxid(1) }, damaged]);
        let levels: Vec<Level> = lines.iter().map(|(level, _)| *level).collect();
        assert_eq!(levels, [Level::Warn, Level::Error, Level::Info]);
    }

    #[test]
    fn each_of_many_sessions_that_expire_together_is_named() {
        let expired = |listed| {
            let first = (1..=listed).map(SessionId).collect();
            lines([Notice::SessionsExpired { first, count: 150 }])
        };
        let (all, most) = (expired(150), expired(128));
        assert_eq!((all.len(), most.len()), (3, 2));
        assert!(all[0].1.contains(", 0x40 expired: "), "{all:?}");
        assert!(all[2].1.contains(", 0x96 expired: "), "{all:?}");
        assert!(
            most[1].1.contains(", 0x80 and 22 more expired: "),
            "{most:?}"
        );
    }
}
