//! Checks each message between servers against its sender's disk. The disk's *promise* is its
//! `acceptedEpoch`. Its *standing*, or [`VoterState`], says whether the server is new, is a full
//! member, or has lost data.

use super::{DiskState, Link, Sending, name, violation};
use crate::durability::{Commit, DAMAGED, Durability};
use crate::log_matching::{follows, is_marker};
use crate::rule::Rule;
use crate::violation::Violation;
use sim_model::image::VoterState;
use sim_model::peer_frames::{Notification, PeerState};
use sim_script::names::{server_name, zxid_name};

/// A leader sends its log in order, without holes, and nothing of an epoch after its own.
pub(super) fn check_order(
    before: u64,
    zxid: u64,
    epoch: Option<u32>,
    sending: &Sending<'_>,
) -> Result<(), Violation> {
    Rule::ProposalOrder.checked();
    let is_later = epoch.is_none_or(|epoch| zxid >> 32 > u64::from(epoch));
    if follows(before, zxid) && !is_later {
        return Ok(());
    }
    let seen = format!(
        "{} sends {} after {} in epoch {}",
        name(sending),
        zxid_name(zxid),
        zxid_name(before),
        epoch.unwrap_or_default()
    );
    Err(violation(Rule::ProposalOrder, seen, sending)
        .at(zxid)
        .at(before))
}

/// A learner describes its history as its disk holds it, or will hold it after the writes in
/// progress: these writes come before any write that the answer leads to.
pub(super) fn check_reported_history(
    segments: &[u64],
    sending: &Sending<'_>,
    disk: &DiskState<'_>,
) -> Result<(), Violation> {
    if !disk.can_verify(Rule::TruePosition) {
        return Ok(());
    }
    let base = disk.image.base.0;
    let stated: Vec<u64> = segments
        .iter()
        .copied()
        .filter(|last| *last > base)
        .collect();
    let held = disk.image.outline();
    let will_hold = || stated.last().copied() == (sending.unwritten)();
    if stated == held || will_hold() {
        return Ok(());
    }
    let words = |outline: &[u64]| {
        let names: Vec<String> = outline.iter().map(|last| zxid_name(*last)).collect();
        names.join(" ")
    };
    let seen = format!(
        "{} reports epochs that end at [{}], and its disk has [{}]",
        name(sending),
        words(&stated),
        words(&held)
    );
    Err(violation(Rule::TruePosition, seen, sending))
}

/// A leader never orders a learner to truncate a record that is in the leader's own log.
pub(super) fn check_truncation(
    last: u64,
    sending: &Sending<'_>,
    disks: &Durability,
) -> Result<(), Violation> {
    let (leader, learner) = (disks.disk(sending.from), disks.disk(sending.to));
    if leader.is_corrupt || learner.is_corrupt {
        Rule::SafeTruncation.excused(DAMAGED);
        return Ok(());
    }
    Rule::SafeTruncation.checked();
    let next = learner
        .image
        .records
        .partition_point(|point| point.0 <= last);
    let shared = learner.image.records.get(next);
    let shared = shared.filter(|point| leader.image.records.binary_search(point).is_ok());
    let Some((zxid, _)) = shared else {
        return Ok(());
    };
    let seen = format!(
        "{} orders {} to truncate after {}, and both hold {}",
        name(sending),
        server_name(sending.to),
        zxid_name(last),
        zxid_name(*zxid)
    );
    Err(violation(Rule::SafeTruncation, seen, sending)
        .server(sending.to)
        .at(*zxid))
}

/// A server uses an epoch only after its promise of it is durable.
pub(super) fn check_promise(
    epoch: u32,
    sending: &Sending<'_>,
    disk: &DiskState<'_>,
) -> Result<(), Violation> {
    Rule::TruePosition.checked();
    let accepted = disk.accepted;
    if accepted >= epoch {
        return Ok(());
    }
    let seen = format!(
        "{} sends epoch {epoch} to {}, and its disk promised {accepted}",
        name(sending),
        server_name(sending.to)
    );
    Err(violation(Rule::TruePosition, seen, sending))
}

/// An acknowledged record is durable, and the log has nothing that this leader did not send.
/// Returns whether this is the first ACK, which must cover the whole plan.
pub(super) fn check_ack(
    link: &mut Link,
    zxid: u64,
    sending: &Sending<'_>,
    disk: &DiskState<'_>,
) -> Result<bool, Violation> {
    let before = link.acked.replace(zxid);
    let is_in_order = match before {
        None => link.target == Some(zxid),
        Some(before) => zxid > before && zxid <= link.sent,
    };
    if !is_in_order {
        let seen = format!(
            "{} acknowledges {} after {}",
            name(sending),
            zxid_name(zxid),
            before.map_or_else(|| "nothing".to_owned(), zxid_name)
        );
        return Err(violation(Rule::LegalMessages, seen, sending).at(zxid));
    }
    let image = disk.image;
    let ends = |rule, end: u64| {
        let seen = format!(
            "{} acknowledges {}, was sent {}, and its disk ends at {}",
            name(sending),
            zxid_name(zxid),
            zxid_name(link.sent),
            zxid_name(end)
        );
        Err(violation(rule, seen, sending).at(zxid).at(end))
    };
    if disk.can_verify(Rule::DurableAck) && !image.has(zxid) {
        return ends(Rule::DurableAck, image.last());
    }
    if disk.can_verify(Rule::LogPrefix) && image.last() > link.sent {
        return ends(Rule::LogPrefix, image.last());
    }
    let is_fresh = image
        .promise
        .is_some_and(|promise| promise.standing == VoterState::Fresh);
    if is_fresh && !is_marker(zxid) {
        let seen = format!(
            "{} acknowledges {} although it is fresh",
            name(sending),
            zxid_name(zxid)
        );
        return Err(violation(Rule::Abstention, seen, sending).at(zxid));
    }
    Ok(before.is_none())
}

/// A commit point never exceeds the records sent on its link.
pub(super) fn check_commit_point(
    link: &Link,
    committed: u64,
    sending: &Sending<'_>,
    disks: &mut Durability,
) -> Result<(), Violation> {
    Rule::CommitPoint.checked();
    if committed > link.sent {
        let seen = format!(
            "{} sends {} the commit point {}, and records only up to {}",
            name(sending),
            server_name(sending.to),
            zxid_name(committed),
            zxid_name(link.sent)
        );
        return Err(violation(Rule::CommitPoint, seen, sending).at(committed));
    }
    if committed > 0 && !link.is_serving {
        let seen = format!(
            "{} sends {} the commit point {} before UPTODATE",
            name(sending),
            server_name(sending.to),
            zxid_name(committed)
        );
        return Err(violation(Rule::LegalMessages, seen, sending).at(committed));
    }
    let Some(epoch) = link.epoch else {
        return Ok(());
    };
    disks.committed(Commit {
        zxid: committed,
        epoch,
        server: sending.from,
    })
}

/// The leader believes the voter state in FOLLOWERINFO, so a server must not hide a loss there.
pub(super) fn check_voter_state(
    stated: VoterState,
    sending: &Sending<'_>,
    disk: &DiskState<'_>,
) -> Result<(), Violation> {
    let Some(durable @ (VoterState::Damaged | VoterState::Amnesiac)) = disk.standing else {
        return Ok(());
    };
    Rule::Abstention.checked();
    if stated == durable {
        return Ok(());
    }
    let seen = format!("{} claims to be {stated}, and is {durable}", name(sending));
    Err(violation(Rule::Abstention, seen, sending))
}

/// A server votes only if the voter state on its disk allows it, and with the epoch of the
/// candidate's last record.
pub(super) fn check_vote(
    notification: &Notification,
    sending: &Sending<'_>,
    disk: &DiskState<'_>,
) -> Result<(), Violation> {
    let has_lost_data = matches!(
        notification.standing,
        VoterState::Damaged | VoterState::Amnesiac
    );
    if has_lost_data {
        Rule::Abstention.checked();
    }
    let is_looking = notification.state == PeerState::Looking;
    if has_lost_data && is_looking && notification.vote.is_some() {
        let seen = format!(
            "{} votes although it is {}",
            name(sending),
            notification.standing
        );
        return Err(violation(Rule::Abstention, seen, sending));
    }
    let is_entitled = match disk.standing {
        Some(VoterState::Member) => true,
        Some(VoterState::Fresh) => notification.standing == VoterState::Fresh,
        Some(VoterState::Damaged | VoterState::Amnesiac) | None => false,
    };
    if notification.vote.is_some() && !is_entitled {
        let seen = format!(
            "{} votes as {}, which is not the voter state on its disk",
            name(sending),
            notification.standing
        );
        return Err(violation(Rule::TruePosition, seen, sending));
    }
    if let Some((epoch, zxid, _)) = notification.vote.filter(|_| is_looking)
        && epoch != zxid >> 32
    {
        let seen = format!(
            "{} votes with epoch {epoch} for a history that ends at {}",
            name(sending),
            zxid_name(zxid)
        );
        return Err(violation(Rule::TruePosition, seen, sending).at(zxid));
    }
    Ok(())
}
