//! A server names the mistakes of its shell, and never blames a correct one.

use crate::stale_members::membership;
use crate::support::*;
use replica::io::{Input, Output};
use replica::{LinkId, Notice, PeerPort, Replica, ServerId, Settings, ShellMistake};
use std::time::Duration;
use wal::{Directory, FreeSpace};
use zk_proto::Request;

const SECOND: Duration = Duration::from_secs(1);

/// With the shipped timeouts. The fixture passes `ClientSent` only when a test asks for it.
fn start() -> Standalone {
    Standalone::start_on(MemoryDisk::default(), shipped())
}

fn shipped() -> Settings {
    let mut settings = Settings::new(ServerId(1));
    settings.config.seed = [7; 32];
    settings
}

fn mistakes(notices: &[Notice]) -> Vec<ShellMistake> {
    let mut mistakes = Vec::new();
    for notice in notices {
        if let Notice::ShellMistake(mistake) = notice {
            mistakes.push(*mistake);
        }
    }
    mistakes
}

fn keep_alive(server: &mut Standalone, client: &mut Client, seconds: u32) {
    for _ in 0..seconds {
        server.advance(SECOND);
        server.assert_ok(client, &Request::Ping);
    }
}

#[test]
#[should_panic(expected = "number accepted links with accepted_link")]
fn a_link_number_of_the_shells_own_is_named() {
    let mut ensemble = Ensemble::start(3, NO_SNAPSHOTS, 1);
    ensemble.input(0, peer_accepted(LinkId(2), PeerPort::Election));
}

/// Checks a standalone server and a member, whose shell passes one input at each deadline.
fn assert_named(input: fn() -> Input<'static>, expected: &[ShellMistake]) {
    for members in [Default::default(), membership(&[1, 2, 3], &[])] {
        let mut settings = shipped();
        settings.members = members;
        let (mut disk, mut now) = (MemoryDisk::default(), replica::Instant::ZERO);
        let mut server = Replica::start(settings, &mut disk, now, wall(now)).expect("it starts");
        let mut notices = Vec::new();
        while now.as_millis() < 60_000 {
            while let Some(output) = server.poll() {
                if let Output::Notice(notice) = output {
                    notices.push(notice);
                }
            }
            let deadline = server.next_deadline().expect("a timer runs");
            now = deadline.max(now + Duration::from_millis(100));
            server.step(now, wall(now), input());
        }
        assert_eq!(mistakes(&notices), expected);
    }
}

#[test]
fn a_missing_batch_end_is_named_once() {
    assert_named(|| Input::Timeout, &[ShellMistake::NoBatchEnd]);
}

#[test]
fn a_missing_timeout_is_named_once() {
    assert_named(|| Input::BatchEnd, &[ShellMistake::NoTimeout]);
}

#[test]
fn a_late_first_timeout_is_no_mistake_and_ends_the_check() {
    let mut server = start();
    for pause in 0..20 {
        server.now += SECOND * 3_600;
        (0..100).for_each(|_| server.input(Input::BatchEnd));
        if pause == 2 {
            server.input(Input::Timeout);
        }
    }
    assert_eq!(mistakes(&server.notices), []);
}

#[test]
fn pauses_and_spurious_timeouts_are_no_mistake() {
    let mut server = start();
    for _ in 0..10 {
        for _ in 0..3 {
            server.now += SECOND * 3_600;
            (0..100).for_each(|_| server.input(Input::Timeout));
        }
        server.run();
    }
    assert_eq!(mistakes(&server.notices), []);
}

#[test]
fn a_missing_client_sent_is_named_once() {
    let mut server = start();
    let mut client = server.connect();
    keep_alive(&mut server, &mut client, 1);
    assert_eq!(mistakes(&server.notices), []);
    keep_alive(&mut server, &mut client, 4);
    assert_eq!(mistakes(&server.notices), [ShellMistake::NoClientSent]);
    let mut client = server.connect();
    keep_alive(&mut server, &mut client, 30);
    assert_eq!(mistakes(&server.notices), [ShellMistake::NoClientSent]);
    let advice = ShellMistake::NoClientSent.to_string();
    assert!(advice.contains("pass `Input::ClientSent`"));
}

#[test]
fn a_missing_client_sent_is_named_before_a_silent_client_expires() {
    let mut server = start();
    server.connect();
    server.advance(SECOND * 9);
    assert_eq!(mistakes(&server.notices), [ShellMistake::NoClientSent]);
}

#[test]
fn a_missing_client_sent_is_named_although_clients_reconnect() {
    let mut server = start();
    for _ in 0..4 {
        let mut client = server.connect();
        keep_alive(&mut server, &mut client, 2);
        server.input(Input::ClientClosed { conn: client.conn });
    }
    assert_eq!(mistakes(&server.notices), [ShellMistake::NoClientSent]);
}

#[test]
fn a_slow_reader_as_the_only_client_is_no_mistake() {
    let mut server = start();
    let mut client = server.connect();
    server.report_sent(client.conn, 1);
    keep_alive(&mut server, &mut client, 60);
    assert_eq!(mistakes(&server.notices), []);
}

#[test]
fn a_pause_before_the_first_client_sent_is_no_mistake() {
    let mut server = start();
    let mut client = server.connect();
    (0..100).for_each(|_| server.run());
    server.now += SECOND * 8;
    (0..100).for_each(|_| server.run());
    server.report_sent(client.conn, 41);
    keep_alive(&mut server, &mut client, 10);
    assert_eq!(mistakes(&server.notices), []);
}

#[test]
fn connections_that_end_before_a_write_are_no_mistake() {
    let mut server = start();
    for _ in 0..20 {
        assert!(!server.four_letters("srvr").is_empty());
        server.advance(SECOND);
        let conn = server.connect().conn;
        server.run();
        server.input(Input::ClientClosed { conn });
        server.advance(SECOND);
    }
    assert_eq!(mistakes(&server.notices), []);
}

#[test]
fn a_full_disk_stops_a_member() {
    let free = FreeSpace::new(Directory::Log, 1, 0).while_log_waits();
    let mut ensemble = Ensemble::start(3, NO_SNAPSHOTS, 1);
    let leader = ensemble.leader();
    let mut client = connect(&mut ensemble, leader);
    ensemble.set_hung(Some(leader));
    ensemble.ask(leader, &mut client, &create("/a", b"", 0));
    let now = ensemble.now;
    let server = ensemble.replica(leader);
    server.step(now, wall(now), Input::DiskFull(free));
    let outputs: Vec<Output> = std::iter::from_fn(|| server.poll()).collect();
    let stops = matches!(outputs[..], [Output::OutOfSpace(Directory::Log)]);
    assert!(stops, "{outputs:?}");
}
