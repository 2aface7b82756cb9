//! Reconfigurations, changes of address, and rigged elections.

use super::draw::Draw;
use super::injector::HealAfter;
use crate::handle::Handle;
use sim_oracles::violation::Violation;
use sim_script::fault::{Fault, FaultKind, MemberRole};
use sim_script::members::{lines_of, members_of};
use zk_types::{Membership, ServerId};

pub(super) fn draw(kind: FaultKind, draw: &mut Draw<'_>) -> Option<Vec<Fault>> {
    match kind {
        FaultKind::Reconfig => Some(vec![Fault::Reconfig { roles: roles(draw) }]),
        _ => unreachable!("no arm draws `{}`", kind.name()),
    }
}

/// Most servers vote, and at least one does.
fn roles(draw: &mut Draw<'_>) -> Vec<MemberRole> {
    let has_weights = draw.rng.percent(15);
    let mut roles = Vec::new();
    for _ in 0..draw.settings.servers {
        let weight = if has_weights {
            draw.rng.pick(&[0, 1, 2])
        } else {
            1
        };
        roles.push(match draw.rng.below(10) {
            0 | 1 => MemberRole::Absent,
            2 | 3 => MemberRole::Observer,
            _ => MemberRole::Voter(weight),
        });
    }
    roles[draw.server()] = MemberRole::Voter(1);
    roles
}

pub(super) fn is_possible(fault: &Fault, cx: &mut Handle<'_>) -> Result<bool, Violation> {
    let ensemble = &mut *cx.ensemble;
    let can_reconfigure = cx.env.settings.reconfigures && ensemble.leader().is_some();
    let is_settled = ensemble.deployment.moved.is_none();
    let can_move = |server| is_settled && cx.env.net.location(server).site < 4;
    Ok(match *fault {
        Fault::Suggest { server, .. } => ensemble.is_looking(server),
        Fault::Reconfig { ref roles } => {
            let has_voter = roles
                .iter()
                .any(|role| matches!(role, MemberRole::Voter(1..)));
            can_reconfigure
                && has_voter
                && roles.len() == ensemble.hosts.len()
                && ensemble
                    .oracles
                    .may_reconfigure_to(&members_of(roles), &ensemble.hosts)?
        }
        Fault::RestateMembers | Fault::ChangePorts { .. } => is_settled && can_reconfigure,
        Fault::MoveAll => (0..ensemble.hosts.len()).all(can_move),
        Fault::Move { server } => can_move(server),
        Fault::CorrectAddresses => !is_settled,
        Fault::LoseName { .. } => ensemble.deployment.lost_name.is_none(),
        _ => true,
    })
}

pub(super) fn apply(fault: &Fault, cx: &mut Handle<'_>) -> Result<HealAfter, Violation> {
    match *fault {
        Fault::Suggest { server, leader } => cx
            .ensemble
            .step(server, cx.env, |host, cx| host.suggest(leader, cx))?,
        Fault::Reconfig { ref roles } => reconfigure(cx, |_| lines_of(roles))?,
        Fault::RestateMembers => reconfigure(cx, Membership::to_string)?,
        Fault::ChangePorts { quorum } => reconfigure(cx, |members| {
            with_ports(members.clone(), quorum).to_string()
        })?,
        Fault::MoveAll => cx.ensemble.move_all(cx.env),
        Fault::Move { server } => cx.ensemble.move_server(server, cx.env),
        Fault::CorrectAddresses => cx.ensemble.correct_addresses(cx.env),
        Fault::LoseName { server } => cx.ensemble.lose_name(server, cx.env),
        _ => unreachable!("no arm applies `{fault}`"),
    }
    Ok(None)
}

/// Asks the leader for the member list that `change` makes from its current one.
fn reconfigure(
    cx: &mut Handle<'_>,
    change: impl FnOnce(&Membership) -> String,
) -> Result<(), Violation> {
    let leader = cx.ensemble.leader().expect("the fault is possible");
    let replica = cx.ensemble.hosts[leader].replica().expect("a leader runs");
    let lines = change(replica.known_members().0);
    cx.ensemble
        .step(leader, cx.env, |host, cx| host.propose_members(&lines, cx))
}

fn with_ports(members: Membership, quorum: u16) -> Membership {
    let Some(mut first) = members.get(ServerId(1)).cloned() else {
        return members;
    };
    first.addresses[0].quorum_port = quorum;
    first.addresses[0].election_port = quorum.saturating_add(1_000);
    members.with_member(ServerId(1), first)
}
