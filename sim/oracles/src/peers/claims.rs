//! What each kind of message claims about its sender's disk.

use super::{Holding, Link, Sending, name, violation};
use crate::chains::{follows, is_marker};
use crate::durability::{Commit, DAMAGED, Durability};
use crate::image::DurableStanding;
use crate::peer_frames::{Notification, PeerState};
use crate::rule::Rule;
use crate::violation::Violation;
use sim_script::names::{server_name, zxid_name};

/// A leader sends its log in order, without holes, and nothing of an epoch after its own.
pub(super) fn streamed_in_order(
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

/// A learner describes its history as its disk holds it, or will hold it after the writes under way: these writes come
/// before any write that the answer leads to.
pub(super) fn histories_are_stated_as_they_are(
    segments: &[u64],
    sending: &Sending<'_>,
    holding: &Holding<'_>,
) -> Result<(), Violation> {
    if !holding.can_verify(Rule::TruePosition) {
        return Ok(());
    }
    let base = holding.image.base.0;
    let stated: Vec<u64> = segments
        .iter()
        .copied()
        .filter(|last| *last > base)
        .collect();
    let held = holding.image.outline();
    let will_hold = || stated.last().copied() == (sending.unwritten)();
    if stated == held || will_hold() {
        return Ok(());
    }
    let words = |outline: &[u64]| {
        let names: Vec<String> = outline.iter().map(|last| zxid_name(*last)).collect();
        names.join(" ")
    };
    let seen = format!(
        "{} says that its history ends epochs with [{}], and its disk has [{}]",
        name(sending),
        words(&stated),
        words(&held)
    );
    Err(violation(Rule::TruePosition, seen, sending))
}

/// A leader never orders a learner to cut a record that is in the leader's own log.
pub(super) fn shared_records_stay(
    last: u64,
    sending: &Sending<'_>,
    disks: &Durability,
) -> Result<(), Violation> {
    let (leader, learner) = (disks.holding(sending.from), disks.holding(sending.to));
    if leader.is_corrupt || learner.is_corrupt {
        Rule::SafeTruncation.excused(DAMAGED);
        return Ok(());
    }
    Rule::SafeTruncation.checked();
    let next = learner.image.records.partition_point(|mark| mark.0 <= last);
    let shared = learner.image.records.get(next);
    let shared = shared.filter(|mark| leader.image.records.binary_search(mark).is_ok());
    let Some((zxid, _)) = shared else {
        return Ok(());
    };
    let seen = format!(
        "{} has {} cut everything after {}, and both hold {}",
        name(sending),
        server_name(sending.to),
        zxid_name(last),
        zxid_name(*zxid)
    );
    Err(violation(Rule::SafeTruncation, seen, sending)
        .server(sending.to)
        .at(*zxid))
}

/// A server that speaks for an epoch has promised the epoch durably.
pub(super) fn promised(
    epoch: u32,
    sending: &Sending<'_>,
    holding: &Holding<'_>,
) -> Result<(), Violation> {
    Rule::TruePosition.checked();
    let accepted = holding.image.promise.map_or(0, |promise| promise.accepted);
    if accepted >= epoch {
        return Ok(());
    }
    let seen = format!(
        "{} speaks for epoch {epoch} to {}, and its disk promised {accepted}",
        name(sending),
        server_name(sending.to)
    );
    Err(violation(Rule::TruePosition, seen, sending))
}

/// What is acknowledged is durable, and the log holds nothing but what this leader sent; the first
/// acknowledgement of a link is of its whole plan. Says whether this is it.
pub(super) fn acknowledged(
    link: &mut Link,
    zxid: u64,
    sending: &Sending<'_>,
    holding: &Holding<'_>,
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
    let image = holding.image;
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
    if holding.can_verify(Rule::DurableAck) && !image.has(zxid) {
        return ends(Rule::DurableAck, image.last());
    }
    if holding.can_verify(Rule::LogPrefix) && image.last() > link.sent {
        return ends(Rule::LogPrefix, image.last());
    }
    let is_fresh = image
        .promise
        .is_some_and(|promise| promise.standing == DurableStanding::Fresh);
    if is_fresh && !is_marker(zxid) {
        let seen = format!(
            "{} acknowledges {}, being fresh",
            name(sending),
            zxid_name(zxid)
        );
        return Err(violation(Rule::Abstention, seen, sending).at(zxid));
    }
    Ok(before.is_none())
}

/// A learner is told to commit only what it was sent.
pub(super) fn told(
    link: &Link,
    committed: u64,
    sending: &Sending<'_>,
    disks: &mut Durability,
) -> Result<(), Violation> {
    Rule::CommitPoint.checked();
    if committed > link.sent {
        let seen = format!(
            "{} tells {} to commit {}, having sent it {}",
            name(sending),
            server_name(sending.to),
            zxid_name(committed),
            zxid_name(link.sent)
        );
        return Err(violation(Rule::CommitPoint, seen, sending).at(committed));
    }
    if committed > 0 && !link.is_serving {
        let seen = format!(
            "{} tells {} to commit {}, which serves nobody yet",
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
    stated: DurableStanding,
    sending: &Sending<'_>,
    holding: &Holding<'_>,
) -> Result<(), Violation> {
    let durable = holding.image.promise.map(|promise| promise.standing);
    let Some(durable @ (DurableStanding::Damaged | DurableStanding::Amnesiac)) = durable else {
        return Ok(());
    };
    Rule::Abstention.checked();
    if stated == durable {
        return Ok(());
    }
    let seen = format!("{} claims to be {stated}, and is {durable}", name(sending));
    Err(violation(Rule::Abstention, seen, sending))
}

/// A looking server states the last record of its disk, and proposes no leader if the disk lost its promise.
pub(super) fn voted(
    notification: &Notification,
    sending: &Sending<'_>,
    holding: &Holding<'_>,
) -> Result<(), Violation> {
    let forgot = matches!(
        notification.standing,
        DurableStanding::Damaged | DurableStanding::Amnesiac
    );
    if forgot {
        Rule::Abstention.checked();
    }
    let is_looking = notification.state == PeerState::Looking;
    if forgot && is_looking && notification.vote.is_some() {
        let seen = format!(
            "{} votes although it is {}",
            name(sending),
            notification.standing
        );
        return Err(violation(Rule::Abstention, seen, sending));
    }
    let durable = holding.image.promise.map(|promise| promise.standing);
    let is_entitled = match durable {
        Some(DurableStanding::Member) => true,
        Some(DurableStanding::Fresh) => notification.standing == DurableStanding::Fresh,
        Some(DurableStanding::Damaged | DurableStanding::Amnesiac) | None => false,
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
