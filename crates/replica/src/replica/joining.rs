//! Lets new servers copy the data before the reconfiguration that adds them. A server that has not
//! authenticated gets none until then, and the new quorums may need it at once. See ADR 0028.
//!
//! A valid and authorised request that names such a server *invites* it, and waits until it has
//! caught up or is gone. The request is then validated again. Copying can take minutes, so only the
//! later requests of the same session wait behind it.

use super::Replica;
use super::awaited::Awaited;
use super::digests::reliable_learners;
use super::readiness::expect_version;
use crate::envelope::Origin;
use crate::leader::{Effect, Submission};
use crate::notice::Notice;
use alloc::vec::Vec;
use zab_core::{LearnerSummary, Role};
use zab_links::Links;
use zk_proto::Request;
use zk_types::{ErrorCode, Instant, Membership, ServerId, SessionId, mutant};

/// A reconfiguration that waits for new servers to copy the data.
#[derive(Clone)]
pub(super) struct CopyWait {
    pub(super) members: Membership,
    /// The members when the wait began.
    base: Membership,
    joiners: Vec<ServerId>,
    /// Until then, a joiner need not be connected. Afterwards it is awaited only while its link
    /// lasts, and ZAB drops a learner that makes no progress.
    connect_by: Option<Instant>,
    pub(super) from: ServerId,
    /// The learner whose link carried the request, or the leader.
    via: ServerId,
    request: Submission,
    later: Vec<Submission>,
}

/// The session whose requests must stay in order with this one, and its server.
fn session_of(submission: &Submission) -> Option<(ServerId, SessionId)> {
    match submission {
        Submission::Request { from, request } => Some((*from, request.session)),
        Submission::Revalidate { from, session, .. } => Some((*from, *session)),
        Submission::Restore(..)
        | Submission::Rejoin(..)
        | Submission::Refuse(..)
        | Submission::Members { .. }
        | Submission::Expire { .. }
        | Submission::Reap { .. }
        | Submission::SwitchPasswords => None,
    }
}

/// What becomes of a waiting request once the members have changed. One with a version fails by
/// itself, and an incremental one still applies. But a whole list without a version would undo the
/// change:
/// 1. An operator sends such a list with a new server, which copies for minutes.
/// 2. Meanwhile a server is removed, or its new address is logged.
/// 3. The list brings that server back, or its old address.
fn after_another_change(submission: Submission) -> Option<Submission> {
    let Submission::Request { from, request } = &submission else {
        return None;
    };
    let (server, tag) = (*from, request.tag);
    let is_blind = matches!(
        Request::decode(request.op.code(), &request.body, request.body.len()),
        Ok(Request::Reconfig(asked)) if asked.members.is_some() && asked.config_version == -1
    );
    Some(match is_blind {
        true => Submission::Refuse(Origin { server, tag }, ErrorCode::ReconfigInProgress),
        false => submission,
    })
}

/// The non-members that ask this leader for the data, and do not have it yet.
pub(super) fn waiting_servers(
    links: &Links,
    now: Instant,
    ready: &[LearnerSummary],
) -> Vec<ServerId> {
    mutant!("new-server-never-invited", return Vec::new());
    let is_ready = |server: &ServerId| ready.iter().any(|it| it.server == *server);
    let joiners = links.joiners(now).into_iter();
    joiners.filter(|server| !is_ready(server)).collect()
}

/// As the leader.
/// What, besides the committed members, decides whether this server may serve.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Admission {
    /// Nothing: it serves if it is a member.
    ByMembership,
    /// It is an observer that only its own config file lists, and that was never removed.
    JoiningObserver,
    /// A leader has refused it as a non-member, whatever its own list says.
    Refused,
}

impl Replica {
    pub(super) fn begin_copy_wait(
        &mut self,
        members: Membership,
        joiners: Vec<ServerId>,
        mut request: Submission,
    ) {
        let from = request
            .sender(self.config.me)
            .expect("a reconfiguration has a sender");
        // A non-member needs the members from the log. If ZAB logged them once it has connected, the
        // request would fail with their new version.
        let has_members = self.zab.has_logged_members();
        mutant!("invitation-outdates-its-request", has_members = true);
        if !has_members && let Some(version) = self.zab.next_zxid() {
            expect_version(&mut request, version);
            let current = self.zab.members_to_change().clone();
            self.on_leader(Effect::ProposeMembers(current, Vec::new()));
        }
        self.notify(Notice::AwaitingCopy {
            servers: joiners.clone(),
        });
        self.copy_waits.push(CopyWait {
            members,
            base: self.zab.members_to_change().clone(),
            joiners,
            connect_by: Some(self.now + self.links.redial_timeout()),
            from,
            via: self.observers.next_hop(from),
            request,
            later: Vec::new(),
        });
    }

    pub(super) fn copy_deadline(&self) -> Option<Instant> {
        self.copy_waits.iter().filter_map(|it| it.connect_by).min()
    }

    /// Keeps a submission that must not overtake a waiting reconfiguration, and returns any other.
    #[cold]
    pub(super) fn queue_behind_copy(&mut self, submission: Submission) -> Option<Submission> {
        // The answer promises that no earlier request of that server can still take effect. Its
        // link to an observer master may have ended without this leader's knowledge.
        if let Submission::Rejoin(origin, _) = &submission {
            self.copy_waits.retain(|it| it.from != origin.server);
        }
        let session = session_of(&submission);
        mutant!("write-overtakes-a-waiting-reconfig", session = None);
        let is_ahead = |it: &&mut CopyWait| session.is_some() && session_of(&it.request) == session;
        let Some(wait) = self.copy_waits.iter_mut().find(is_ahead) else {
            return Some(submission);
        };
        wait.later.push(submission);
        None
    }

    /// Returns whether a wait has ended.
    #[cold]
    pub(super) fn finish_copy_wait(&mut self) -> bool {
        let (me, now, synced) = (self.config.me, self.now, self.zab.synced_learners(0));
        // Requests must not outlive their link. To their sender, they were lost in transit.
        self.copy_waits
            .retain(|wait| wait.via == me || synced.iter().any(|it| it.server == wait.via));
        for wait in &mut self.copy_waits {
            wait.connect_by.take_if(|at| *at <= now);
        }
        let ready = reliable_learners(&self.observers, &self.zab, &self.digests, 1);
        let is_over = |wait: &CopyWait| {
            let is_settled = |server: &ServerId| {
                ready.iter().any(|it| it.server == *server)
                    || wait.connect_by.is_none() && !self.links.has_learner(*server)
            };
            // A server has one readiness check at a time.
            wait.joiners.iter().all(is_settled)
                && self.readiness.senders().all(|it| it != wait.from)
        };
        let Some(index) = self.copy_waits.iter().position(is_over) else {
            return false;
        };
        let wait = self.copy_waits.remove(index);
        self.submissions.prepend(wait.later);
        let is_outdated = !wait.base.iter().eq(self.zab.members_to_change().iter());
        mutant!("waiting-list-undoes-a-later-change", is_outdated = false);
        let request = match is_outdated {
            true => after_another_change(wait.request),
            false => Some(wait.request),
        };
        if let Some(request) = request {
            self.submit(request, Awaited::Copies);
        }
        true
    }

    /// An invitation lasts until its change is proposed or refused.
    #[inline]
    pub(super) fn update_invitations(&mut self) {
        let copying = self.copy_waits.iter().map(|it| &it.members);
        self.links
            .set_invited(self.now, copying.chain(self.readiness.members()));
    }
}

/// As a server that waits to be added.
impl Replica {
    /// A server that was removed in its absence never gets the record that says so. It must not go on
    /// to serve its old data in read-only mode.
    pub(super) fn on_unlisted(&mut self) {
        if self.admission == Admission::Refused
            || matches!(self.role, Role::Leading { .. } | Role::Following { .. })
        {
            return;
        }
        if self.may_serve() {
            self.notify(Notice::Removed);
        }
        self.admission = Admission::Refused;
        self.end_service();
        self.clients.stop_serving();
    }
}
