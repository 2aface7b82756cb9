//! Builds the view of the ensemble for operators.

use super::{Roster, Row};
use crate::report::Mode;
use alloc::string::ToString;
use alloc::vec::Vec;
use server_metrics::status::{EnsembleView, MemberRole, MemberView, client_address};
use server_metrics::whole_ms;
use zab_core::Role;
use zk_types::{Instant, Member, Membership, PeerRole, ServerId, mutant};

/// The role of a learner that has caught up. One that is not a member does not vote.
pub(super) fn learner_role(members: &Membership, id: ServerId) -> MemberRole {
    match members.get(id).map(|member| member.role) {
        Some(PeerRole::Participant) => MemberRole::Follower,
        Some(PeerRole::Observer) | None => MemberRole::Observer,
    }
}

impl Roster {
    pub(crate) fn own_role(&self, members: &Membership, mode: Mode) -> MemberRole {
        match self.role {
            _ if mode == Mode::ReadOnly => MemberRole::ReadOnly,
            Role::Looking | Role::LeadingPrepare { .. } => MemberRole::Looking,
            Role::FollowingPrepare { .. } => MemberRole::Syncing,
            Role::Leading { .. } if members.is_empty() => MemberRole::Standalone,
            Role::Leading { .. } => MemberRole::Leader,
            Role::Following { leader, .. } if super::is_old_server(leader) => MemberRole::Observer,
            Role::Following { .. } => learner_role(members, self.me),
        }
    }

    /// All members, with this server as `own` describes it.
    pub(crate) fn view(&self, now: Instant, mut own: Row, members: &Membership) -> EnsembleView {
        let leader = self.elections.front().and_then(|last| last.leader);
        let leader = leader.filter(|_| self.leaderless_since.is_none());
        if self.leaderless_since.is_none() {
            own.lag = own.lag.or(self.table.row(self.me).and_then(|row| row.lag));
        }
        let describe = |(id, member): (ServerId, &Member)| match id == self.me {
            true => self.describe(own.clone(), Some(member)),
            false => self.describe(self.peer_row(id, leader), Some(member)),
        };
        let mut all: Vec<MemberView> = members.iter().map(describe).collect();
        if all.is_empty() {
            all.push(self.describe(own, None));
        }
        EnsembleView {
            server: self.me,
            leader,
            leaderless_ms: self.leaderless_since.map(|at| whole_ms(now.since(at))),
            members: all,
            elections: self.elections.iter().copied().collect(),
        }
    }

    fn peer_row(&self, id: ServerId, leader: Option<ServerId>) -> Row {
        let is_stale = self.leaderless_since.is_some();
        mutant!("old-member-roles-shown", is_stale = false);
        match self.table.row(id) {
            Some(row) if is_stale => Row {
                role: MemberRole::Unknown,
                lag: None,
                ..row.clone()
            },
            Some(row) => row.clone(),
            None if leader == Some(id) => Row::new(id, MemberRole::Leader),
            // The leader has sent no table yet, or does not share its status.
            None if is_stale || self.table.rows.is_empty() => Row::new(id, MemberRole::Unknown),
            None => Row::new(id, MemberRole::Unreachable),
        }
    }

    fn describe(&self, row: Row, member: Option<&Member>) -> MemberView {
        let port = row.status.as_ref().and_then(|status| status.client_port);
        let port = port.or(self.ports.get(&row.id).copied());
        let quorum_address = member.and_then(|member| member.addresses.first());
        MemberView {
            id: row.id,
            voter: member.is_none_or(|member| member.role == PeerRole::Participant),
            address: member.and_then(|member| client_address(member, port)),
            quorum_address: quorum_address.map(|address| {
                let text = address.to_string();
                // The election port comes last.
                text.rsplit_once(':').map_or(&*text, |it| it.0).into()
            }),
            role: row.role,
            zxid: row.zxid,
            lag: row.lag,
            status: row.status,
        }
    }
}
