//! Everything that a node can wait for.

use crate::network::Network;
use crate::notices::{
    serving, start_all, with_foreign_disk, with_lagging_node, with_refused_snapshot,
};
use crate::single::address;
use std::collections::BTreeSet;
use zab_node::{Need, Notice, ServerId, Settings};

fn started(ids: &[u64], change: fn(&mut Settings)) -> Network {
    let mut network = Network::default();
    ids.iter().for_each(|id| network.start(*id, change));
    network
}

fn without(ids: &[u64]) -> Network {
    let mut network = serving();
    ids.iter().for_each(|id| network.kill(*id));
    network
}

fn with_closed_quorum_ports() -> Network {
    let mut network = without(&[1, 2, 3]);
    start_all(&mut network, |it| {
        it.members.values_mut().for_each(|it| it.quorum_port = 7);
    });
    network
}

/// Node 1 has lost its disk, and is stopped just before it stores the leader's first record.
fn with_amnesiac() -> Network {
    let mut network = without(&[1]);
    network.disks.remove(&1);
    network.start(1, |_| ());
    let mut disk = None;
    network.run_watching(3_000, |it| {
        if it.nodes[&1].summary().last.0 == 0 {
            disk = Some(it.disks[&1].clone());
        }
    });
    network.kill(1);
    network.disks.insert(1, disk.unwrap());
    network
}

/// The cause, the node that waits, its need as `Debug` output, and its line for the log after the
/// time.
type Case = (fn() -> Network, u64, &'static str, &'static str);

const CASES: [Case; 16] = [
    (
        || started(&[1, 2], |_| ()),
        1,
        "AllMembers",
        "node 3 is unreachable; a new cluster starts once all of its members are running",
    ),
    (
        || without(&[1, 2]),
        3,
        "Majority { missing: 1 }",
        "node 1 is unreachable; node 2 is unreachable; a majority of the members must be running",
    ),
    (
        || {
            let mut network = without(&[1, 2, 3]);
            network.disks.retain(|id, _| *id == 2);
            start_all(&mut network, |_| ());
            network
        },
        1,
        "Refounding { intact: [s2] }",
        "too few members have kept their data",
    ),
    (
        with_closed_quorum_ports,
        3,
        "Election",
        "enough members are reachable; check their quorum ports",
    ),
    (
        with_closed_quorum_ports,
        1,
        "CatchUp { leader: s3 }",
        "a leader is elected, and this node has yet to catch up with it",
    ),
    (
        || {
            let mut network = without(&[1, 2]);
            network.start(4, |_| ());
            network
        },
        4,
        "Leader",
        "node 1 is unreachable; node 2 is unreachable; this node has no vote, and waits",
    ),
    (
        || {
            let mut network = serving();
            network.hung.insert(1);
            network.write(3, [7]);
            network
        },
        1,
        "Disk { hangs: ",
        "this node's disk does not complete its syncs",
    ),
    (
        with_refused_snapshot,
        1,
        "Snapshot",
        "this node has yet to receive and restore the leader's snapshot",
    ),
    (
        || {
            let mut network = without(&[1, 3]);
            network.start(4, |it| drop(it.members.insert(ServerId(4), address(4))));
            network
        },
        4,
        "Listing { servers: [s2] }",
        "node 1 is unreachable; node 3 is unreachable; other nodes do not list this one",
    ),
    (
        with_foreign_disk,
        1,
        "History { servers: [s2, s3] }",
        "other nodes have another history",
    ),
    (
        || {
            let mut network = started(&[2], |_| ());
            network.start(1, |it| {
                it.members.get_mut(&ServerId(3)).unwrap().host = "node02".into();
            });
            network
        },
        1,
        "Identity { expected: s3, found: s2 }",
        "another node answers at a member's address",
    ),
    (
        || {
            started(&[1], |it| {
                it.members.values_mut().for_each(|it| it.election_port = 8);
            })
        },
        1,
        "Handshake { servers: [s2, s3] }",
        "other nodes end this one's connections before the handshake",
    ),
    (
        || {
            let mut network = without(&[2]);
            network.lose_file(1, "manifest");
            network
        },
        1,
        "NotWhole { defect: \"`manifest` in the log directory is missing\", \
         besides: Majority { missing: 1 } }",
        "node 2 is unreachable; `manifest` in the log directory is missing; nothing was changed",
    ),
    (
        || {
            let mut network = without(&[2]);
            let whole = network.disks[&1].clone();
            network.lose_file(1, "manifest");
            network.disks.insert(1, whole);
            network
        },
        1,
        "Restart",
        "this node's files have changed since it started",
    ),
    (
        || {
            let mut network = with_amnesiac();
            (2..=3).for_each(|id| network.kill(id));
            network.start(1, |it| it.members.retain(|id, _| id.0 == 1));
            network
        },
        1,
        "OtherVoters",
        "this node has lost data, and only a leader can give its vote back",
    ),
    (
        || {
            // Without their history, nothing shows that the leader has all that the files have.
            let mut network = with_lagging_node();
            network.full.insert(1);
            network.lose_file(1, "history");
            network
        },
        1,
        "Space",
        "the leader's state does not fit beside the `replaced-*` files",
    ),
];

#[test]
fn a_node_says_what_it_waits_for() {
    // A vote has its own test, and only a ZooKeeper server has the others.
    let mut covered = BTreeSet::from([
        "vote",
        "former-voters",
        "membership",
        "memory",
        "migration",
        "old-ensemble",
        "cutover",
        "import",
    ]);
    let mut wrong = Vec::new();
    for (cause, id, need, text) in CASES {
        let mut network = cause();
        network.run_for(15_000);
        let last = network.notices.iter().rev().find_map(|(node, notice)| {
            let Notice::Waiting(waiting) = notice else {
                return None;
            };
            (*node == id).then(|| (&waiting.need, notice.to_string()))
        });
        match last {
            Some((found, line))
                if format!("{found:?}").starts_with(need)
                    && line.contains(&format!(" s; {text}")) =>
            {
                covered.insert(found.name());
            }
            _ => wrong.push(format!("expected {need}, found {last:?}")),
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    assert_eq!(covered, Need::examples().iter().map(Need::name).collect());
}

#[test]
fn a_node_that_has_lost_its_disk_serves_before_it_has_its_vote_back() {
    let mut network = without(&[1]);
    network.disks.remove(&1);
    network.start(1, |_| ());
    network.hung.insert(2);
    network.run_for(900);
    let node = &network.nodes[&1];
    let waiting = node.waiting().unwrap();
    assert_eq!(
        (node.leader(), &waiting.need),
        (Some(ServerId(3)), &Need::Vote)
    );
    assert_eq!(
        Notice::Waiting(waiting).to_string(),
        "no vote; this node has lost data, and votes again once enough members with data run"
    );
    network.hung.clear();
    network.kill(2);
    network.start(2, |_| ());
    network.run_for(5_000);
    assert_eq!(network.nodes[&1].waiting(), None);
}
