//! Reports of servers as lines of the log.

use replica::{
    FileUpdate, Limit, Measure, Migration, Need, Notice, PeerPort, QuotaPassed, Unproven, Unserved,
    is_old_server,
};
use shell_std::{EventSink, ServerEvent, serves};
use std::collections::BTreeMap;
use std::io;
use vivarium_log::{Level, Log};
use wal::Finding;
use zab_core::Role;
use zab_core::io::Note;
use zk_types::{PeerRole, ServerId, SessionId, Standing};

#[expect(deprecated, reason = "released names stay")]
pub use crate::compat::{reports_to_log, to_log};

/// Logs the events of one server, with `name` at the start of each line.
pub fn log_events(log: Log, name: String) -> EventSink {
    let mut said = Said::default();
    Box::new(move |event| {
        if let ServerEvent::Replica(Notice::SessionsExpired { first, count }) = event {
            for text in expired_sentences(first, *count) {
                log.info(format_args!("{name}: {text}"));
            }
            return;
        }
        let (level, text) = said.sentence(event);
        log.line(level, format_args!("{name}: {text}"));
    })
}

/// How often each report came, so that repeated ones do not fill the log.
#[derive(Default)]
struct Said {
    /// Why each server could not be reached the last time.
    unreachable: BTreeMap<(ServerId, PeerPort), io::ErrorKind>,
    accept_failures: u64,
    disk_full: u64,
    slow_syncs: u64,
    ports_in_use: u64,
    left_behind: u64,
    /// By what was sent.
    nonsense: Kinds,
    /// By path.
    quotas_passed: Kinds,
    /// By address and failure.
    unproven: Kinds,
    /// By address.
    connections_refused: Kinds,
    /// By address and reason.
    unserved: Kinds,
    /// By path.
    long_answers: Kinds,
    /// By error.
    handshakes: Kinds,
    /// The server was removed from the ensemble: it may follow a leader, and serves no client.
    is_removed: bool,
}

impl Said {
    fn replica_sentence(&mut self, notice: &Notice) -> (Level, String) {
        match notice {
            Notice::Waiting {
                waited,
                unreachable,
                need,
            } => {
                let (waited, need) = (waited.as_secs(), need_sentence(need, unreachable));
                let text = format!("has not served clients for {waited} s: {need}");
                (Level::Warn, text)
            }
            Notice::MembersDiffer { server } => {
                let text = format!(
                    "server {server} has different `server.N` lines; use the same lines on all servers, and restart \
                     those that you change"
                );
                (Level::Warn, text)
            }
            Notice::ConnectionRefused { ip, open } => {
                let text = format!(
                    "rejected a connection from {ip}, which already has {open} open; close some, or raise \
                     maxClientCnxns, maxCnxns or the file descriptor limit"
                );
                (self.connections_refused.level(ip), text)
            }
            Notice::ClientClosed { ip, why } => {
                let why = unserved_sentence(*why);
                // Up to its first number a sentence is the same for each client of a kind.
                let kind = why.split(|letter: char| letter.is_ascii_digit()).next();
                let level = self
                    .unserved
                    .level(&format!("{ip} {}", kind.unwrap_or_default()));
                let text = format!("closed the connection from client {ip}: {why}");
                (level, text)
            }
            Notice::LongAnswer { ip, path, bytes } => {
                let text = format!(
                    "sent {ip} a reply of {bytes} bytes for {path}; a Java client with a smaller jute.maxbuffer will \
                     disconnect and retry, so raise its limit or store less in this znode"
                );
                // Other clients take it.
                (self.long_answers.level(path).min(Level::Info), text)
            }
            Notice::SessionsExpired { first, count } => {
                (Level::Info, expired_sentence(first, *count))
            }
            // Both go to the audit log, if `audit.enable=true`.
            Notice::Audit(_) | Notice::AuditLost { .. } => {
                (Level::Debug, "produced an audit log entry".to_owned())
            }
            Notice::Admitted => {
                self.is_removed = false;
                let text = "is now a member of the ensemble, and will serve once it has a leader";
                (Level::Info, text.to_owned())
            }
            Notice::Members(members) => {
                let list = members.iter().map(|(id, member)| match member.role {
                    PeerRole::Participant => id.to_string(),
                    PeerRole::Observer => format!("{id} (observer)"),
                });
                let list: Vec<String> = list.collect();
                (
                    Level::Info,
                    format!("the members are now {}", list.join(", ")),
                )
            }
            Notice::Removed => {
                self.is_removed = true;
                let text = "is not a member of the ensemble and rejects clients; add it with `vivarium members add`, or \
                     stop it";
                (Level::Warn, text.to_owned())
            }
            Notice::AddressesEdited { servers: edited } => {
                let text = format!(
                    "the config file gives {} a different address than the ensemble's membership does; using the \
                     config file's, which becomes part of the membership when a leader has the same edit",
                    servers(edited)
                );
                (Level::Warn, text)
            }
            Notice::ConfigFileOverridden { servers: stale } => {
                let text = format!(
                    "the config file differs from the ensemble's membership for {}; using the membership; to add, \
                     remove or move a server, run `vivarium members`",
                    servers(stale)
                );
                (Level::Warn, text)
            }
            Notice::FileNotUpdated { update, why } => {
                let (what, advice) = match update {
                    FileUpdate::Members { .. } => (
                        "write the membership to the config file",
                        "the log has it, but update the file before you start this server with an empty disk",
                    ),
                    FileUpdate::RemoveInitialize => (
                        "remove the initialize file",
                        "remove it, because this disk is no longer new",
                    ),
                    FileUpdate::AddressHistory(_) | _ => (
                        "write the address history",
                        "make dataDir writable, or edits of addresses may go unnoticed",
                    ),
                };
                (Level::Warn, format!("cannot {what} ({why}); {advice}"))
            }
            Notice::Role(role) => {
                if serves(*role) {
                    self.unreachable.clear();
                }
                if self.is_removed {
                    let text = "changed role, but still rejects clients because it is not a member"
                        .to_owned();
                    return (Level::Debug, text);
                }
                (Level::Info, role_sentence(*role))
            }
            Notice::Note(note) => note_sentence(note),
            Notice::SnapshotTaken { zxid } => {
                (Level::Info, format!("took a snapshot at zxid {zxid}"))
            }
            Notice::SlowSync { took } => (
                seldom(&mut self.slow_syncs),
                format!(
                    "an fsync of the transaction log took {} ms and delayed writes; check the disk's load and health",
                    took.as_millis()
                ),
            ),
            Notice::QuotaPassed(passed) => {
                let level = self.quotas_passed.level(&passed.path);
                (level, quota_sentence(passed))
            }
            Notice::ClientAuthFailed { ip, what } => {
                let what = unproven_sentence(*what);
                let text = format!("closed the connection from client {ip}: {what}");
                (self.unproven.level(&text), text)
            }
            Notice::PeerRejected { link, why } => (
                self.nonsense.level(why),
                format!(
                    "closed connection {} on the quorum or election port: {why}",
                    link.0
                ),
            ),
            Notice::Migration(what) => self.migration_sentence(what),
            _ => (Level::Info, UNDESCRIBED.to_owned()),
        }
    }

    fn migration_sentence(&mut self, what: &Migration) -> (Level, String) {
        match what {
            Migration::Following { server } => (
                Level::Info,
                format!("serves clients with the old ensemble's data; its leader is {server}"),
            ),
            Migration::Left { why } => (Level::Warn, format!("disconnected from the old leader: {why}")),
            Migration::Unfit { why } => (
                Level::Warn,
                format!("is fetching all data from the old ensemble again: {why}"),
            ),
            Migration::Differs { zxid } => (
                Level::Error,
                format!(
                    "the data differs from the old leader's after zxid {zxid}; do not finish the migration, but \
                     restart this server so that it fetches all data again"
                ),
            ),
            Migration::Late => (
                Level::Warn,
                "missed the cutover, and is waiting for another new server that has the data".to_owned(),
            ),
            Migration::CalledOff => (
                Level::Info,
                "the cutover was aborted".to_owned(),
            ),
            Migration::Begun { zxid } => (
                Level::Info,
                format!("cutting over at zxid {zxid}, the last transaction from the old ensemble"),
            ),
            Migration::Over => (
                Level::Info,
                "the migration is complete: the new ensemble accepts writes, and you can stop the old one".to_owned(),
            ),
            Migration::Joining => (
                Level::Info,
                "the cutover has happened; fetching the data from the other new servers".to_owned(),
            ),
            Migration::LeftBehind {
                path,
                session,
                zxid,
            } => (
                seldom(&mut self.left_behind),
                format!(
                    "session {session} wrote {path} on the old ensemble (zxid {zxid}) after the cutover; this write \
                     was not migrated, so stop the old servers"
                ),
            ),
            Migration::Forgettable => (
                Level::Warn,
                "ignores migrate.from, because it has its own data; remove the setting, or empty the data \
                 directories to migrate"
                    .to_owned(),
            ),
            _ => (Level::Info, UNDESCRIBED.to_owned()),
        }
    }

    fn sentence(&mut self, event: &ServerEvent) -> (Level, String) {
        match event {
            ServerEvent::Replica(notice) => self.replica_sentence(notice),
            // Only the leader of the old ensemble takes learners.
            ServerEvent::DialFailed { peer, error, .. } if is_old_server(*peer) => (
                Level::Debug,
                format!("cannot connect to a quorum port of the old ensemble: {error}"),
            ),
            ServerEvent::DialFailed { peer, port, error } => {
                let before = self.unreachable.insert((*peer, *port), error.kind());
                let level = if before == Some(error.kind()) {
                    Level::Debug
                } else {
                    Level::Info
                };
                let port = match port {
                    PeerPort::Election => "election",
                    PeerPort::Quorum => "quorum",
                };
                (
                    level,
                    format!("cannot reach server {peer} on its {port} port: {error}; retrying"),
                )
            }
            ServerEvent::Finding(finding) => (finding_level(finding), finding.to_string()),
            ServerEvent::AcceptFailed(_) => (seldom(&mut self.accept_failures), event.to_string()),
            ServerEvent::DiskFull(_) => (seldom(&mut self.disk_full), event.to_string()),
            ServerEvent::PortInUse(_) => {
                let text = format!("{event}; retrying every second");
                (seldom(&mut self.ports_in_use), text)
            }
            ServerEvent::NoHandshake { error, .. } => {
                (self.handshakes.level(error), event.to_string())
            }
            ServerEvent::Certificates(Ok(())) => (Level::Info, event.to_string()),
            ServerEvent::Certificates(Err(_)) => (Level::Error, event.to_string()),
            ServerEvent::PeerTooSlow(_) | ServerEvent::NotRecorded(_) | _ => {
                (Level::Warn, event.to_string())
            }
        }
    }
}

/// How often reports of the same kind came.
#[derive(Default)]
struct Kinds(BTreeMap<String, u64>);

impl Kinds {
    /// The level of a report, counted for its kind. Above a number of kinds the others share one count, because clients
    /// choose some of them.
    fn level(&mut self, kind: &(impl ToString + ?Sized)) -> Level {
        let mut kind = kind.to_string();
        if self.0.len() >= KINDS_MAX && !self.0.contains_key(&kind) {
            kind.clear();
        }
        seldom(self.0.entry(kind).or_default())
    }
}

/// The text for a variant that was added to a non-exhaustive enum without a message here.
const UNDESCRIBED: &str = "an event occurred that has no log message; please report this as a bug";

const KINDS_MAX: usize = 64;

/// A warning for the first, second, fourth, eighth… time, and a line for debugging otherwise.
fn seldom(times: &mut u64) -> Level {
    *times += 1;
    if times.is_power_of_two() {
        Level::Warn
    } else {
        Level::Debug
    }
}

fn need_sentence(need: &Need, unreachable: &[ServerId]) -> String {
    let absent = servers(unreachable);
    match need {
        Need::AllMembers => format!(
            "a new ensemble needs all of its servers, but cannot reach {absent}; start them and check that their \
             `server.N` lines include this server. If this ensemble has never had data, a majority is enough: stop \
             the running servers, run `vivarium init zoo.cfg` on each, and restart them"
        ),
        Need::Majority { missing } => format!(
            "a quorum needs {missing} more, but cannot reach {absent}; start them and check that their `server.N` \
             lines include this server. Only if their disks are lost, run `vivarium refound` on the remaining \
             servers"
        ),
        Need::Refounding { intact } if intact.is_empty() => {
            "no server still has this ensemble's data; start a new ensemble and restore a backup, or put back a copy \
             of one data directory and run `vivarium refound` there"
                .to_owned()
        }
        Need::Refounding { intact } => {
            let intact = servers(intact);
            format!(
                "a quorum of servers must have the data, but it is left only on {intact}; stop all servers and run \
                 `vivarium refound zoo.cfg` on each, move everything except `myid` out of the data directories where \
                 that fails, and start all servers"
            )
        }
        Need::Election => "enough servers are reachable on their election ports, but no leader is established; check that they can \
             reach each other's quorum ports, and look for slow disks or errors in their logs"
            .to_owned(),
        Need::Leader if unreachable.is_empty() => {
            "this observer is waiting for the voters to elect a leader".to_owned()
        }
        Need::Leader => {
            format!("this observer has found no leader, and cannot reach {absent}")
        }
        Need::Disk { hangs } => {
            let seconds = hangs.as_secs();
            format!(
                "its disk has not completed a write for {seconds} s; check the disk's load and health"
            )
        }
        _ => UNDESCRIBED.to_owned(),
    }
}

/// `server 2`, or `servers 2, 3`.
fn servers(ids: &[ServerId]) -> String {
    let list: Vec<String> = ids.iter().map(ToString::to_string).collect();
    let noun = if ids.len() == 1 { "server" } else { "servers" };
    format!("{noun} {}", list.join(", "))
}

fn unserved_sentence(why: Unserved) -> String {
    match why {
        Unserved::Ahead { seen, applied } => format!(
            "it has seen zxid {seen}, but this server is only at {applied}, so it must try another server. If every \
             server is behind, check for an old or empty data directory, or restart the client if the data was \
             replaced on purpose"
        ),
        Unserved::Length { length, limit } => {
            let bytes = length.to_be_bytes();
            let is_text = |byte: &u8| byte.is_ascii_graphic() || *byte == b' ';
            if bytes.starts_with(&[0x16, 3]) {
                "it sent a TLS handshake to a plaintext port; TLS clients must use secureClientPort"
                    .to_owned()
            } else if bytes.iter().all(is_text) {
                "it sent text, such as an HTTP request, instead of the ZooKeeper protocol"
                    .to_owned()
            } else {
                format!("it sent a request of {length} bytes, but jute.maxbuffer is {limit}")
            }
        }
        _ => UNDESCRIBED.to_owned(),
    }
}

/// A sentence for each line of the log. The last one counts the sessions that are not named.
fn expired_sentences(first: &[SessionId], count: usize) -> Vec<String> {
    let mut left = count;
    let mut sentences = Vec::new();
    for (index, some) in first.chunks(EXPIRED_IN_LINE_MAX).enumerate() {
        let is_last = (index + 1) * EXPIRED_IN_LINE_MAX >= first.len();
        let told = if is_last { left } else { some.len() };
        sentences.push(expired_sentence(some, told));
        left -= told;
    }
    sentences
}

/// As many ids as a line holds with ease.
const EXPIRED_IN_LINE_MAX: usize = 64;

fn expired_sentence(first: &[SessionId], count: usize) -> String {
    let list: Vec<String> = first.iter().map(ToString::to_string).collect();
    let (noun, clients) = match count {
        1 => ("session", "its client"),
        _ => ("sessions", "their clients"),
    };
    let more = match count - first.len() {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    format!(
        "{noun} {}{more} expired: no heartbeat from {clients} within the session timeout",
        list.join(", ")
    )
}

fn unproven_sentence(what: Unproven) -> &'static str {
    match what {
        Unproven::Packet => "authentication failed",
        Unproven::Sasl => "SASL authentication failed",
        Unproven::Ensemble => "it expects a different ensemble (ensembleAuthName)",
        Unproven::Demanded => "authentication is required before any request",
    }
}

fn role_sentence(role: Role) -> String {
    match role {
        Role::Looking => "is looking for a leader; not serving clients".to_owned(),
        Role::LeadingPrepare { epoch: None } => {
            "was elected leader; waiting for followers".to_owned()
        }
        Role::LeadingPrepare { epoch: Some(epoch) } => {
            format!("was elected leader; synchronising followers for epoch {epoch}")
        }
        Role::Leading { epoch } => format!("leads epoch {epoch} and serves clients"),
        Role::FollowingPrepare { leader } => {
            format!("is synchronising with the leader, server {leader}")
        }
        Role::Following { leader, epoch } if is_old_server(leader) => {
            format!("observes the old ensemble in its epoch {epoch} and serves clients")
        }
        Role::Following { leader, epoch } => {
            format!("follows server {leader} in epoch {epoch} and serves clients")
        }
    }
}

fn quota_sentence(passed: &QuotaPassed) -> String {
    let QuotaPassed {
        path,
        measure,
        limit,
        used,
    } = passed;
    let what = match measure {
        Measure::Count => "znodes",
        Measure::Bytes => "bytes of data",
    };
    let (kind, limit) = match limit {
        Limit::Soft(limit) => ("soft", limit),
        Limit::Hard(limit) => ("hard", limit),
    };
    format!("{path} has {used} {what}, which exceeds its {kind} quota of {limit}")
}

fn note_sentence(note: &Note) -> (Level, String) {
    match note {
        Note::Elected { leader } => (Level::Info, format!("server {leader} was elected leader")),
        Note::Synchronising { learner, plan } => (
            Level::Info,
            format!("is synchronising server {learner} by {plan}"),
        ),
        Note::IllegalMessage { from, what } => (
            Level::Warn,
            format!(
                "closed the connection from server {from}: it sent {what}, which is not allowed in this phase; check \
                 that both run compatible versions"
            ),
        ),
        Note::Contradiction { with } => (
            Level::Error,
            format!(
                "this server's history conflicts with that of server {with}, so one of them lost acknowledged data; \
                 copy both data directories before you change anything"
            ),
        ),
        Note::QuorumLost => (
            Level::Warn,
            "is stepping down as leader: it lost its quorum".to_owned(),
        ),
        Note::Standing(standing) => standing_sentence(*standing),
        Note::LockedOut { learner } => (
            Level::Info,
            format!("is starting a new epoch: server {learner} has already accepted a later one"),
        ),
        Note::CounterExhausted => (
            Level::Info,
            "is starting a new epoch: the zxid counter is exhausted".to_owned(),
        ),
        Note::DiskStalled => (
            Level::Warn,
            "is stepping down as leader: its disk is stalled".to_owned(),
        ),
        _ => (Level::Info, UNDESCRIBED.to_owned()),
    }
}

fn standing_sentence(standing: Standing) -> (Level, String) {
    match standing {
        Standing::Fresh => (Level::Info, "has an empty data directory and has not joined an ensemble yet".to_owned()),
        Standing::Member => (Level::Info, "has up-to-date election state; if it is a voter, its vote now counts".to_owned()),
        Standing::Damaged => (
            Level::Warn,
            "lost part of its transaction log, and cannot vote until it has synchronised with a leader; check its \
             disk"
                .to_owned(),
        ),
        Standing::Amnesiac => (
            Level::Warn,
            "has an empty disk, but the ensemble has data; it cannot vote until every other voter is connected to \
             the leader"
                .to_owned(),
        ),
    }
}

/// The end of a log that was being written and a file without a use are nothing to act upon.
fn finding_level(finding: &Finding) -> Level {
    match finding {
        Finding::TornTail { .. } | Finding::StrayRemoved { .. } => Level::Info,
        Finding::Damage { .. }
        | Finding::DamageBelowBase { .. }
        | Finding::Missing { .. }
        | Finding::SnapshotInvalid { .. }
        | Finding::CopyRepaired { .. }
        | Finding::PromiseLost
        | Finding::ManifestLost => Level::Warn,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;
    use zk_types::Zxid;

    #[test]
    fn a_first_frame_of_another_protocol_is_named() {
        let sentence = |bytes: [u8; 4]| {
            let length = i32::from_be_bytes(bytes);
            unserved_sentence(Unserved::Length { length, limit: 9 })
        };
        assert!(sentence(*b"GET ").contains("HTTP"));
        assert!(sentence([0x16, 3, 1, 2]).contains("TLS"));
        assert!(sentence([0, 0x20, 0, 0]).contains("jute.maxbuffer"));
    }

    #[test]
    fn a_client_that_outlived_the_data_has_to_be_restarted() {
        let (seen, applied) = (Zxid(0x134), Zxid(0x3b));
        let sentence = unserved_sentence(Unserved::Ahead { seen, applied });
        assert!(sentence.contains("restart the client"), "{sentence}");
    }

    #[test]
    fn only_a_serving_role_logs_the_phrase_that_scripts_wait_for() {
        let (leader, epoch) = (ServerId(2), zk_types::Epoch(1));
        for role in [
            Role::Looking,
            Role::LeadingPrepare { epoch: None },
            Role::LeadingPrepare { epoch: Some(epoch) },
            Role::Leading { epoch },
            Role::FollowingPrepare { leader },
            Role::Following { leader, epoch },
        ] {
            let sentence = role_sentence(role);
            assert_eq!(
                sentence.contains("serves clients"),
                serves(role),
                "{sentence}"
            );
        }
    }

    #[test]
    fn a_failing_election_names_both_quorum_ports_and_slow_disks() {
        let sentence = need_sentence(&Need::Election, &[]);
        assert!(sentence.contains("quorum ports"), "{sentence}");
        assert!(sentence.contains("slow disks"), "{sentence}");
    }

    #[test]
    fn a_disk_that_hangs_is_named_as_what_a_server_waits_for() {
        let hangs = Duration::from_millis(7_900);
        let sentence = need_sentence(&Need::Disk { hangs }, &[]);
        assert!(sentence.contains("a write for 7 s"), "{sentence}");
    }

    #[test]
    fn the_log_names_sessions_as_their_clients_do() {
        let one = expired_sentence(&[SessionId(0x1_0000_0b20_eb00)], 1);
        assert!(one.starts_with("session 0x100000b20eb00 expired"), "{one}");
        let many = expired_sentence(&[SessionId(1), SessionId(2)], 900);
        assert!(
            many.starts_with("sessions 0x1, 0x2 and 898 more expired"),
            "{many}"
        );
    }

    #[test]
    fn each_of_many_sessions_that_expire_together_is_named() {
        let sessions: Vec<SessionId> = (1..=150).map(SessionId).collect();
        let lines = expired_sentences(&sessions, 150);
        assert_eq!(lines.len(), 3);
        assert!(
            lines[0].contains(", 0x40 expired: "),
            "the 64th: {}",
            lines[0]
        );
        assert!(lines[2].contains(", 0x96 expired: "), "{}", lines[2]);
        let more = expired_sentences(&sessions[..128], 150);
        assert!(
            more[1].contains(", 0x80 and 22 more expired: "),
            "{}",
            more[1]
        );
    }

    #[test]
    fn each_kind_is_reported_the_first_time_and_kinds_are_bounded() {
        let mut kinds = Kinds::default();
        assert_eq!(kinds.level("probe"), Level::Warn);
        for _ in 0..100 {
            kinds.level("probe");
        }
        assert_eq!(kinds.level("wrong certificate"), Level::Warn);
        for kind in 0..1_000 {
            kinds.level(&kind);
        }
        assert!(kinds.0.len() <= KINDS_MAX + 1);
    }
}
