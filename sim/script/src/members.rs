//! Builds the member lists of a simulated ensemble. Servers are indexed from 0, and a server's id
//! is its index plus 1.

use crate::fault::MemberRole;
use crate::settings::Settings;
use crate::settings::deployment::Layout;
use std::net::{IpAddr, Ipv4Addr};
use zk_types::{Membership, PeerRole, ServerId};

pub fn address(node: usize) -> IpAddr {
    let low = u8::try_from(node + 1).expect("few machines");
    IpAddr::V4(Ipv4Addr::new(10, 0, 0, low))
}

pub fn id(server: usize) -> ServerId {
    ServerId(u64::try_from(server + 1).expect("few servers"))
}

fn server_line(server: usize, role: PeerRole) -> String {
    let (id, address) = (id(server), address(server));
    format!("server.{id}={address}:2888:3888:{role};0.0.0.0:2181\n")
}

/// The initial membership, which lists even a standalone server.
pub fn listed(settings: &Settings) -> Membership {
    if settings.deployment.layout == Layout::Grown {
        return members_of(&[MemberRole::Voter(1)]);
    }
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
    Membership::parse(&grouped_lines(roles, 1)).expect("the lines are well formed")
}

/// The same with quorum groups; `None` if such lines are malformed.
pub fn members_in_groups(roles: &[MemberRole], groups: usize) -> Option<Membership> {
    let is_small = groups > 0 && roles.len() <= u32::BITS as usize;
    Membership::parse(&is_small.then(|| grouped_lines(roles, groups))?).ok()
}

/// The members in a server's first config file: none for a standalone server.
pub fn members(settings: &Settings, server: usize) -> Membership {
    if settings.servers == 1 {
        Membership::default()
    } else if server > 0 {
        with_others(&listed(settings), settings.servers)
    } else {
        listed(settings)
    }
}

/// These members, with all other servers as observers.
pub fn with_others(members: &Membership, servers: usize) -> Membership {
    let others = (0..servers).filter(|server| members.get(id(*server)).is_none());
    let line = |server| server_line(server, PeerRole::Observer);
    let others: String = others.map(line).collect();
    Membership::parse(&format!("{others}{members}")).expect("the lines are well formed")
}

/// Formats a member list as config lines. Voters are assigned to `groups` quorum groups in
/// round-robin order.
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
        text.push_str(&server_line(server, role));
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
