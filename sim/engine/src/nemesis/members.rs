//! Draws and applies faults that reconfigure the ensemble, change servers' addresses, or force an
//! election result.

use super::draw::Draw;
use super::injector::{HealAfter, Possible, require};
use crate::handle::Handle;
use crate::host::Host;
use sim_oracles::violation::Violation;
use sim_script::fault::{Fault, FaultKind, MemberRole, Partition};
use sim_script::members::members_of;
use zab_core::Role;
use zk_types::{Membership, ServerId};

pub(super) fn draw(kind: FaultKind, draw: &mut Draw<'_>) -> Option<Vec<Fault>> {
    match kind {
        FaultKind::Reconfig => {
            if draw.rng.percent(30) {
                // The next change comes while servers still react to this one.
                let roles = roles(draw);
                draw.later(0..draw.settings.tick, Fault::Reconfig { roles });
            }
            Some(vec![Fault::Reconfig { roles: roles(draw) }])
        }
        FaultKind::InterruptedReconfig => interrupted_reconfig(draw),
        FaultKind::Shrink => shrink(draw),
        FaultKind::Handover => handover(draw),
        FaultKind::UnreadyReconfig => unready_reconfig(draw),
        FaultKind::SlowFileWrites => Some(slow_file_writes(draw)),
        _ => unreachable!("no arm draws `{}`", kind.name()),
    }
}

/// The leader is isolated just before or just after it sends the proposal.
fn interrupted_reconfig(draw: &mut Draw<'_>) -> Option<Vec<Fault>> {
    let isolation = Fault::Partition {
        partition: Partition::Isolate(draw.ensemble.leader()?),
        duration: draw.beyond_leader_timeout() + draw.settings.tick * 2,
    };
    let reconfig = Fault::Reconfig { roles: roles(draw) };
    if draw.rng.percent(50) {
        return Some(vec![isolation, reconfig]);
    }
    draw.later(0..draw.settings.net.latency_max * 2, isolation);
    Some(vec![reconfig])
}

/// Leaves one or two voters, and mostly takes the leader's vote.
fn shrink(draw: &mut Draw<'_>) -> Option<Vec<Fault>> {
    let leader = draw.ensemble.leader()?;
    let former = |_| draw.rng.pick(&[MemberRole::Observer, MemberRole::Absent]);
    let mut roles = Vec::from_iter((0..draw.settings.servers).map(former));
    roles[draw.other_server(leader)] = MemberRole::Voter(1);
    if draw.rng.percent(20) {
        roles.swap(leader, draw.other_server(leader));
    }
    if draw.rng.percent(40) {
        roles[draw.server()] = MemberRole::Voter(1);
    }
    // On a long link, the leader's disk runs ahead of what its followers know.
    let tick = draw.settings.tick;
    let distance = draw.rng.percent(60).then(|| Fault::DelayLinks {
        server: leader,
        delay: draw.uniform(tick / 50, tick / 10),
        duration: tick,
    });
    Some(
        distance
            .into_iter()
            .chain([Fault::Reconfig { roles }])
            .collect(),
    )
}

/// Makes one server the only voter, while another is down and misses the change.
fn handover(draw: &mut Draw<'_>) -> Option<Vec<Fault>> {
    let server = draw.other_server(draw.ensemble.leader()?);
    let mut roles = vec![MemberRole::Absent; draw.settings.servers];
    roles[server] = draw.rng.pick(&[MemberRole::Observer, MemberRole::Voter(0)]);
    roles[draw.other_server(server)] = MemberRole::Voter(1);
    let crash = draw.any_crash();
    let crash = Fault::Crash { server, crash };
    Some(vec![crash, Fault::Reconfig { roles }])
}

/// A reconfiguration in which every quorum needs a server that is down, wiped or behind.
fn unready_reconfig(draw: &mut Draw<'_>) -> Option<Vec<Fault>> {
    let leader = draw.ensemble.leader()?;
    let is_unready = |server: &usize| {
        *server != leader && !matches!(draw.ensemble.role(*server), Some(Role::Following { .. }))
    };
    let unready: Vec<usize> = (0..draw.settings.servers).filter(is_unready).collect();
    let server = draw
        .any(&unready)
        .unwrap_or_else(|| draw.other_server(leader));
    let mut faults = Vec::new();
    if unready.is_empty() {
        let (crash, duration) = (draw.any_crash(), draw.duration());
        faults.push(match draw.rng.below(4) {
            0 => Fault::Crash { server, crash },
            1 => Fault::Wipe { server, crash },
            2 => Fault::StallDisk { server, duration },
            _ => Fault::Partition {
                partition: Partition::Isolate(server),
                duration,
            },
        });
    }
    let mut roles = vec![MemberRole::Observer; draw.settings.servers];
    roles[server] = MemberRole::Voter(1);
    roles[draw.server()] = MemberRole::Voter(1);
    faults.push(Fault::Reconfig { roles });
    Some(faults)
}

/// Stalls a server's writes of config files. A reconfiguration may then need such a write, and a
/// crash may lose it.
fn slow_file_writes(draw: &mut Draw<'_>) -> Vec<Fault> {
    let (server, duration) = (draw.server(), draw.duration() * 2);
    let mut faults = vec![Fault::StallFiles { server, duration }];
    if draw.settings.changes_roles() {
        faults.push(Fault::Reconfig { roles: roles(draw) });
    }
    if draw.rng.percent(50) {
        faults.push(Fault::CrashAtOutput {
            server,
            outputs: draw.log_uniform(1, 200),
            crash: draw.any_crash().back_after(duration / 4),
        });
    }
    faults
}

/// Draws a role for each server. Most servers vote, and at least one does.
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

pub(super) fn check(fault: &Fault, cx: &mut Handle<'_>) -> Result<Possible, Violation> {
    let ensemble = &mut *cx.ensemble;
    if let Fault::Reconfig { .. } | Fault::RestateMembers | Fault::ChangePorts { .. } = fault {
        require!(
            cx.env.settings.reconfigures,
            "it needs `knob reconfigures = true`"
        );
        require!(ensemble.hosts.len() > 1, "the server is standalone");
        require!(ensemble.leader().is_some(), "no server was leading");
    }
    let is_move_pending = ensemble.deployment.moved.is_some();
    match *fault {
        Fault::Suggest { server, .. } => {
            require!(
                ensemble.is_looking(server),
                "the server was not in an election"
            );
        }
        Fault::Reconfig { ref roles } => {
            let is_voter = |role: &MemberRole| matches!(role, MemberRole::Voter(1..));
            require!(roles.iter().any(is_voter), "no voter would remain");
            require!(
                roles.len() == ensemble.hosts.len(),
                "it needs one role for each server"
            );
            let oracles = &mut ensemble.oracles;
            require!(
                !oracles.relies_on_hidden_damage(&members_of(roles), &ensemble.hosts)?,
                "the new quorums would rely on a damaged disk (the fault budget)"
            );
        }
        Fault::MoveAll | Fault::Move { .. } => {
            require!(
                !is_move_pending,
                "an earlier move was waiting for `correct addresses`"
            );
            let has_site = |server| cx.env.net.location(server).site < u8::MAX;
            let has_sites = match *fault {
                Fault::Move { server } => has_site(server),
                _ => (0..ensemble.hosts.len()).all(has_site),
            };
            require!(has_sites, "no address was left");
        }
        Fault::CorrectAddresses => {
            require!(is_move_pending, "no server had moved");
        }
        Fault::LoseName { .. } => {
            require!(
                ensemble.deployment.lost_name.is_none(),
                "another name was lost already"
            );
        }
        _ => {}
    }
    Ok(Ok(()))
}

pub(super) fn apply(fault: &Fault, cx: &mut Handle<'_>) -> Result<HealAfter, Violation> {
    match *fault {
        Fault::Suggest { server, leader } => {
            if cx.ensemble.hosts[server].is_paused() {
                cx.env.miss("the server was paused");
            }
            cx.ensemble
                .step(server, cx.env, |host, cx| host.suggest(leader, cx))?;
        }
        Fault::Reconfig { ref roles } => {
            // A server that waits to be added gets no data at ports other than its own, so the
            // operator adds it with those. Only the first server's ports ever change.
            let first = &cx.ensemble.hosts[0];
            let known = (first.replica()).and_then(|it| it.known_members().0.get(ServerId(1)));
            let own = known.cloned().or_else(|| first.own_line());
            let port = own.map(|it| it.addresses[0].quorum_port);
            reconfigure(fault, cx, |leader, members| {
                let next = leader.with_known_hosts(&members_of(roles));
                let listed = next.get(ServerId(1)).map(|it| it.addresses[0].quorum_port);
                match port.filter(|it| members.get(ServerId(1)).is_none() && Some(*it) != listed) {
                    Some(port) => with_ports(next, port),
                    None => next,
                }
            })?;
        }
        Fault::RestateMembers => reconfigure(fault, cx, |_, members| members)?,
        Fault::ChangePorts { quorum } => {
            reconfigure(fault, cx, |_, members| with_ports(members, quorum))?;
        }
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
    fault: &Fault,
    cx: &mut Handle<'_>,
    change: impl FnOnce(&Host, Membership) -> Membership,
) -> Result<(), Violation> {
    let leader = cx.ensemble.leader().expect("the fault is possible");
    let replica = cx.ensemble.hosts[leader].replica().expect("a leader runs");
    let members = replica.known_members().0.clone();
    let next = change(&cx.ensemble.hosts[leader], members);
    // A scenario may ask for any ports.
    let may_be_invalid = matches!(fault, Fault::ChangePorts { .. });
    cx.ensemble
        .reconfigure(leader, &next, may_be_invalid, cx.env)
}

fn with_ports(members: Membership, quorum: u16) -> Membership {
    let Some(mut first) = members.get(ServerId(1)).cloned() else {
        return members;
    };
    first.addresses[0].quorum_port = quorum;
    first.addresses[0].election_port = quorum.saturating_add(1_000);
    members.with_member(ServerId(1), first)
}
