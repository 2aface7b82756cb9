//! Cancels requests, and works out which leaders may still have them.
//!
//! That follows from the node's roles and the order of its inputs alone, so a mistake in the node's
//! own records cannot hide itself.

use super::oracle::Check;
use super::{Checkable, Cluster, Request};
use zab_node::{Input, RequestError, RequestId, Role};
use zk_types::Epoch;

/// How far the commands of one node can have got.
#[derive(Default)]
pub(super) struct Reach {
    /// The epoch in which the node serves.
    serving: Option<Epoch>,
    /// The last epoch in which it could send, and the first request that came too late for that.
    sent: Option<(Epoch, RequestId)>,
    /// The latest command of `submit_once` that was cancelled after it may have left.
    last_cancelled: Option<RequestId>,
}

impl Reach {
    /// `next` is the first request that has not been made.
    pub(super) fn on_role(&mut self, role: Role, next: RequestId) {
        self.serving = match role {
            Role::Leading { epoch } | Role::Following { epoch, .. } => Some(epoch),
            Role::Looking | Role::LeadingPrepare { .. } | Role::FollowingPrepare { .. } => None,
        };
        self.on_chance_to_send(next);
    }

    pub(super) fn on_chance_to_send(&mut self, next: RequestId) {
        if let Some(epoch) = self.serving {
            self.sent = Some((epoch, next));
        }
    }

    /// The last epoch whose leader may have the command, or `None` if it has not left the node.
    fn last_epoch(&self, id: RequestId) -> Option<Epoch> {
        self.sent.filter(|(_, next)| id < *next).map(|it| it.0)
    }
}

impl<M: Checkable> Cluster<M> {
    /// Gives up a request, which is what dropping a call does in `zab-tokio`. Does nothing if the
    /// request has an outcome. A paused node takes the cancellation when it resumes.
    ///
    /// The request still gets an outcome, maybe much later: [`RequestError::Cancelled`] if it never
    /// takes effect. A copy that the node has sent may be applied, even after a retry at another
    /// node. See [`Input::Cancel`].
    pub fn cancel(&mut self, id: RequestId) {
        if let Some(&(node, _)) = self.pending.get(&id) {
            self.record(format!("request {} is given up", id.0));
            self.hosts[node].held.cancellations.push(id);
            self.deliver_held();
        }
    }

    pub(super) fn pass_cancellation(&mut self, id: RequestId) -> Check {
        let Some(&(node, request)) = self.pending.get(&id) else {
            return Ok(());
        };
        let reach = &mut self.hosts[node].reach;
        let last_epoch = reach.last_epoch(id);
        if request == Request::CommandOnce && last_epoch.is_some() {
            reach.last_cancelled = reach.last_cancelled.max(Some(id));
        }
        if self.cancelled.insert(id) {
            self.oracle.on_cancelled(id, last_epoch);
            self.note_if_unanswered(id);
        }
        self.step(node, Input::Cancel { id })
    }

    /// Checks that a node may fail a request in this way.
    pub(super) fn check_failure(
        &mut self,
        node: usize,
        (id, request): (RequestId, Request),
        error: RequestError,
    ) -> Check {
        let is_cancelled = self.cancelled.contains(&id);
        let is_applied = self.oracle.submitted(id).is_none();
        let (host, number) = (&self.hosts[node], id.0);
        if error == RequestError::Cancelled && !is_cancelled {
            Err(format!(
                "cancellation: node {node} cancelled request {number} unasked"
            ))
        } else if error == RequestError::ReplyLost && !is_applied {
            Err(format!("exactly once: request {number} was not applied"))
        } else if error == RequestError::OutcomeUnknown && request == Request::CommandOnce {
            let is_stopped = host.get().and_then(|it| it.next_deadline()).is_none();
            // A snapshot shows the node only the last of its commands that was not applied.
            let is_obscured = is_applied && host.reach.last_cancelled > Some(id);
            let is_contradicted = host.get().is_some_and(|it| it.is_contradicted());
            (is_stopped || is_cancelled || is_obscured || is_contradicted)
                .ok_or_else(|| format!("exactly once: node {node} gave up request {number}"))
        } else if matches!(
            error,
            RequestError::ReplyLost | RequestError::OutcomeUnknown
        ) {
            Ok(())
        } else if matches!(error, RequestError::InvalidCommand | RequestError::TooDeep)
            && !self.expects_refusals
        {
            Err(format!("encoding: request {number}: {error}"))
        } else if matches!(request, Request::Command | Request::CommandOnce) {
            self.oracle.on_rejected(id)
        } else {
            Ok(())
        }
    }
}
