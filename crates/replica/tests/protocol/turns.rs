//! Long work is spread over turns, and other clients are served in between.

use crate::support::*;
use replica::Settings;
use replica::io::Input;
use std::time::Duration;
use zk_proto::{Request, SetWatches};

const BUDGET: usize = 256;
const ZNODES: usize = 300;

/// A server with a small budget, and the owner of many ephemeral znodes below `/q`.
fn with_large_session() -> (Standalone, Client) {
    let mut settings = Settings::from(config());
    settings.turn_budget = BUDGET;
    settings.config.four_letter_words = replica::FourLetterWords::All;
    let mut server = Standalone::start_on(Standalone::start().into_disk(), settings);
    let mut owner = server.connect();
    server.assert_ok(&mut owner, &create("/q", b"", 0));
    for number in 0..ZNODES {
        server.assert_ok(&mut owner, &create(&format!("/q/{number}"), b"", 1));
    }
    (server, owner)
}

fn queue(server: &mut Standalone, client: &mut Client, request: &Request<'_>) {
    let (conn, bytes) = (client.conn, &client.encode(request));
    server.input(Input::ClientBytes { conn, bytes });
}

/// Runs one turn, and checks that it is short.
fn turn(server: &mut Standalone) {
    let before = server.replica.work();
    server.input(Input::Timeout);
    server.input(Input::BatchEnd);
    assert!(server.replica.work() - before < 3 * BUDGET as u64);
}

#[test]
pub(crate) fn a_large_session_closes_in_slices_that_no_read_sees() {
    let (mut server, mut owner) = with_large_session();
    let (mut reader, mut pinger) = (server.connect(), server.connect());
    let before = server.replica.applied();
    queue(
        &mut server,
        &mut owner,
        &Request::Write(zk_types::Op::CloseSession),
    );
    for _ in 0..ZNODES {
        turn(&mut server);
    }
    server.run();
    assert!(server.replica.is_applying());
    // The last path in the transaction.
    queue(&mut server, &mut reader, &exists("/q/99", false));
    assert_eq!(server.ask(&mut pinger, &Request::Ping)[0].zxid(), before);
    let mut rounds = 0..100_000;
    while server.replica.is_applying() {
        assert!(rounds.next().is_some(), "the transaction never ends");
        turn(&mut server);
    }
    assert_eq!(server.receive_codes(&mut reader), [-101]);
    assert_eq!(server.replica.applied().0, before.0 + 1);
}

#[test]
pub(crate) fn writes_and_syncs_behind_a_large_close_see_its_deletions() {
    let (mut server, mut owner) = with_large_session();
    let (mut writer, mut syncer) = (server.connect(), server.connect());
    queue(
        &mut server,
        &mut owner,
        &Request::Write(zk_types::Op::CloseSession),
    );
    for request in [create("/q/7", b"", 0), delete("/q/7"), delete("/q")] {
        queue(&mut server, &mut writer, &request);
    }
    for _ in 0..ZNODES {
        turn(&mut server);
    }
    server.run();
    queue(&mut server, &mut syncer, &sync("/"));
    server.advance(Duration::ZERO);
    assert_eq!(server.receive_codes(&mut writer), [0, 0, 0]);
    assert_eq!(
        server.receive(&mut syncer)[0].zxid(),
        server.replica.applied()
    );
}

#[test]
fn a_cheap_read_overtakes_expensive_ones() {
    let (mut server, mut bystander) = with_large_session();
    let mut crowd: Vec<_> = (0..20).map(|_| server.connect()).collect();
    server.input(Input::Timeout);
    let before = server.replica.work();
    for client in &mut crowd {
        let path = Some("/q".into());
        queue(&mut server, client, &Request::GetAllChildrenNumber { path });
    }
    server.assert_ok(&mut bystander, &exists("/q", false));
    assert!(server.replica.work() - before < 5 * ZNODES as u64);
    for _ in &crowd {
        turn(&mut server);
    }
    for client in &mut crowd {
        assert_eq!(server.receive_codes(client), [0]);
    }
}

#[test]
fn long_answers_to_four_letter_words_are_complete() {
    let (mut server, mut owner) = with_large_session();
    let mut expected: Vec<_> = (0..ZNODES).map(|number| format!("/q/{number}")).collect();
    expected.sort();
    for path in &expected {
        server.assert_ok(&mut owner, &exists(path, true));
    }
    let mut answer = |word: &[u8]| {
        let conn = server.connect_raw();
        assert_eq!(server.send(conn, word), b"");
        assert_eq!(server.four_letters("ruok"), "imok");
        let mut rounds = 0..100_000;
        while server.replica.is_answering_word(conn) {
            assert!(rounds.next().is_some(), "the answer never ends");
            turn(&mut server);
        }
        String::from_utf8(server.send(conn, b"")).expect("it is text")
    };
    for word in [b"dump", b"wchc", b"wchp"] {
        let text = answer(word);
        let mut paths: Vec<_> = text
            .lines()
            .map(str::trim)
            .filter(|line| line.starts_with("/q/"))
            .collect();
        paths.sort_unstable();
        assert_eq!(paths, expected);
    }
}

#[test]
fn wchs_walks_no_watches_and_waits_for_no_listing() {
    let (mut server, mut owner) = with_large_session();
    for number in 0..ZNODES {
        server.assert_ok(&mut owner, &exists(&format!("/q/{number}"), true));
    }
    let (listing, summary) = (server.connect_raw(), server.connect_raw());
    assert_eq!(server.send(listing, b"wchp"), b"");
    assert_eq!(
        server.send(summary, b"wchs"),
        b"1 connections watching 300 paths\nTotal watches:300\n"
    );
}

#[test]
fn a_probe_overtakes_a_crowd_of_monitors_with_many_quotas() {
    let (mut server, mut client) = with_large_session();
    for number in 0..ZNODES {
        let quota = format!("/zookeeper/quota/n{number}");
        for (path, data) in [
            (format!("/n{number}"), ""),
            (quota.clone(), ""),
            (format!("{quota}/zookeeper_limits"), "count=5,bytes=-1"),
            (format!("{quota}/zookeeper_stats"), ""),
        ] {
            server.assert_ok(&mut client, &create(&path, data.as_bytes(), 0));
        }
    }
    let crowd: Vec<_> = (0..20).map(|_| server.connect_raw()).collect();
    let bytes = b"mntr";
    for &conn in &crowd {
        server.input(Input::ClientBytes { conn, bytes });
    }
    assert_eq!(server.four_letters("ruok"), "imok");
    assert!(server.replica.is_answering_word(crowd[19]));
    for conn in crowd {
        let text = String::from_utf8(server.send(conn, b"")).expect("it is text");
        assert!(
            text.contains("zk_n299_quota_count_limit_per_namespace\t5\n"),
            "{text}"
        );
        assert!(
            !text.contains("zk_non_mtls_remote_conn_count\t0\nzk_non_mtls_local_conn_count\t0")
        );
    }
}

#[test]
pub(crate) fn a_replay_does_not_visit_unrelated_changes() {
    let (mut server, mut client) = with_large_session();
    let relative_zxid = server.replica.applied().0.cast_signed();
    // The creates span two blocks of the index, and `/a-b` sorts between `/a` and its descendants.
    for paths in [&["/a"][..], &["/a-b", "/a/b", "/a/b/c"]] {
        for path in paths {
            server.assert_ok(&mut client, &create(path, b"", 0));
        }
        for _ in 0..4_500 {
            server.assert_ok(&mut client, &set("/q", b"", -1));
        }
    }
    let request = Request::SetWatches(SetWatches {
        relative_zxid,
        data: vec![],
        exist: vec![],
        child: vec![],
        persistent: vec![],
        persistent_recursive: vec!["/a".into(), "/a/b".into()],
    });
    let mut replay = || {
        let before = server.replica.work();
        queue(&mut server, &mut client, &request);
        server.advance(Duration::ZERO);
        server.run();
        let received = server.receive(&mut client);
        let events: Vec<_> = received
            .iter()
            .filter(|one| one.is_event())
            .map(event_of)
            .collect();
        assert_eq!(
            events,
            ["NodeCreated /a", "NodeCreated /a/b", "NodeCreated /a/b/c"]
        );
        server.replica.work() - before
    };
    replay();
    assert!(replay() < 200);
}

#[test]
fn a_short_list_of_long_names_is_expensive() {
    let (mut server, mut owner) = with_large_session();
    server.assert_ok(
        &mut owner,
        &create(&format!("/{}", "n".repeat(40_000)), b"", 0),
    );
    let mut crowd: Vec<_> = (0..20).map(|_| server.connect()).collect();
    let before = server.replica.work();
    for client in &mut crowd {
        queue(&mut server, client, &get_children("/", false));
    }
    assert!(server.replica.work() - before < 3 * BUDGET as u64);
}

#[test]
fn pipelined_writes_are_limited_by_the_sum_of_their_operations() {
    let Request::Write(write) = set("/", b"", -1) else {
        unreachable!()
    };
    let multi = |length| Request::Write(zk_types::Op::Multi(vec![write.clone(); length]));
    for (length, admitted) in [(1, 50), (1_000, 1)] {
        let mut server = Standalone::start();
        let mut client = server.connect();
        queue(&mut server, &mut client, &multi(1_000));
        for _ in 0..50 {
            queue(&mut server, &mut client, &multi(length));
        }
        server.input(Input::Timeout);
        server.input(Input::BatchEnd);
        let proposed = server.replica.summary().last.0 - server.replica.applied().0;
        assert_eq!(proposed, 1 + admitted);
    }
}
