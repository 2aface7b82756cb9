//! Turns a server's events into log lines. A [`Notice`] comes from the replica (the server's state
//! machine), and a [`Note`] from its Zab layer. Most repeats of a warning are logged at debug
//! level.

mod memory;
mod messages;
mod repeats;
#[cfg(test)]
mod troubleshooting;

use messages::{
    UNDESCRIBED, auth_failure_message, close_reason, counted, expired_message, expired_messages,
    finding_level, note_message, quota_message, role_message, servers,
};
use repeats::{RepeatCounts, throttled_level};
use replica::{FileUpdate, Migration, Notice, PeerPort, PortRole, is_old_server};
use shell_std::{EventSink, ServerEvent, serves};
use std::collections::BTreeMap;
use std::io;
use vivarium_log::{Level, Log};
use zab_core::io::Note;
use zk_types::{PeerRole, ServerId, Standing};

#[expect(deprecated, reason = "released names stay")]
pub use crate::compat::{reports_to_log, to_log};

/// Logs the events of one server, with `name` at the start of each line.
pub fn log_events(log: Log, name: String) -> EventSink {
    let mut formatter = EventFormatter::default();
    Box::new(move |event| {
        if let ServerEvent::Replica(Notice::SessionsExpired { first, count }) = event {
            for text in expired_messages(first, *count) {
                log.info(format_args!("{name}: {text}"));
            }
            return;
        }
        let (level, text) = formatter.message(event);
        log.line(level, format_args!("{name}: {text}"));
    })
}

/// The state that log lines depend on, mostly counters for throttling.
#[derive(Default)]
struct EventFormatter {
    /// Why each server could not be reached the last time.
    unreachable: BTreeMap<(ServerId, PeerPort), io::ErrorKind>,
    accept_failures: u64,
    disk_full: u64,
    slow_syncs: u64,
    ports_in_use: u64,
    unmigrated_writes: u64,
    /// By reason.
    peers_rejected: RepeatCounts,
    /// By path.
    quotas_exceeded: RepeatCounts,
    /// By address and failure.
    auth_failures: RepeatCounts,
    /// By address.
    connections_refused: RepeatCounts,
    /// By address.
    clients_disconnected: RepeatCounts,
    /// By address and reason.
    clients_closed: RepeatCounts,
    /// By path.
    large_replies: RepeatCounts,
    watch_gaps: u64,
    /// By error.
    handshake_failures: RepeatCounts,
    /// The server was removed from the ensemble: it may follow a leader, and serves no client.
    is_removed: bool,
    /// The server discarded its log after a digest mismatch, so the missing log is not reported as
    /// a disk fault.
    has_diverged: bool,
}

impl EventFormatter {
    fn replica_message(&mut self, notice: &Notice) -> (Level, String) {
        match notice {
            Notice::Waiting {
                waited,
                unreachable,
                need,
            } => {
                let (waited, advice) = (waited.as_secs(), replica::advice(need, unreachable));
                let text = if *need == replica::Need::Vote {
                    format!("is not ready: {advice}")
                } else {
                    format!("has not served clients for {waited} s: {advice}")
                };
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
                let why = close_reason(*why);
                // Group by the text before the first digit, which is the same for all clients with
                // this problem.
                let kind = why.split(|letter: char| letter.is_ascii_digit()).next();
                let level = self
                    .clients_closed
                    .level(&format!("{ip} {}", kind.unwrap_or_default()));
                let text = format!("closed the connection from client {ip}: {why}");
                (level, text)
            }
            Notice::LongAnswer { ip, path, bytes } => {
                let text = format!(
                    "sent {ip} a reply of {bytes} bytes for {path}; a Java client with a smaller jute.maxbuffer will \
                     disconnect and retry, so raise its limit or store less in this znode"
                );
                // Not a warning: non-Java clients accept such replies.
                (self.large_replies.level(path).min(Level::Info), text)
            }
            Notice::WatchGap { session, since } => {
                let text = format!(
                    "the persistent watches of session {session} may have missed events: its client last saw zxid \
                     {since}, which is older than the watch history (vivarium.watchHistorySizeInKb)"
                );
                (throttled_level(&mut self.watch_gaps), text)
            }
            Notice::SessionsExpired { first, count } => {
                (Level::Info, expired_message(first, *count))
            }
            Notice::SessionEvicted { session } => (
                Level::Info,
                format!("the super user evicted session {session}"),
            ),
            Notice::ConnectionsKept {
                connections,
                resubmitted,
                waited,
            } => {
                let text = format!(
                    "kept {} open during {} ms without a leader, and resubmitted {}",
                    counted(*connections, "client connection"),
                    waited.as_millis(),
                    counted(*resubmitted, "write")
                );
                (Level::Info, text)
            }
            Notice::ConnectionsClosed { connections, why } => {
                let connections = counted(*connections, "client connection");
                let text = format!("closed {connections} after losing its leader: {why}");
                (Level::Warn, text)
            }
            Notice::TimeoutLengthened {
                requested_ms,
                granted_ms,
                ..
            } => {
                let text = format!(
                    "granted a session timeout of {granted_ms} ms instead of {requested_ms} ms, because a round trip \
                     to the leader and its quorum takes too long for a shorter one; later cases are not logged"
                );
                (Level::Warn, text)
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
                     config file's, which becomes part of the membership when the leader and one more server have it",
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
            Notice::PortsNeedRestart { ports } => {
                let name = |role: &PortRole| match role {
                    PortRole::Client => "client port",
                    PortRole::SecureClient => "TLS client port",
                    PortRole::Election => "election port",
                    PortRole::Quorum | PortRole::Observer | _ => "quorum port",
                };
                let names: Vec<&str> = ports.iter().map(name).collect();
                let text = format!(
                    "this server's server.N line has changed; restart the server to apply the change to its {}",
                    names.join(" and ")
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
                (Level::Info, role_message(*role))
            }
            Notice::Note(Note::Standing(Standing::Damaged)) if self.has_diverged => {
                let text = "cannot vote until it has synchronised with a leader";
                (Level::Info, text.to_owned())
            }
            Notice::Note(note) => note_message(note),
            Notice::Diverged { zxid } => {
                self.has_diverged = true;
                let text = format!(
                    "stopped serving: its tree digest after zxid {zxid} differs from the majority's; it will set its \
                     files aside and resynchronise; check this machine's memory and disk"
                );
                (Level::Error, text)
            }
            Notice::LearnerDiverged { server, zxid } => {
                let text = format!(
                    "the tree digest of server {server} after zxid {zxid} differs from the majority's; that server \
                     will resynchronise"
                );
                (Level::Warn, text)
            }
            Notice::DigestMismatch { zxid, digests } => {
                let digests = digests
                    .iter()
                    .map(|(server, digest)| format!("server {server} has {digest}"));
                let text = format!(
                    "tree digest mismatch after zxid {zxid}, and no majority agrees ({}); nothing was discarded; start \
                     any voter that is down, or see \"Silent corruption\" in docs/backup.md",
                    digests.collect::<Vec<_>>().join(", ")
                );
                (Level::Error, text)
            }
            Notice::NotWhole(defect) => (Level::Warn, replica::advice_for_defect(defect)),
            Notice::RestartNeeded => (Level::Info, replica::advice(&replica::Need::Restart, &[])),
            Notice::DefaultSeed => (
                Level::Warn,
                "has the default seed; give it a random one".into(),
            ),
            Notice::FilesSetAside { prefix } => {
                let text = format!(
                    "set its log and snapshots aside as `{prefix}*` in their directories; delete these files when you no \
                     longer need them"
                );
                (Level::Warn, text)
            }
            Notice::ReplacedFilesKept { prefix } => {
                let text = format!(
                    "kept its previous log and snapshots as `{prefix}*`, because it cannot verify that the leader's snapshot \
                     continues them; this is normal during an upgrade; if the volume belongs to this ensemble, delete \
                     them to free their space; see \"Files that were set aside\" in docs/backup.md"
                );
                (Level::Warn, text)
            }
            Notice::FileCorrupt(file) => {
                let text = format!(
                    "the scrub found {file} corrupt or unreadable; writing a new snapshot from memory; check the disk"
                );
                (Level::Warn, text)
            }
            Notice::SnapshotRefused(reason) => (
                Level::Error,
                format!(
                    "cannot load the leader's snapshot: {reason}; check that both run compatible versions"
                ),
            ),
            Notice::SnapshotTaken { zxid } => {
                (Level::Info, format!("took a snapshot at zxid {zxid}"))
            }
            Notice::SlowSync { took } => (
                throttled_level(&mut self.slow_syncs),
                format!(
                    "an fsync of the transaction log took {} ms and delayed writes; check the disk's load and health",
                    took.as_millis()
                ),
            ),
            Notice::QuotaPassed(passed) => {
                let level = self.quotas_exceeded.level(&passed.path);
                (level, quota_message(passed))
            }
            Notice::Memory(pressure @ replica::MemoryPressure::Disconnected { ip, .. }) => (
                self.clients_disconnected.level(ip),
                memory::message(*pressure).1,
            ),
            Notice::Memory(pressure) => memory::message(*pressure),
            Notice::ClientAuthFailed { ip, what } => {
                let what = auth_failure_message(*what);
                let text = format!("closed the connection from client {ip}: {what}");
                (self.auth_failures.level(&text), text)
            }
            Notice::SaslUnavailable { ip, .. } => {
                let text = format!(
                    "client {ip} tried SASL, but this server has no SASL users; add them with sasl.usersFile or a \
                     JAAS file, or turn SASL off in the client (-Dzookeeper.sasl.client=false)"
                );
                (self.auth_failures.level(&text), text)
            }
            Notice::PeerRejected { link, why } => (
                self.peers_rejected.level(why),
                format!(
                    "closed connection {} on the quorum or election port: {why}",
                    link.0
                ),
            ),
            Notice::Migration(what) => self.migration_message(what),
            _ => (Level::Info, UNDESCRIBED.to_owned()),
        }
    }

    fn migration_message(&mut self, what: &Migration) -> (Level, String) {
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
                throttled_level(&mut self.unmigrated_writes),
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

    fn message(&mut self, event: &ServerEvent) -> (Level, String) {
        match event {
            ServerEvent::Replica(notice) => self.replica_message(notice),
            // Expected: only the old ensemble's leader accepts learners.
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
                    format!(
                        "cannot connect to server {peer} on its {port} port: {error}; retrying"
                    ),
                )
            }
            ServerEvent::Finding(finding) => (finding_level(finding), finding.to_string()),
            ServerEvent::AcceptFailed(_) => (
                throttled_level(&mut self.accept_failures),
                event.to_string(),
            ),
            ServerEvent::DiskFull(_) => (throttled_level(&mut self.disk_full), event.to_string()),
            ServerEvent::PortInUse(_) => {
                let text = format!("{event}; retrying every second");
                (throttled_level(&mut self.ports_in_use), text)
            }
            ServerEvent::NoHandshake { error, .. } => {
                (self.handshake_failures.level(error), event.to_string())
            }
            ServerEvent::Certificates(Ok(())) => (Level::Info, event.to_string()),
            ServerEvent::Certificates(Err(_)) => (Level::Error, event.to_string()),
            ServerEvent::PeerTooSlow(_) | ServerEvent::NotRecorded(_) | _ => {
                (Level::Warn, event.to_string())
            }
        }
    }
}
