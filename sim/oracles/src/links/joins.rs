//! Checks that each step of discovery and synchronisation follows as soon as its message has been
//! read and its write is durable. A timeout and another election would hide an omission.

use super::link::Stage;
use super::{Link, Links};
use crate::quorum_model::{QuorumModel, bit, names};
use crate::rule::Rule;
use crate::violation::Violation;
use sim_script::members::id;
use zab_core::{Phase, Role, Summary};
use zk_types::{ServerId, Standing};

impl Links {
    pub(super) fn check_joins(
        &self,
        zab: &Summary,
        quorums: &QuorumModel,
    ) -> Result<(), Violation> {
        match zab.role {
            Role::FollowingPrepare { leader } if zab.settled => self.check_joining(leader),
            Role::LeadingPrepare { epoch: None } => self.check_candidate(zab, quorums),
            Role::LeadingPrepare { epoch: Some(_) } => {
                self.check_epoch_offers(quorums)?;
                self.check_candidate(zab, quorums)
            }
            Role::Leading { .. } => self.check_epoch_offers(quorums),
            Role::Looking | Role::FollowingPrepare { .. } | Role::Following { .. } => Ok(()),
        }
    }

    /// With no write pending, a learner waits only for its leader.
    fn check_joining(&self, leader: ServerId) -> Result<(), Violation> {
        let to_leader = |it: &&Link| it.is_for_learning && it.is_open() && id(it.peer) == leader;
        let links = self.links.iter().filter(to_leader);
        let Some(link) = links.max_by_key(|it| (it.has_sent_follower_info(), it.has_epoch)) else {
            return Ok(());
        };
        let owed = if !link.has_sent_follower_info() {
            Some("FOLLOWERINFO")
        } else if link.has_epoch && link.stage == Stage::Discovery {
            Some("ACKEPOCH")
        } else {
            (link.stage == Stage::Announced).then_some("the ACK of NEWLEADER")
        };
        self.require(Rule::PromptJoin, owed.is_none(), || {
            format!(
                "has no write pending, and owes {} {}",
                link.name(),
                owed.unwrap_or_default()
            )
        })
    }

    /// Only observers and amnesiacs have to wait for an epoch that has been chosen. A learner that
    /// connected before the last change of the members may have done so as an observer.
    fn check_epoch_offers(&self, quorums: &QuorumModel) -> Result<(), Violation> {
        for link in self
            .learners()
            .filter(|it| it.stage == Stage::Discovery && it.is_informed())
        {
            let votes = quorums.voters(quorums.known(self.server)) & bit(link.peer) != 0;
            if votes && !link.is_amnesiac() && link.stage_since > self.members_changed_at {
                self.require(Rule::PromptJoin, link.has_epoch, || {
                    format!("owes {} LEADERINFO", link.name())
                })?;
            }
        }
        Ok(())
    }

    /// A candidate ends each phase as soon as a quorum of members has. A bootstrap has waits of its
    /// own.
    fn check_candidate(&self, zab: &Summary, quorums: &QuorumModel) -> Result<(), Violation> {
        let known = quorums.known(self.server);
        if zab.standing != Standing::Member || quorums.voters(known) & bit(self.server) == 0 {
            return Ok(());
        }
        let members = |is_ready: &dyn Fn(&Link) -> bool| {
            self.with_learners(|link| link.is_informed() && link.is_member() && is_ready(link))
        };
        let (ready, omission) = if zab.role == (Role::LeadingPrepare { epoch: None }) {
            (members(&|_| true), "chosen an epoch")
        } else if !zab.settled {
            return Ok(());
        } else if zab.phase == Phase::Discovery {
            // A shorter log may be on a disk that its server has replaced.
            (
                members(&|link| link.has_promised && link.sent == zab.last.0),
                "ended discovery",
            )
        } else {
            (members(&Link::is_synchronised), "established its epoch")
        };
        let is_enough = quorums.is_enough_for_epoch(self.server, ready);
        self.require(Rule::PromptJoin, !is_enough, || {
            format!("has not {omission}, although [{}] are ready", names(ready))
        })
    }
}

impl Link {
    /// Whether the server has acted on the learner's FOLLOWERINFO, and still has the link.
    fn is_informed(&self) -> bool {
        self.is_open() && self.admitted_at.is_some() && self.has_sent_follower_info()
    }
}
