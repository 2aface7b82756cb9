//! Passwords and Kerberos tickets between servers. Source: `operations.md` §10.3.

use crate::support::*;
use quorum_proto::{Handshake, Hello, PeerFrame, PortKind};
use replica::auth::{Password, PeerAuthRules};
use replica::io::{Input, Output};
use replica::{Notice, PeerPort, Replica, Settings, accepted_link};
use std::time::Duration;
use zab_core::Role;
use zk_types::{Instant, Membership, ServerId, Zxid};

fn credentials(password: &str) -> (String, Password) {
    ("zk".to_owned(), Password(password.to_owned()))
}

pub(crate) fn rules(login: Option<&str>, required: bool) -> PeerAuthRules {
    let mut rules = PeerAuthRules::default();
    rules.users = [credentials("secret")].into();
    rules.login = login.map(credentials);
    rules.required = required;
    rules
}

fn restart(ensemble: &mut Ensemble, index: usize, rules: PeerAuthRules) {
    ensemble.stop_server(index);
    ensemble.set_peer_auth(index, rules);
    ensemble.start_server(index);
}

#[test]
fn passwords_can_be_enforced_by_rolling_restarts() {
    let mut ensemble = Ensemble::start(3, NO_SNAPSHOTS, 1);
    for rules in [
        rules(None, false),
        rules(Some("secret"), false),
        rules(Some("secret"), true),
    ] {
        for index in 0..3 {
            restart(&mut ensemble, index, rules.clone());
            ensemble.wait_until_all_serve();
        }
    }

    // Without the password, an empty server stays empty.
    for login in [None, Some("wrong")] {
        assert_stays_empty(&mut ensemble, rules(login, false));
    }
    restart(&mut ensemble, 2, rules(Some("secret"), true));
    ensemble.wait_until_all_serve();
}

/// The last server loses its disk, and gets nothing from the others while it has these rules.
fn assert_stays_empty(ensemble: &mut Ensemble, rules: PeerAuthRules) {
    ensemble.stop_server(2);
    *ensemble.disk(2) = MemoryDisk::default();
    ensemble.set_peer_auth(2, rules);
    ensemble.start_server(2);
    ensemble.advance(Duration::from_secs(10));
    let outsider = ensemble.replicas().nth(2).expect("all run");
    assert_eq!(
        (outsider.role(), outsider.applied()),
        (Role::Looking, Zxid::ZERO)
    );
    let mut served = ensemble.replicas().take(2);
    assert!(served.all(|replica| replica.role() != Role::Looking));
}

#[test]
fn an_ensemble_goes_from_passwords_to_tickets_server_by_server() {
    let mut ensemble = Ensemble::start(3, NO_SNAPSHOTS, 1);
    let accepting_both = |login| {
        let mut rules = rules(login, true);
        rules.realm = Some("R".to_owned());
        rules
    };
    let mut sending_tickets = accepting_both(None);
    sending_tickets.service = Some("zkquorum/_HOST@R".to_owned());
    let mut requiring_tickets = sending_tickets.clone();
    requiring_tickets.users.clear();
    for rules in [
        rules(None, false),
        rules(Some("secret"), false),
        accepting_both(Some("secret")),
        sending_tickets,
        requiring_tickets.clone(),
    ] {
        for index in 0..3 {
            restart(&mut ensemble, index, rules.clone());
            ensemble.wait_until_all_serve();
        }
    }

    // The others accept neither a password nor another host's ticket.
    assert_stays_empty(&mut ensemble, rules(Some("secret"), false));
    ensemble.set_principal(2, "zkquorum/elsewhere@R");
    assert_stays_empty(&mut ensemble, requiring_tickets.clone());
    ensemble.set_principal(2, "zkquorum/host2@R");
    restart(&mut ensemble, 2, requiring_tickets);
    ensemble.wait_until_all_serve();
}

/// Otherwise an unauthenticated peer could tie up memory by sending part of a large frame.
#[test]
fn inbound_links_have_tight_frame_limits() {
    let mut settings = Settings::from(config());
    let members = Membership::parse("server.1=a:1:2\nserver.2=b:1:2");
    settings.members = members.expect("they are well formed");
    let now = Instant::from_millis(1);
    let started = Replica::start(settings, &mut MemoryDisk::default(), now, wall(now));
    let mut replica = started.expect("it starts");
    let poll_closed = |replica: &mut Replica| {
        let outputs = std::iter::from_fn(|| replica.poll());
        let mut is_closed = false;
        for output in Vec::from_iter(outputs) {
            is_closed |= matches!(output, Output::PeerClose { .. });
            // Nobody answers the callback, which admits the sender.
            if let Output::PeerDial { link, .. } = output
                && replica.links().is_callback(link)
            {
                replica.step(now, wall(now), Input::PeerClosed { link });
                let mut outputs = std::iter::from_fn(|| replica.poll());
                is_closed |= outputs.any(|output| matches!(output, Output::PeerClose { .. }));
            }
        }
        is_closed
    };
    poll_closed(&mut replica);
    for (number, (port, sends_handshake, length, is_refused)) in (0..).zip([
        (PortKind::Election, false, 2_000_u32, true),
        (PortKind::Quorum, false, 2_000, true),
        (PortKind::Election, true, 2_000, true),
        (PortKind::Quorum, true, 2 << 20, true),
        (PortKind::Quorum, true, 1 << 20, false),
    ]) {
        let mut bytes = Vec::new();
        if sends_handshake {
            let hello = Hello {
                sender: ServerId(2),
                storage: 7,
                recipient: ServerId(1),
                port,
            };
            PeerFrame::Handshake(Handshake::new(hello)).encode(&mut bytes);
        }
        bytes.extend_from_slice(&length.to_be_bytes());
        let link = accepted_link(number);
        let port = match port {
            PortKind::Election => PeerPort::Election,
            PortKind::Quorum => PeerPort::Quorum,
        };
        replica.step(now, wall(now), peer_accepted(link, port));
        assert!(!poll_closed(&mut replica));
        let bytes = &bytes;
        replica.step(now, wall(now), Input::PeerBytes { link, bytes });
        assert_eq!(poll_closed(&mut replica), is_refused, "case {number}");
    }
}

#[test]
fn a_rejection_distinguishes_observers_from_non_members() {
    let mut settings = Settings::from(config());
    let members = Membership::parse("server.1=a:1:2\nserver.2=b:1:2:observer\nserver.3=c:1:2");
    settings.members = members.expect("they are well formed");
    let now = Instant::from_millis(1);
    let started = Replica::start(settings, &mut MemoryDisk::default(), now, wall(now));
    let mut replica = started.expect("it starts");
    for (sender, cause) in [(2, "is an observer here"), (4, "is not a member")] {
        let hello = Hello {
            sender: ServerId(sender),
            storage: 7,
            recipient: ServerId(1),
            port: PortKind::Election,
        };
        let mut bytes = Vec::new();
        PeerFrame::Handshake(Handshake::new(hello)).encode(&mut bytes);
        let (link, port) = (accepted_link(sender), PeerPort::Election);
        while replica.poll().is_some() {}
        replica.step(now, wall(now), peer_accepted(link, port));
        while replica.poll().is_some() {}
        let bytes = &bytes;
        replica.step(now, wall(now), Input::PeerBytes { link, bytes });
        let outputs = std::iter::from_fn(|| replica.poll());
        let reported = outputs.filter_map(|output| {
            if let Output::Notice(Notice::PeerRejected { why: what, .. }) = output {
                Some(what)
            } else {
                None
            }
        });
        let reported: Vec<String> = reported.collect();
        assert!(
            reported.len() == 1 && reported[0].contains(cause),
            "{reported:?}"
        );
    }
}
