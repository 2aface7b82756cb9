//! Why a peer's link is closed.

use crate::network::{Network, Numbers};
use crate::notices::{serving, with_foreign_disk};
use crate::single::{address, settings};
use auth::PeerAuthRules;
use std::assert_matches;
use zab_core::{ChaCha8Rng, Conflict, Ensemble, History, Membership, Recovered, SeedableRng, Zab};
use zab_node::links::{Effect, Links, Rejection};
use zab_node::{Input, Instant, Node, Notice, Output, PeerPort, ServerId, accepted_link};

/// The first reason for which node 2 rejects a peer.
fn rejection(mut network: Network) -> Rejection {
    network.run_for(3_000);
    let found = network.notices.iter().find_map(|entry| {
        let (2, notice @ Notice::PeerRejected(why)) = entry else {
            return None;
        };
        assert!(notice.is_warning());
        assert_eq!(notice.to_string(), format!("rejected a connection: {why}"));
        Some(why.clone())
    });
    found.expect("node 2 rejects nobody")
}

#[test]
fn a_node_says_why_it_rejects_a_peer() {
    for is_logged in [false, true] {
        let mut network = if is_logged {
            serving()
        } else {
            Network::default()
        };
        network.kill(2);
        network.start(2, |_| ());
        network.start(4, |it| drop(it.members.insert(ServerId(4), address(4))));
        let server = ServerId(4);
        assert_eq!(
            rejection(network),
            Rejection::NotAMember { server, is_logged }
        );
    }

    let why = rejection(with_foreign_disk());
    assert_matches!(&why, Rejection::OtherHistory { server: ServerId(1), conflict: Conflict::Foreign,
            theirs, own, .. } if theirs != own,
        "{why}");

    let mut network = Network::default();
    network.start(2, |_| ());
    network.start(1, |it| {
        it.members.get_mut(&ServerId(3)).unwrap().host = "node02".into();
    });
    let why = rejection(network);
    let text = "server 1 expects server 3 at this address, and this is server 2";
    assert_matches!(&why, Rejection::Other(it) if it.starts_with(text) && !it.contains("myid"),
        "{why}");
}

/// What node 1 of a cluster with data first sends to the election port of node 2.
fn handshake() -> Vec<u8> {
    let (disk, now) = (&mut serving().disks.remove(&1).unwrap(), Instant::ZERO);
    let mut node =
        Node::<Numbers>::start(settings(3), disk, now, now.since(Instant::ZERO)).unwrap();
    let mut sent = Vec::new();
    for _ in 0..100 {
        match node.poll() {
            Some(Output::Dial {
                link,
                to: ServerId(2),
                address: (_, 2),
            }) => node.step(now, Input::Connected { link }),
            Some(Output::Send { bytes, .. }) => sent.extend(bytes),
            Some(_) | None => node.step(now, Input::BatchEnd),
        }
    }
    sent
}

#[test]
fn swapped_ports_are_explained_without_the_servers_config_file() {
    let (disk, now) = (&mut zab_node::MemoryDisk::default(), Instant::ZERO);
    let mut node =
        Node::<Numbers>::start(settings(3), disk, now, now.since(Instant::ZERO)).unwrap();
    let (link, port, bytes) = (accepted_link(1), PeerPort::Quorum, &handshake());
    node.step(now, Input::Accepted { link, port });
    node.step(now, Input::Bytes { link, bytes });
    let why = std::iter::from_fn(|| node.poll()).find_map(|output| {
        let Output::Notice(Notice::PeerRejected(why)) = output else {
            return None;
        };
        Some(why.to_string())
    });
    let why = why.expect("the link is rejected");
    assert!(
        why.contains("swapped") && !why.contains("server.N"),
        "{why}"
    );
}

/// The first reason for which ZooKeeper server 2, with these other lines, rejects [`handshake`].
fn rejection_by_a_server(lines: &str, history: History) -> Option<Rejection> {
    let members =
        Membership::parse(&format!("server.2=node2:1:2\n{lines}version=200000000")).unwrap();
    let ensemble = Ensemble::Members(members.clone());
    let mut settings = zab_core::Settings::recommended(ServerId(2), ensemble, history);
    settings.reconfigurable = true;
    let (rng, now) = (ChaCha8Rng::seed_from_u64(1), Instant::ZERO);
    let mut links = Links::new(
        &settings,
        1,
        &members,
        (PeerAuthRules::default(), rng.clone()),
        now,
    );
    links.update_history(&Zab::start(settings, Recovered::default(), rng, now));
    links.on_accepted(now, accepted_link(1), PeerPort::Election);
    links.on_bytes(now, accepted_link(1), &handshake());
    std::iter::from_fn(|| links.poll_effect()).find_map(|effect| {
        let Effect::Rejected { why, .. } = effect else {
            return None;
        };
        Some(why)
    })
}

#[test]
fn a_server_rejects_an_observers_vote_and_a_peer_from_before_it_ran_alone() {
    assert_eq!(
        rejection_by_a_server("server.1=node1:1:2\n", History::default()),
        None
    );
    let why = rejection_by_a_server("server.1=node1:1:2:observer\n", History::default());
    assert_matches!(
        why,
        Some(Rejection::NotAVoter {
            server: ServerId(1),
            ..
        })
    );

    let mut alone = History::default();
    alone.begin_standalone(Some(ServerId(2)), zab_node::Zxid::ZERO);
    let why = rejection_by_a_server("", alone);
    assert_matches!(
        why,
        Some(Rejection::FormerPeer {
            server: ServerId(1),
            ..
        })
    );
}
