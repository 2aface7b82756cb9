//! The member lists of a run.

use crate::fault::MemberRole;
use crate::settings::Settings;
use std::net::{IpAddr, Ipv4Addr};
use zk_types::PeerRole;
use zk_types::{Membership, ServerId};

pub fn address(node: usize) -> IpAddr {
    let low = u8::try_from(node + 1).expect("few machines");
    IpAddr::V4(Ipv4Addr::new(10, 0, 0, low))
}

pub fn id(server: usize) -> ServerId {
    ServerId(u64::try_from(server + 1).expect("few servers"))
}

/// The text after `server.N=`.
fn line(server: usize, role: PeerRole) -> String {
    format!("{}:2888:3888:{role};0.0.0.0:2181", address(server))
}

/// The members in the first config files.
pub fn listed(settings: &Settings) -> Membership {
    let role = |server: usize| match settings.weights.get(server) {
        _ if server >= settings.voters() => MemberRole::Observer,
        Some(weight) => MemberRole::Voter(*weight),
        None => MemberRole::Voter(1),
    };
    let roles: Vec<MemberRole> = (0..settings.servers).map(role).collect();
    Membership::parse(&grouped_lines(&roles, settings.groups)).expect("the lines are well formed")
}

/// The member list with one role for each server.
pub fn members_of(roles: &[MemberRole]) -> Membership {
    Membership::parse(&lines_of(roles)).expect("the lines are well formed")
}

/// The members in the first config files; none for a standalone server.
pub fn members(settings: &Settings) -> Membership {
    if settings.servers == 1 {
        Membership::default()
    } else {
        listed(settings)
    }
}

/// These members, with all other servers as observers.
pub fn with_others(members: &Membership, servers: usize) -> Membership {
    let others = (0..servers).filter(|server| members.get(id(*server)).is_none());
    let line = |server| {
        format!(
            "server.{}={}\n",
            id(server),
            line(server, PeerRole::Observer)
        )
    };
    let others: String = others.map(line).collect();
    Membership::parse(&format!("{others}{members}")).expect("the lines are well formed")
}

/// A member list as text. If any weight is not 1, the voters form one group.
pub(crate) fn lines_of(roles: &[MemberRole]) -> String {
    grouped_lines(roles, 1)
}

/// Assigns the voters to `groups` groups in turn.
fn grouped_lines(roles: &[MemberRole], groups: usize) -> String {
    let mut text = String::new();
    let mut voters = Vec::new();
    for (server, member) in roles.iter().enumerate() {
        let role = match member {
            MemberRole::Absent => continue,
            MemberRole::Observer => PeerRole::Observer,
            MemberRole::Voter(weight) => {
                voters.push((id(server), *weight));
                PeerRole::Participant
            }
        };
        text.push_str(&format!("server.{}={}\n", id(server), line(server, role)));
    }
    if groups > 1 || voters.iter().any(|(_, weight)| *weight != 1) {
        for group in 0..groups.min(voters.len()) {
            let members = voters.iter().skip(group).step_by(groups);
            let ids: Vec<String> = members.map(|(id, _)| id.to_string()).collect();
            text.push_str(&format!("group.{}={}\n", group + 1, ids.join(":")));
        }
        for (id, weight) in voters {
            text.push_str(&format!("weight.{id}={weight}\n"));
        }
    }
    text
}
