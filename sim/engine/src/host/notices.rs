//! Formats a server's notices (log events) for the report of a failed run. Each text follows the
//! server's name. A notice without a short form here shows its own sentence. Reports recognise
//! the reasons for refusals by their first words, which [`sim_trace::reasons`] lists.
#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "the enums are non-exhaustive"
)]

use replica::{MemoryPressure, Migration, Need, Notice, Unproven, Unserved};
use sim_script::names::zxid_name;
use zab_core::Role;
use zab_core::io::Note;
use zk_types::{ServerId, Standing};

pub fn notice_text(notice: &Notice) -> String {
    match notice {
        Notice::Role(role) => format!("is {}", role_text(*role)),
        Notice::Note(note) => note_text(note),
        Notice::Waiting {
            waited,
            unreachable,
            need,
        } => format!(
            "has waited {} ms for {} (unreachable: {})",
            waited.as_millis(),
            need_text(need),
            names(unreachable)
        ),
        Notice::MembersDiffer { server } => format!("has another member list than s{server}"),
        Notice::Members(members) => {
            format!("has the members {}", members.to_string().replace('\n', " "))
        }
        Notice::Removed => "was removed from the ensemble".into(),
        Notice::Admitted => "was admitted to the ensemble".into(),
        Notice::AddressesEdited { servers } => {
            format!("uses edited addresses for {}", names(servers))
        }
        Notice::ConfigFileOverridden { servers } => {
            format!("ignores outdated config lines for {}", names(servers))
        }
        Notice::PortsNeedRestart { .. } => "needs a restart to change its ports".into(),
        Notice::PeerRejected { why, .. } => format!("rejected a peer: {why}"),
        Notice::Migration(event) => migration_text(event),
        Notice::FileNotUpdated { why, .. } => format!("cannot update a file: {why}"),
        Notice::SnapshotTaken { zxid } => format!("took a snapshot at {}", zxid_name(zxid.0)),
        Notice::Diverged { zxid } => format!("has diverged at {}", zxid_name(zxid.0)),
        Notice::LearnerDiverged { server, zxid } => {
            format!("finds that s{server} diverged at {}", zxid_name(zxid.0))
        }
        Notice::DigestMismatch { zxid, .. } => {
            format!("finds no majority digest at {}", zxid_name(zxid.0))
        }
        Notice::ReplacedFilesKept { prefix } => format!("kept its replaced files as {prefix}"),
        Notice::NotWhole(defect) => format!("is not whole: {defect}"),
        Notice::FilesSetAside { prefix } => format!("set its files aside as {prefix}"),
        Notice::FileCorrupt(file) => format!("found the corrupt file {file}"),
        Notice::SlowSync { took } => format!("took {} ms for an fsync", took.as_millis()),
        _ => client_notice_text(notice),
    }
}

fn client_notice_text(notice: &Notice) -> String {
    match notice {
        Notice::ConnectionRefused { ip, open } => {
            format!("refused {ip}: {open} connections are open")
        }
        Notice::ClientClosed { ip, why } => match why {
            Unserved::Ahead { seen, applied } => format!(
                "disconnected {ip}, which has seen a later zxid: {}, ahead of {}",
                zxid_name(seen.0),
                zxid_name(applied.0)
            ),
            Unserved::Length { length, limit } => {
                format!("disconnected {ip} for a frame of {length} bytes: the limit is {limit}")
            }
            _ => notice.to_string(),
        },
        Notice::ClientAuthFailed { ip, what } => match what {
            Unproven::Packet => format!("rejected the credentials of {ip}"),
            Unproven::Sasl => format!("rejected the SASL exchange of {ip}"),
            Unproven::Ensemble => format!("rejected {ip}, which named another ensemble"),
            Unproven::Demanded => format!("rejected an unauthenticated request from {ip}"),
        },
        Notice::RestartNeeded => "finds that its files have changed".to_owned(),
        Notice::SaslUnavailable { ip, .. } => format!("has no SASL users for {ip}"),
        Notice::LongAnswer { ip, path, bytes } => {
            format!("sent {ip} an oversized reply of {bytes} bytes for {path}")
        }
        Notice::WatchGap { session, since } => format!(
            "cannot replay events after {} for session {session}",
            zxid_name(since.0)
        ),
        Notice::SessionEvicted { session } => format!("evicted session {session}"),
        Notice::ConnectionsKept {
            connections,
            resubmitted,
            waited,
        } => format!(
            "held {connections} connections for {} ms, and resubmitted {resubmitted} requests",
            waited.as_millis()
        ),
        Notice::ConnectionsClosed { connections, why } => {
            format!("closed {connections} held connections: {why}")
        }
        Notice::AuditLost { entries } => format!("lost {entries} audit entries"),
        Notice::QuotaPassed(quota) => format!("finds the quota of {} exceeded", quota.path),
        Notice::Memory(pressure) => memory_text(pressure),
        _ => notice.to_string(),
    }
}

fn role_text(role: Role) -> String {
    match role {
        Role::Looking => "looking for a leader".into(),
        Role::LeadingPrepare { epoch: None } => "preparing to lead".into(),
        Role::LeadingPrepare { epoch: Some(epoch) } => {
            format!("preparing to lead epoch {}", epoch.0)
        }
        Role::Leading { epoch } => format!("leading epoch {}", epoch.0),
        Role::FollowingPrepare { leader } => format!("joining s{leader}"),
        Role::Following { leader, epoch } => format!("following s{leader} in epoch {}", epoch.0),
    }
}

fn note_text(note: &Note) -> String {
    match note {
        Note::Elected { leader } => format!("elected s{leader}"),
        Note::Synchronising { learner, plan } => format!("synchronises s{learner} by {plan}"),
        Note::IllegalMessage { from, what, .. } => {
            format!("received an illegal message from s{from}: {what}")
        }
        Note::Contradiction { with } => format!("has a history that contradicts s{with}'s"),
        Note::WritesLost { leader, .. } => format!("gives up writes that s{leader} has lost"),
        Note::QuorumLost => "lost its quorum".into(),
        Note::Standing(Standing::Fresh) => "has never joined an ensemble".into(),
        Note::Standing(Standing::Member) => "is a full member".into(),
        Note::Standing(Standing::Damaged) => "lost records, and may not vote".into(),
        Note::Standing(Standing::Amnesiac) => "lost its promise, and may not vote".into(),
        Note::LockedOut { learner } => format!("ends its epoch: s{learner} promised a later one"),
        Note::EpochsSkipped { last } => format!("ends its epoch to continue above {}", last.0),
        Note::CounterExhausted => "ends its epoch: the zxids have run out".into(),
        Note::DiskStalled => "withdraws because its disk stalled".into(),
        Note::LeaderSilent { leader } => format!("suspects its silent leader s{leader}"),
        Note::LeaderAbandoned { leader } => format!("leaves its silent leader s{leader}"),
        Note::DiskReplaced => {
            "learns that its disk has been replaced, and gives up its vote".into()
        }
        Note::StartedOver => "begins a new history, because all voters are empty".into(),
        _ => Notice::Note(note.clone()).to_string(),
    }
}

fn need_text(need: &Need) -> &'static str {
    match need {
        Need::AllMembers => "all members",
        Need::Majority { .. } => "a majority",
        Need::Refounding { .. } => "an operator to run refound",
        Need::Election => "an election",
        Need::Leader => "a leader",
        Need::Disk { .. } => "its disk",
        Need::CatchUp { .. } => "the elected leader",
        Need::NotWhole { .. } => "its files, or a leader",
        Need::Vote => "its vote",
        Need::Membership => "its admission",
        _ => "other servers",
    }
}

fn memory_text(pressure: &MemoryPressure) -> String {
    match pressure {
        MemoryPressure::High { used, limit, .. } => format!("uses {used} of {limit} bytes"),
        MemoryPressure::Normal => "has enough memory again".into(),
        MemoryPressure::WritesRefused { server } => {
            format!("rejects writes at the memory limit of s{server}")
        }
        MemoryPressure::Disconnected { bytes, ip, .. } => {
            format!("disconnects a client that holds {bytes} bytes, at {ip}, to free memory")
        }
        _ => Notice::Memory(*pressure).to_string(),
    }
}

fn migration_text(event: &Migration) -> String {
    match event {
        Migration::Following { server } => format!("follows the old leader {server}"),
        Migration::Left { why } => format!("left the old leader: {why}"),
        Migration::Unfit { why } => format!("cannot apply an old transaction: {why}"),
        Migration::Differs { zxid } => {
            format!("differs from the old leader at {}", zxid_name(zxid.0))
        }
        Migration::Late => "missed the cutover".into(),
        Migration::CalledOff => "aborts the cutover".into(),
        Migration::Begun { zxid } => format!("cuts over at {}", zxid_name(zxid.0)),
        Migration::Over => "has completed the migration".into(),
        Migration::Joining => "will get its data from the new ensemble".into(),
        Migration::LeftBehind { path, .. } => format!("did not migrate a late write to {path}"),
        Migration::Forgettable => "has its own data, and does not migrate".into(),
        Migration::FirstElection { .. } => "has data, and waits for all members".into(),
        _ => Notice::Migration(event.clone()).to_string(),
    }
}

fn names(servers: &[ServerId]) -> String {
    if servers.is_empty() {
        return "none".into();
    }
    let names: Vec<String> = servers.iter().map(|id| format!("s{id}")).collect();
    names.join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use replica::{HoldFailure, RefusalReason};
    use sim_trace::reasons::{Topic, topic};

    #[test]
    fn reports_recognise_the_reasons_for_refusals_and_closes() {
        let ip = [10, 0, 0, 4].into();
        for notice in [
            Notice::ConnectionRefused { ip, open: 1 },
            Notice::ClientClosed {
                ip,
                why: Unserved::Length {
                    length: 2,
                    limit: 1,
                },
            },
            Notice::ClientAuthFailed {
                ip,
                what: Unproven::Sasl,
            },
            Notice::ConnectionsClosed {
                connections: 1,
                why: HoldFailure::Timeout,
            },
            Notice::Refused {
                ip: Some(ip),
                session: None,
                path: None,
                why: RefusalReason::Stale,
            },
        ] {
            assert_eq!(
                topic(&notice_text(&notice)),
                Some(Topic::Client),
                "{notice}"
            );
        }
        let full = MemoryPressure::WritesRefused {
            server: ServerId(1),
        };
        assert_eq!(topic(&memory_text(&full)), Some(Topic::Quota));
    }
}
