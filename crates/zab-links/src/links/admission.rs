//! Decides what becomes of an accepted link, from its handshake and this server's view.
//!
//! Three questions need more than a handshake, and are answered later: which process wins a
//! callback (`processes`), whether a peer sends the members that it claims (`hints`), and whether
//! its history id is the one that this server goes on to commit (`history`).

#[cfg(test)]
mod tests;

use super::Rejection;
use super::processes::{Claim, Contest};
use super::wording::Wording;
use alloc::format;
use quorum_proto::{Handshake, PortKind};
use zk_types::{ServerId, mutant};

/// What this server knows of itself, and of the sender of a handshake.
#[derive(Debug)]
pub(super) struct View<'a> {
    pub(super) me: ServerId,
    pub(super) observes: bool,
    pub(super) admits_non_members: bool,
    pub(super) members_version: u64,
    pub(super) are_members_logged: bool,
    /// Why the two histories must not mix.
    pub(super) conflict: Option<Rejection>,
    /// The address that this server has for the sender, if the sender has left it.
    pub(super) moved_from: Option<&'a str>,
    pub(super) is_member: bool,
    /// Whether the sender is a current or a proposed voter.
    pub(super) is_voter: bool,
    pub(super) is_former_peer: bool,
    /// Whether a proposed or a requested change names the sender. See `joining`.
    pub(super) is_expected: bool,
    /// Whether the sender may not learn, because it is neither named nor authenticated.
    pub(super) is_unauthorised: bool,
    pub(super) claim: Claim,
    /// Whether the sender has connected to the quorum port again since this link.
    pub(super) is_abandoned: bool,
    pub(super) wording: Wording,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Admission {
    Admit,
    /// The sender claims newer members, and has until the deadline of its handshake to send them.
    AdmitForNow,
    /// Nothing more is read until a callback has shown which process runs under the sender's id.
    Hold,
    /// The link is a callback. It gets this server's handshake, and carries nothing else.
    Answer,
    Refuse(Rejection),
    /// The sender is probably the dead predecessor of the admitted process. Nobody waits on its
    /// link, so that is closed without a reply or a warning.
    DropReplaced,
    /// The sender has connected again. This link is closed silently, but its process is noted.
    DropAbandoned,
}

pub(super) fn decide(handshake: &Handshake, view: &View<'_>) -> Admission {
    let (server, recipient) = (handshake.hello.sender, handshake.hello.recipient);
    // The caller judges the answer, which also shows it that it has reached the wrong server.
    if handshake.process.is_callback {
        return Admission::Answer;
    }
    // A held link has passed the checks below once, and would only be held again.
    match (view.claim, view.moved_from) {
        (Claim::Replaced, _) => return Admission::DropReplaced,
        (Claim::Lost, Some(named)) if !handshake.process.has_moved => {
            return Admission::Refuse(waits_elsewhere(server, named));
        }
        (Claim::Lost, Some(left)) => {
            return Admission::Refuse(view.wording.has_moved(server, left));
        }
        (Claim::Lost, None) => return Admission::Refuse(runs_twice(server)),
        (Claim::Admitted | Claim::New(_), _) => {}
    }
    // Before ids and members: in another history, the same ids name other servers.
    if let Some(conflict) = &view.conflict {
        return Admission::Refuse(conflict.clone());
    }
    if recipient != view.me {
        return Admission::Refuse(view.wording.wrong_recipient(server, recipient, view.me));
    }
    let Some(admission) = by_membership(handshake, view) else {
        return Admission::Refuse(why_unknown(handshake, view));
    };
    // After the refusals: a callback can end the links of the process that is admitted now.
    if let Claim::New(contest) = view.claim
        && needs_callback(contest, view)
    {
        return Admission::Hold;
    }
    // Last: the later link may be that of another process, which only a callback can settle.
    let is_late = view.is_abandoned;
    mutant!("late-handshake-replaces-the-live-link", is_late = false);
    if is_late {
        Admission::DropAbandoned
    } else {
        admission
    }
}

/// The terms on which the sender's id may use the port, if any.
fn by_membership(handshake: &Handshake, view: &View<'_>) -> Option<Admission> {
    if handshake.hello.sender == view.me {
        return None;
    }
    if handshake.hello.port == PortKind::Quorum {
        let may_join = view.admits_non_members && !view.is_former_peer && !view.is_unauthorised;
        return (view.is_member || may_join).then_some(Admission::Admit);
    }
    // An observer that was offline or wiped may have missed the promotion of today's leader.
    if view.is_voter || view.observes && view.is_member {
        return Some(Admission::Admit);
    }
    mutant!("unknown-voters-never-heard", return None);
    // It may have joined while this server was away, and be the only other voter that runs.
    let claims_newer = handshake.members_version > view.members_version;
    (view.admits_non_members && claims_newer).then_some(Admission::AdmitForNow)
}

fn needs_callback(contest: Contest, view: &View<'_>) -> bool {
    mutant!("second-process-admitted", return view.moved_from.is_some());
    // A member's original may run without a link to this server. Without a callback:
    // 1. This server restarts, and so forgets which process it had admitted.
    // 2. A clone dials it before the original does, and is admitted.
    // Scenario: `clone-meets-a-restarted-leader`.
    let is_listed = view.is_voter || view.is_member || view.is_expected;
    mutant!("new-voter-not-called-back", is_listed = false);
    contest != Contest::None || is_listed
}

/// Whether a refused server only has to be added.
pub(super) fn waits_to_be_added(why: &Rejection, view: &View<'_>) -> bool {
    let is_unknown = matches!(
        why,
        Rejection::NotAMember { .. } | Rejection::NotAdded { .. }
    );
    is_unknown && view.admits_non_members && view.is_unauthorised
}

fn why_unknown(handshake: &Handshake, view: &View<'_>) -> Rejection {
    let (server, is_logged) = (handshake.hello.sender, view.are_members_logged);
    let may_be_added = view.admits_non_members && view.is_unauthorised;
    if server != view.me && view.is_member {
        Rejection::NotAVoter { server, is_logged }
    } else if view.admits_non_members && view.is_former_peer {
        Rejection::FormerPeer { server }
    } else if may_be_added && handshake.hello.port == PortKind::Quorum {
        Rejection::NotAdded { server }
    } else {
        Rejection::NotAMember { server, is_logged }
    }
}

fn waits_elsewhere(server: ServerId, named: &str) -> Rejection {
    Rejection::Other(format!(
        "a process waits to be added as server {server}, but does not answer at that server's address, {named}; if \
         it is the new server, check that address and the network, and otherwise stop it"
    ))
}

fn runs_twice(server: ServerId) -> Rejection {
    Rejection::Other(format!(
        "two processes run as server {server}, and the other one has answered; stop one of them, or give it \
         an id and an empty data directory of its own"
    ))
}
