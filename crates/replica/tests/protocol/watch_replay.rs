//! Persistent watches are sent what they missed while their client was disconnected.

use crate::support::*;
use replica::{LocalSessions, Notice, Settings};
use std::borrow::Cow;
use zk_proto::{Request, SetWatches};
use zk_types::Zxid;

/// A request that resumes watches after the server's present zxid.
fn resume_from_now(server: &Standalone) -> SetWatches<'static> {
    SetWatches {
        relative_zxid: server.replica.applied().0.cast_signed(),
        data: vec![Cow::Borrowed(SetWatches::GAP_PATH)],
        exist: vec![],
        child: vec![],
        persistent: vec![],
        persistent_recursive: vec!["/p".into()],
    }
}

fn replayed(server: &mut Standalone, listener: &Client, watches: SetWatches<'_>) -> Vec<String> {
    let mut client = server
        .connect_as(listener.session, &listener.password)
        .expect("the session is live");
    let received = server.ask(&mut client, &Request::SetWatches(watches));
    let (reply, events) = received.split_last().expect("a reply");
    assert_eq!(reply.err(), 0);
    events.iter().map(|event| event_of(event).into()).collect()
}

fn gaps(server: &mut Standalone) -> Vec<Zxid> {
    let notices = std::iter::from_fn(|| server.next_notice());
    let gaps = notices.filter_map(|notice| {
        let Notice::WatchGap { since, .. } = notice else {
            return None;
        };
        Some(since)
    });
    gaps.collect()
}

const GAP: &str = "NodeDeleted /zookeeper/vivarium-watch-gap";

#[test]
fn a_thousand_missed_changes_are_replayed_in_order() {
    let mut server = Standalone::start();
    let (writer, listener) = (server.connect().conn, server.connect());
    server.create_node(writer, "/p");
    let watches = resume_from_now(&server);
    server.create_node(writer, "/pp");
    let paths: Vec<String> = (0..1_000).map(|number| format!("/p/{number}")).collect();
    for path in &paths {
        server.create_node(writer, path);
    }
    let expected: Vec<String> = paths
        .iter()
        .map(|path| format!("NodeCreated {path}"))
        .collect();
    assert_eq!(replayed(&mut server, &listener, watches), expected);
    assert_eq!(gaps(&mut server), []);
}

#[test]
fn a_replayed_event_also_fires_the_one_shot_watches_on_its_path() {
    let mut server = Standalone::start();
    let (writer, listener) = (server.connect().conn, server.connect());
    server.create_node(writer, "/p");
    let watches = SetWatches {
        data: vec!["/p".into()],
        child: vec!["/p".into()],
        persistent: vec!["/p".into()],
        persistent_recursive: vec![],
        ..resume_from_now(&server)
    };
    server.create_node(writer, "/p/a");
    server.set_data(writer, "/p", "x");
    let expected = ["NodeChildrenChanged /p", "NodeDataChanged /p"];
    assert_eq!(replayed(&mut server, &listener, watches), expected);
}

#[test]
pub(crate) fn the_acl_at_the_time_of_a_change_filters_its_replay() {
    let mut server = Standalone::start();
    let (writer, listener) = (server.connect().conn, server.connect());
    server.create_node(writer, "/p");
    let watches = resume_from_now(&server);
    let unreadable = acl(&[(PERM_ALL & !PERM_READ, "world", "anyone")]);
    let create = [text("/p/s"), text(""), unreadable, int(0)];
    server.call_ok(writer, CREATE, &create);
    server.call_ok(writer, SET_ACL, &[text("/p/s"), world_acl(), int(-1)]);
    server.set_data(writer, "/p/s", "x");
    assert_eq!(
        replayed(&mut server, &listener, watches),
        ["NodeDataChanged /p/s"]
    );
}

#[test]
fn changes_older_than_the_history_are_a_gap_and_the_rest_is_still_replayed() {
    for (bytes, kept) in [(0, 0..1), (1_000, 10..40)] {
        let mut settings = Settings::from(config());
        settings.watch_history_bytes = bytes;
        let mut server = Standalone::start_on(Default::default(), settings);
        let (writer, listener) = (server.connect().conn, server.connect());
        server.create_node(writer, "/p");
        let watches = resume_from_now(&server);
        let since = server.replica.applied();
        for _ in 0..100 {
            server.set_data(writer, "/p", "x");
        }
        let mut events = replayed(&mut server, &listener, watches);
        assert_eq!(events.pop().as_deref(), Some(GAP));
        assert!(kept.contains(&events.len()), "{events:?}");
        assert_eq!(gaps(&mut server), [since]);
    }
}

#[test]
pub(crate) fn nothing_from_before_a_session_is_replayed() {
    for local_sessions in [LocalSessions::Never, LocalSessions::Always] {
        let mut ensemble = Ensemble::start_with(3, NO_SNAPSHOTS, 1, |config| {
            config.sessions.local = local_sessions;
        });
        let mut writer = connect(&mut ensemble, 0);
        ensemble.ask(0, &mut writer, &create("/p", b"", 0));
        let mut listener = connect(&mut ensemble, 1);
        ensemble.ask(0, &mut writer, &create("/p/later", b"", 0));
        let server = if local_sessions == LocalSessions::Never {
            2
        } else {
            1
        };
        assert_eq!(
            resume_from_zero(&mut ensemble, server, &mut listener),
            ["NodeCreated /p/later"]
        );
    }
}

#[test]
pub(crate) fn a_client_that_only_pings_gets_recent_events_again_but_no_old_ones() {
    let mut ensemble = Ensemble::start(3, NO_SNAPSHOTS, 1);
    let mut writer = connect(&mut ensemble, 0);
    let mut listener = connect(&mut ensemble, 0);
    resume_from_zero(&mut ensemble, 0, &mut listener);
    // The timeout is eight ticks, so only the last event is younger than the client's read timeout.
    for (path, ticks) in [("/p", 2), ("/p/recent", 5)] {
        ensemble.ask(0, &mut writer, &create(path, b"", 0));
        assert_eq!(ensemble.receive(0, &mut listener).len(), 1);
        for _ in 0..ticks {
            ensemble.advance(TICK);
            ensemble.ask(0, &mut listener, &Request::Ping);
            ensemble.ask(0, &mut writer, &Request::Ping);
        }
    }
    for server in 0..3 {
        assert_eq!(
            resume_from_zero(&mut ensemble, server, &mut listener),
            ["NodeCreated /p/recent"]
        );
    }
}

/// Reconnects, and restores a recursive watch without asking about gaps, as the Java client does.
fn resume_from_zero(ensemble: &mut Ensemble, server: usize, client: &mut Client) -> Vec<String> {
    *client = ensemble
        .connect(server, client.session, &client.password)
        .expect("the session is live");
    let watches = SetWatches {
        relative_zxid: 0,
        data: vec![],
        exist: vec![],
        child: vec![],
        persistent: vec![],
        persistent_recursive: vec!["/p".into()],
    };
    let received = ensemble.ask(server, client, &Request::SetWatches(watches));
    let events = received.iter().filter(|frame| frame.is_event());
    events.map(|event| event_of(event).into()).collect()
}
