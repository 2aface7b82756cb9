//! The levels and sentences of the replication protocol's events. [`Note`] is non-exhaustive, so
//! Clippy, and not the compiler, reports a variant that is missing here.

use super::Level;
use core::fmt;
use zab_core::CloseReason;
use zab_core::Role;
use zab_core::io::Note;
use zk_types::Standing;

pub(super) fn level(note: &Note) -> Level {
    match note {
        Note::Elected { .. }
        | Note::Synchronising { .. }
        | Note::Standing(Standing::Fresh | Standing::Member)
        | Note::LockedOut { .. }
        | Note::EpochsSkipped { .. }
        | Note::CounterExhausted => Level::Info,
        Note::Contradiction { .. } => Level::Error,
        Note::IllegalMessage { .. }
        | Note::LearnerLost { .. }
        | Note::QuorumLost
        | Note::Standing(Standing::Damaged | Standing::Amnesiac)
        | Note::DiskStalled
        | Note::LeaderSilent { .. }
        | Note::LeaderAbandoned { .. }
        | Note::StartedOver
        | Note::DiskReplaced
        | Note::WritesLost { .. }
        | Note::Conflict { .. }
        | _ => Level::Warn,
    }
}

pub(super) fn describe(f: &mut fmt::Formatter<'_>, note: &Note) -> fmt::Result {
    match note {
        Note::Elected { leader } => write!(f, "server {leader} was elected leader"),
        Note::Synchronising { learner, plan } => {
            write!(f, "is synchronising server {learner} by {plan}")
        }
        Note::IllegalMessage { from, what, why } => write!(
            f,
            "closed the connection from server {from}: it sent {what}, although {why}; \
             check that both run compatible versions"
        ),
        Note::Contradiction { with } => write!(
            f,
            "this server's history conflicts with that of server {with}, so one of them lacks \
             acknowledged data; copy both data directories before you change anything"
        ),
        Note::LearnerLost { learner, why, .. } => {
            let why = match why {
                Some(CloseReason::Silence) => "it was silent for too long",
                Some(_) => "it was too slow to keep up",
                None => "its connection closed",
            };
            write!(
                f,
                "has lost server {learner}: {why}; check that server and the network"
            )
        }
        Note::QuorumLost => f.write_str("is stepping down as leader: it lost its quorum"),
        Note::Standing(standing) => f.write_str(voter_state(*standing)),
        Note::LockedOut { learner } => write!(
            f,
            "will start a new epoch: server {learner} has already accepted a later one"
        ),
        Note::EpochsSkipped { last } => write!(
            f,
            "is starting a new epoch above {}, so that zxids continue above those of the backup",
            last.0
        ),
        Note::CounterExhausted => {
            f.write_str("is starting a new epoch: the zxid counter is exhausted")
        }
        Note::DiskStalled => f.write_str(
            "has stopped serving: its disk is far behind the other servers; it rejoins when the \
             disk has caught up",
        ),
        Note::LeaderSilent { leader } => write!(
            f,
            "has heard nothing from leader {leader} for vivarium.failoverTimeout, and is asking \
             the other voters about it"
        ),
        Note::LeaderAbandoned { leader } => write!(
            f,
            "is leaving leader {leader}, which is silent; if that server only paused, consider \
             raising vivarium.failoverTimeout"
        ),
        Note::DiskReplaced => f.write_str(
            "this server has rejoined the ensemble with another volume since it last used this one, so this one lacks \
             writes that it has acknowledged; it votes again once a leader has brought it up to date",
        ),
        Note::StartedOver => f.write_str(
            "is starting a new, empty ensemble: it has met a server of an earlier one, but now the \
             data directories of all voters are empty; if that is a mistake, stop all servers and \
             mount their volumes",
        ),
        Note::WritesLost {
            leader,
            after,
            committed,
            ..
        } => write!(
            f,
            "has committed up to zxid {committed}, but leader {leader} went on from {after}, as \
             after a restore from an earlier copy; it sets its files aside and synchronises, so \
             the writes in between are only in those files"
        ),
        Note::Conflict { with, .. } => write!(
            f,
            "has refused server {with}, whose history differs from its own"
        ),
        _ => f.write_str("an event occurred that has no log message; please report this as a bug"),
    }
}

fn voter_state(standing: Standing) -> &'static str {
    match standing {
        Standing::Fresh => "has an empty data directory and has not joined an ensemble yet",
        Standing::Member => "has up-to-date election state; if it is a voter, its vote now counts",
        Standing::Damaged => {
            "lost part of its transaction log, and cannot vote until it has synchronised with a \
             leader; check its disk"
        }
        Standing::Amnesiac => {
            "has an empty disk, but the ensemble has data; it cannot vote until it has \
             synchronised with a leader"
        }
    }
}

pub(super) fn describe_role(f: &mut fmt::Formatter<'_>, role: Role) -> fmt::Result {
    match role {
        Role::Looking => f.write_str("is looking for a leader; not serving clients"),
        Role::LeadingPrepare { epoch: None } => {
            f.write_str("was elected leader; waiting for followers")
        }
        Role::LeadingPrepare { epoch: Some(epoch) } => write!(
            f,
            "was elected leader; synchronising followers for epoch {epoch}"
        ),
        Role::Leading { epoch } => write!(f, "leads epoch {epoch} and serves clients"),
        Role::FollowingPrepare { leader } => {
            write!(f, "is synchronising with the leader, server {leader}")
        }
        Role::Following { leader, epoch } if crate::is_old_server(leader) => write!(
            f,
            "observes the old ensemble in its epoch {epoch} and serves clients"
        ),
        Role::Following { leader, epoch } => write!(
            f,
            "follows server {leader} in epoch {epoch} and serves clients"
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::notice::Notice;
    use alloc::string::ToString;
    use zk_types::{Epoch, ServerId};

    #[test]
    fn only_a_serving_role_logs_the_phrase_that_scripts_wait_for() {
        let (leader, epoch) = (ServerId(2), Epoch(1));
        for (role, serves) in [
            (Role::Looking, false),
            (Role::LeadingPrepare { epoch: None }, false),
            (Role::LeadingPrepare { epoch: Some(epoch) }, false),
            (Role::Leading { epoch }, true),
            (Role::FollowingPrepare { leader }, false),
            (Role::Following { leader, epoch }, true),
        ] {
            let message = Notice::Role(role).to_string();
            assert_eq!(message.contains("serves clients"), serves, "{message}");
            assert!(!Notice::Role(role).is_warning());
        }
    }

    #[test]
    fn a_voter_state_is_a_warning_only_after_a_loss() {
        let is_warning = |standing| Notice::Note(Note::Standing(standing)).is_warning();
        assert!(!is_warning(Standing::Fresh) && !is_warning(Standing::Member));
        assert!(is_warning(Standing::Damaged) && is_warning(Standing::Amnesiac));
    }
}
