//! What a server of a seed is told before it starts.

use crate::faults::nemesis::Seat;
use crate::world::swarm::{Locality, Minority, Swarm};
use replica::{
    Config, ConnectLimits, FourLetterWords, Limits, LocalSessions, PeerRole, ReadOnlyMode,
    ReaperRules, ReconfigRules, SessionRules,
};
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;
use zk_types::{Membership, ServerId};

/// The address of a machine.
pub(crate) fn address(node: usize) -> IpAddr {
    let low = u8::try_from(node + 1).expect("few machines");
    IpAddr::V4(Ipv4Addr::new(10, 0, 0, low))
}

fn id(server: usize) -> ServerId {
    ServerId(u64::try_from(server + 1).expect("few servers"))
}

/// The text behind `server.N=`.
fn line(server: usize, role: PeerRole) -> String {
    format!("{}:2888:3888:{role};0.0.0.0:2181", address(server))
}

/// The members of the configuration files.
pub(crate) fn listed(swarm: &Swarm) -> Membership {
    let seat = |server: usize| match swarm.weights.get(server) {
        _ if server >= swarm.voters() => Seat::Observes,
        Some(weight) => Seat::Votes(*weight),
        None => Seat::Votes(1),
    };
    let seats: Vec<Seat> = (0..swarm.servers).map(seat).collect();
    Membership::parse(&grouped_lines(&seats, swarm.groups)).expect("the lines are well formed")
}

/// The members that sit so.
pub(crate) fn members_of(seats: &[Seat]) -> Membership {
    Membership::parse(&lines_of(seats)).expect("the lines are well formed")
}

/// What the first configuration files list; nothing for a server that stands alone.
pub(super) fn members(swarm: &Swarm) -> Membership {
    if swarm.servers == 1 {
        Membership::default()
    } else {
        listed(swarm)
    }
}

/// These members, with all other servers as observers.
pub(crate) fn with_others(members: &Membership, servers: usize) -> Membership {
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

/// The lines of a list of members; servers with other weights than 1 are one group.
pub(super) fn lines_of(seats: &[Seat]) -> String {
    grouped_lines(seats, 1)
}

/// The same, with the voters dealt out to `groups` groups.
fn grouped_lines(seats: &[Seat], groups: usize) -> String {
    let mut text = String::new();
    let mut voters = Vec::new();
    for (server, seat) in seats.iter().enumerate() {
        let role = match seat {
            Seat::Out => continue,
            Seat::Observes => PeerRole::Observer,
            Seat::Votes(weight) => {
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

pub(super) fn config(index: usize, swarm: &Swarm) -> Config {
    Config {
        tick: Duration::from_micros(swarm.tick),
        init_limit: swarm.init_limit,
        sync_limit: swarm.sync_limit,
        session_timeout_min: Duration::from_micros(swarm.session_timeout.0),
        session_timeout_max: Duration::from_micros(swarm.session_timeout.1),
        outstanding_max: swarm.outstanding_max,
        frame_bytes_max: swarm.frame_bytes_max,
        snapshot_txns: swarm.snapshot_txns,
        snapshot_nodes_per_txn: swarm.snapshot_nodes_per_txn,
        fetch_nodes_min: 0,
        snapshot_log_bytes: swarm.snapshot_log_bytes,
        snapshots_kept: swarm.snapshots_kept,
        segment_bytes: swarm.segment_bytes,
        window_bytes_max: swarm.window_bytes_max,
        backlog_bytes_max: swarm.backlog_bytes_max,
        chunk_bytes: swarm.chunk_bytes,
        counter_max: swarm.counter_max,
        four_letter_words: FourLetterWords::All,
        extended_types: true,
        sessions: SessionRules {
            local: match swarm.locality {
                Locality::Global => LocalSessions::Never,
                Locality::Local => LocalSessions::Always,
                Locality::UntilEphemeral => LocalSessions::UntilEphemeral,
            },
            read_only: match swarm.minority {
                Minority::Silent => ReadOnlyMode::Off,
                Minority::Readable => ReadOnlyMode::On,
            },
        },
        reaper: ReaperRules {
            interval: Duration::from_micros(swarm.tick * 2),
            ..ReaperRules::default()
        },
        reconfig: if swarm.reconfigures {
            ReconfigRules::Checked { voters_min: 1 }
        } else {
            ReconfigRules::default()
        },
        limits: limits(swarm),
        ..Config::new(id(index))
    }
}

fn limits(swarm: &Swarm) -> Limits {
    let connects = ConnectLimits {
        tokens_max: swarm.connects_max,
        fill_interval: Duration::from_micros(swarm.tick),
        fill_tokens: swarm.connects_max,
        opening_takes: 1,
        opening_locally_takes: 1,
        resuming_takes: 1,
        drops: None,
    };
    Limits {
        connects: (swarm.connects_max > 0).then_some(connects),
        requests_max: swarm.requests_max,
        ..Limits::default()
    }
}
