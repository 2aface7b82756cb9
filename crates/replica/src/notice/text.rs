//! The sentence of each notice.

use super::{Notice, clients, protocol, refusals};
use crate::addresses::{FileUpdate, PortRole};
use crate::advice::{advice, advice_for_defect};
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::fmt;
use zab_links::Need;
use zk_types::{PeerRole, ServerId};

/// A line for a log, to follow the server's name: `server 1: took a snapshot at zxid 0x2a`. It may
/// quote a client's path, so escape control characters.
impl fmt::Display for Notice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Notice::Waiting {
                waited,
                unreachable,
                need,
            } => {
                let (waited, advice) = (waited.as_secs(), advice(need, unreachable));
                if *need == Need::Vote {
                    write!(f, "is not ready: {advice}")
                } else {
                    write!(f, "has not served clients for {waited} s: {advice}")
                }
            }
            Notice::MembersDiffer { server } => write!(
                f,
                "server {server} has different `server.N` lines; use the same lines on all \
                 servers, and restart those that you change"
            ),
            Notice::Members(members) => {
                let list = members.iter().map(|(id, member)| match member.role {
                    PeerRole::Participant => id.to_string(),
                    PeerRole::Observer => format!("{id} (observer)"),
                });
                write!(f, "the members are now {}", join(list, ", "))
            }
            Notice::Removed => f.write_str(
                "is not a member of the ensemble and rejects clients; add it with `vivarium \
                 members add`, or stop it",
            ),
            Notice::AwaitingCopy { servers } => write!(
                f,
                "delays a reconfiguration until these new servers have copied the data: {}",
                join(servers.iter(), ", ")
            ),
            Notice::Admitted => {
                f.write_str("is now a member of the ensemble, and will serve once it has a leader")
            }
            Notice::ConnectionRefused { ip, open } => write!(
                f,
                "rejected a connection from {ip}, which already has {open} open; close some, or \
                 raise maxClientCnxns, maxCnxns, vivarium.memoryLimit or the file descriptor limit (ulimit -n)"
            ),
            Notice::Refused {
                ip,
                session,
                path,
                why,
            } => refusals::describe(f, *ip, *session, path.as_deref(), why),
            Notice::ClientClosed { ip, why } => {
                let why = clients::close_reason(*why);
                write!(f, "closed the connection from client {ip}: {why}")
            }
            Notice::LongAnswer { ip, path, bytes } => write!(
                f,
                "sent {ip} a reply of {bytes} bytes for {path}; a Java client with a smaller \
                 jute.maxbuffer will disconnect and retry, so raise its limit or store less in \
                 this znode"
            ),
            Notice::WatchGap { session, since } => write!(
                f,
                "the persistent watches of session {session} may have missed events: its client \
                 last saw zxid {since}, which is older than the watch history \
                 (vivarium.watchHistorySizeInKb)"
            ),
            Notice::SessionsExpired { first, count } => clients::expired(f, first, *count),
            Notice::SessionEvicted { session } => {
                write!(f, "the super user evicted session {session}")
            }
            Notice::ConnectionsKept {
                connections,
                resubmitted,
                waited,
            } => write!(
                f,
                "kept {} open during {} ms without a leader, and resubmitted {}",
                counted(*connections, "client connection"),
                waited.as_millis(),
                counted(*resubmitted, "write")
            ),
            Notice::ConnectionsClosed { connections, why } => {
                let connections = counted(*connections, "client connection");
                write!(f, "closed {connections} after losing its leader: {why}")
            }
            Notice::TimeoutLengthened {
                requested_ms,
                granted_ms,
                omitted,
            } => {
                write!(
                    f,
                    "granted a session timeout of {granted_ms} ms instead of {requested_ms} ms, \
                     because a round trip to the leader and its quorum takes too long for a shorter \
                     one"
                )?;
                match omitted {
                    0 => Ok(()),
                    _ => write!(f, " (and {omitted} more since the last such message)"),
                }
            }
            Notice::Audit(_) => f.write_str("produced an audit log entry"),
            Notice::AuditLost { entries } => write!(
                f,
                "lost {entries} of its audit log entries, because the shell did not take them in \
                 time; take all notices after each batch"
            ),
            Notice::Migration(event) => event.describe(f),
            Notice::AddressesEdited { servers: edited } => write!(
                f,
                "the config file gives {} a different address than the ensemble's membership does; \
                 using the config file's, which becomes part of the membership when the leader and \
                 one more server have it",
                servers(edited)
            ),
            Notice::ConfigFileOverridden { servers: stale } => write!(
                f,
                "the config file differs from the ensemble's membership for {}; using the \
                 membership; copy its lines from /zookeeper/config to the file, or change it with \
                 `vivarium members`, or with `reconfig -add` for a new address",
                servers(stale)
            ),
            Notice::PortsNeedRestart { ports } => write!(
                f,
                "this server's server.N line has changed; restart the server to apply the change \
                 to its {}",
                join(ports.iter().map(port_name), " and ")
            ),
            Notice::FileNotUpdated { update, why } => {
                let (what, advice) = file_advice(update);
                write!(f, "cannot {what} ({why}); {advice}")
            }
            Notice::MembersNotStored { servers: changed } => write!(
                f,
                "has not stored the membership's change for {}; if this server loses its disk, it \
                 starts from its old member list, and can lead a second ensemble with an empty \
                 tree beside the real leader; update the members that it starts with",
                servers(changed)
            ),
            Notice::NoAddressHistory => f.write_str(
                "has been a member, but starts without an address history, so a copy of this \
                 server could join the original ensemble; keep `vivarium-addresses` with the data \
                 (a custom shell must store `FileUpdate::AddressHistory`); this is normal once, \
                 after an upgrade from a release without that file",
            ),
            Notice::Role(role) => protocol::describe_role(f, *role),
            Notice::Note(note) => protocol::describe(f, note),
            Notice::SnapshotTaken { zxid } => write!(f, "took a snapshot at zxid {zxid}"),
            Notice::Diverged { zxid } => write!(
                f,
                "stopped serving: its tree digest after zxid {zxid} differs from the majority's; \
                 it will set its files aside and resynchronise; check this machine's memory and \
                 disk"
            ),
            Notice::LearnerDiverged { server, zxid } => write!(
                f,
                "the tree digest of server {server} after zxid {zxid} differs from the majority's; \
                 that server will resynchronise"
            ),
            Notice::DigestMismatch { zxid, digests } => {
                let digests = digests
                    .iter()
                    .map(|(server, digest)| format!("server {server} has {digest}"));
                write!(
                    f,
                    "tree digest mismatch after zxid {zxid}, and no majority agrees ({}); nothing \
                     was discarded; start any voter that is down, or see \"Silent corruption\" in \
                     docs/backup.md",
                    join(digests, ", ")
                )
            }
            Notice::FilesSetAside { prefix } => write!(
                f,
                "set its log and snapshots aside as `{prefix}*` in their directories; delete these \
                 files when you no longer need them"
            ),
            Notice::FileCorrupt(file) => write!(
                f,
                "the scrub found {file} corrupt or unreadable; writing a new snapshot from memory; \
                 check the disk"
            ),
            Notice::SlowSync { took } => write!(
                f,
                "an fsync of the transaction log took {} ms and delayed writes; check the disk's \
                 load and health",
                took.as_millis()
            ),
            Notice::QuotaPassed(passed) => clients::quota_passed(f, passed),
            Notice::HighSequence(parent) => write!(f, "{parent}"),
            Notice::Memory(pressure) => pressure.describe(f),
            Notice::ClientAuthFailed { ip, what } => {
                let what = clients::auth_failure(*what);
                write!(f, "closed the connection from client {ip}: {what}")
            }
            Notice::PeerRejected { link, why } => write!(
                f,
                "closed connection {} on the quorum or election port: {why}",
                link.0
            ),
            Notice::ReplacedFilesKept { prefix } => write!(
                f,
                "kept its previous log and snapshots as `{prefix}*`, because it cannot verify that \
                 the leader's snapshot continues them; this is normal during an upgrade; they may \
                 hold writes that no other server has, so check the ensemble's data before you \
                 delete them; see \"Files that were set aside\" in docs/backup.md"
            ),
            Notice::SnapshotRefused(reason) => write!(
                f,
                "cannot load the leader's snapshot: {reason}; check that both run compatible \
                 versions"
            ),
            Notice::NotWhole(defect) => f.write_str(&advice_for_defect(defect)),
            Notice::SaslUnavailable { ip } => write!(
                f,
                "client {ip} tried SASL, but this server has no SASL users; add them with \
                 sasl.usersFile or a JAAS file, or turn SASL off in the client \
                 (-Dzookeeper.sasl.client=false)"
            ),
            Notice::RestartNeeded => f.write_str(&advice(&Need::Restart, &[])),
            Notice::ShellMistake(mistake) => mistake.fmt(f),
            Notice::UnsafeSetting(setting) => setting.fmt(f),
        }
    }
}

/// What has failed, and what to do about it.
fn file_advice(update: &FileUpdate) -> (&'static str, &'static str) {
    match update {
        FileUpdate::Members { .. } => (
            "write the membership to the config file",
            "the log has it, but update the file before you start this server with an empty disk",
        ),
        FileUpdate::RemoveInitialize => (
            "remove the initialize file",
            "remove it, because this disk is no longer new",
        ),
        FileUpdate::AddressHistory(_) => (
            "write the address history",
            "make dataDir writable, or edits of addresses may go unnoticed",
        ),
    }
}

fn port_name(role: &PortRole) -> &'static str {
    match role {
        PortRole::Client => "client port",
        PortRole::SecureClient => "TLS client port",
        PortRole::Election => "election port",
        PortRole::Quorum | PortRole::Observer => "quorum port",
    }
}

/// A number with a regular noun: "1 write", "2 writes".
fn counted(count: usize, noun: &str) -> String {
    let ending = if count == 1 { "" } else { "s" };
    format!("{count} {noun}{ending}")
}

/// `server 2`, or `servers 2, 3`.
fn servers(ids: &[ServerId]) -> String {
    let noun = if ids.len() == 1 { "server" } else { "servers" };
    format!("{noun} {}", join(ids.iter(), ", "))
}

fn join(items: impl Iterator<Item: ToString>, separator: &str) -> String {
    let items: Vec<String> = items.map(|item| item.to_string()).collect();
    items.join(separator)
}
