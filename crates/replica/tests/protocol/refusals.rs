//! The notices that name the setting or limit behind a refusal.

use crate::support::*;
use replica::io::Input;
use replica::{Config, FourLetterWords, LocalSessions, Notice, ReconfigRules, Settings};
use std::time::Duration;
use zk_proto::{AuthPacket, Reconfig, Request};
use zk_types::{KeeperOp, Op};

fn explanations(notices: &mut Vec<Notice>) -> Vec<String> {
    let is_refusal = |it: &Notice| matches!(it, Notice::Refused { .. }) && it.is_warning();
    let refusals = notices.drain(..).filter(is_refusal);
    refusals.map(|notice| notice.to_string()).collect()
}

/// Asserts that there are refusals, and that each has this text. Removes all notices.
#[track_caller]
pub(crate) fn assert_explained(notices: &mut Vec<Notice>, text: &str) {
    let lines = explanations(notices);
    let is_explained = !lines.is_empty() && lines.iter().all(|line| line.contains(text));
    assert!(is_explained, "{lines:?}");
}

fn start(change: impl FnOnce(&mut Config)) -> (Standalone, Client) {
    let mut config = config();
    change(&mut config);
    let mut server = Standalone::start_on(MemoryDisk::default(), config);
    let client = server.connect();
    (server, client)
}

/// Sends a request that may be large, and discards its reply.
fn send(server: &mut Standalone, client: &mut Client, request: &Request<'_>) {
    let bytes = client.encode(request);
    server.deliver(client.conn, &bytes);
    server.run();
    server.advance(Duration::from_millis(100));
    let sent = server.sent.remove(&client.conn).unwrap_or_default();
    server.report_sent(client.conn, sent.len());
}

fn multi(parts: Vec<Request<'_>>) -> Request<'_> {
    let ops = parts.into_iter().map(|request| {
        let Request::Write(op) = request else {
            panic!("a multi has only writes");
        };
        op
    });
    Request::Write(Op::Multi(ops.collect()))
}

fn remove(servers: &str) -> Request<'_> {
    Request::Reconfig(Reconfig {
        joining: None,
        leaving: Some(servers.into()),
        members: None,
        config_version: -1,
    })
}

#[test]
fn a_hard_quota_is_named_with_the_limit_that_refuses() {
    let (mut server, mut client) = start(|config| config.enforce_quota = true);
    let limits = b"countHardLimit=2;byteHardLimit=5";
    for request in [
        create("/team", b"", 0),
        create("/zookeeper/quota/team", b"", 0),
        create("/zookeeper/quota/team/zookeeper_limits", limits, 0),
        create("/zookeeper/quota/team/zookeeper_stats", b"", 0),
        create("/team/a", b"", 0),
    ] {
        server.assert_ok(&mut client, &request);
    }
    server.assert_code(&mut client, &create("/team/b", b"", 0), QUOTA_EXCEEDED);
    let line = format!(
        "session {} for /team/b: /team would exceed its hard quota of 2 znodes",
        client.session
    );
    assert_explained(&mut server.notices, &line);
    let parts = vec![create("/other", b"", 0), set("/team/a", b"123456", -1)];
    server.ask(&mut client, &multi(parts));
    let line = "for /team/a: /team would exceed its hard quota of 5 bytes";
    assert_explained(&mut server.notices, line);
    server.assert_code(&mut client, &create("/team/a", b"", 0), NODE_EXISTS);
    assert_eq!(explanations(&mut server.notices), [""; 0]);
}

#[test]
pub(crate) fn the_end_of_the_sequence_numbers_is_announced_once_a_minute_and_then_named() {
    let mut settings = Settings::from(config());
    settings.root_age = i32::MAX - 2;
    let mut server = Standalone::start_on(MemoryDisk::default(), settings);
    let next = create("/lock-", b"", 2);
    for (pause_s, left) in [(0, Some(2)), (58, None), (3, Some(0))] {
        server.advance(Duration::from_secs(pause_s));
        let mut client = server.connect();
        server.assert_ok(&mut client, &next);
        let warnings = server
            .notices
            .drain(..)
            .filter(|it| matches!(it, Notice::HighSequence(_)));
        let starts = warnings.map(|it| (it.is_warning(), it.to_string()[..14].to_owned()));
        let expected = left.map(|left| (true, format!("/ has {left} of its")));
        assert_eq!(Vec::from_iter(starts), expected.as_slice());
    }
    let mut client = server.connect();
    server.assert_code(&mut client, &next, BAD_ARGUMENTS);
    assert_explained(&mut server.notices, "for /lock-: the parent has used all");
}

#[test]
fn the_limit_on_the_rate_of_new_quotas_is_named() {
    let (mut server, mut client) = start(|_| {});
    let children: Vec<String> = (0..5_000).map(|at| format!("/many/{at}")).collect();
    let paths = ["/many", "/zookeeper/quota/many"]
        .into_iter()
        .chain(children.iter().map(String::as_str));
    send(
        &mut server,
        &mut client,
        &multi(paths.map(|path| create(path, b"", 0)).collect()),
    );
    let limits = "/zookeeper/quota/many/zookeeper_limits";
    let toggles = (0..1_000).flat_map(|_| [create(limits, b"", 0), delete(limits)]);
    send(&mut server, &mut client, &multi(toggles.collect()));
    assert_explained(&mut server.notices, "a new quota counts its subtree");
}

#[test]
fn an_overload_by_writes_that_wait_for_the_disk_is_named() {
    let mut settings = Settings::from(Config {
        frame_bytes_max: 8_192,
        connections_per_ip_max: 0,
        ..config()
    });
    settings.memory_limit = Some(512 << 10);
    let mut server = Standalone::start_on(MemoryDisk::default(), settings);
    let clients: Vec<Client> = (0..400).map(|_| server.connect()).collect();
    for mut client in clients {
        let bytes = client.encode(&set("/", &[0; 180], -1));
        server.deliver(client.conn, &bytes);
        server.input(Input::BatchEnd);
    }
    server.run();
    assert_explained(
        &mut server.notices,
        "the writes in progress take too much memory",
    );
}

#[test]
fn sizes_are_named_and_long_paths_are_cut() {
    let (mut server, mut client) = start(|config| config.frame_bytes_max = 8_192);
    server.assert_code(&mut client, &create("/a", &[0; 8_105], 0), BAD_ARGUMENTS);
    assert_explained(&mut server.notices, "at most 8104 bytes");
    let path = format!("/{}", "é".repeat(3_000));
    let record = [text(path), acl(&[(PERM_ALL, "x509", "CN=a")]), int(-1)];
    server.call_fails(client.conn, SET_ACL, &record, INVALID_ACL);
    let lines = explanations(&mut server.notices);
    assert!(lines[0].len() < 1_300 && lines[0].contains("é…: "));
    server.assert_ok(&mut client, &get("/keeper/feature_flags", false));
    send(&mut server, &mut client, &create("/a", &[0; 9_000], 0));
    assert_explained(&mut server.notices, "jute.maxbuffer, which is 8192");
}

#[test]
fn disabled_ttls_are_named() {
    let (mut server, client) = start(|config| config.extended_types = false);
    let record = [text("/t"), text(""), world_acl(), int(TTL), long(1_000)];
    server.call_fails(client.conn, CREATE_TTL, &record, UNIMPLEMENTED);
    assert_explained(&mut server.notices, "extendedTypesEnabled");
}

#[test]
fn an_acl_scheme_that_is_not_offered_is_named_without_the_id() {
    let (mut server, client) = start(|config| {
        (config.auth.digest, config.auth.sasl) = (None, None);
    });
    let mut refuse = |entries: &[(i32, &str, &str)]| {
        let record = [text("/a"), text(""), acl(entries), int(0)];
        server.call_fails(client.conn, CREATE, &record, INVALID_ACL);
        explanations(&mut server.notices).concat()
    };
    for (scheme, setting) in [
        ("digest", "DigestAuthenticationProvider.enabled"),
        ("sasl", "sasl.usersFile"),
        ("x509", "secureClientPort"),
        ("s3cret", "unknown scheme"),
    ] {
        let line = refuse(&[(PERM_ALL, scheme, "bob:s3cret")]);
        assert!(line.contains(setting) && !line.contains("s3cret"), "{line}");
    }
    let many: Vec<_> = (0..1_025).map(|perms| (perms, "world", "anyone")).collect();
    assert!(refuse(&many).contains("at most 1024 entries"));
    assert_eq!(refuse(&[(PERM_ALL, "world", "nobody")]), "");
}

#[test]
fn the_limit_on_a_sessions_ephemerals_is_named() {
    let (mut server, mut client) = start(|_| {});
    let path = format!("/{}", "e".repeat(1_000_000));
    let request = create(&path, b"", EPHEMERAL_SEQUENTIAL);
    for _ in 0..34 {
        send(&mut server, &mut client, &request);
    }
    assert_explained(&mut server.notices, "at most 32 MiB");
}

#[test]
fn a_recursive_delete_is_reported_only_at_the_servers_own_limit() {
    let (mut server, mut client) = start(|_| {});
    server.assert_ok(&mut client, &get("/keeper/feature_flags", false));
    let child = format!("/r/{}", "c".repeat(600_000));
    for (path, flags) in [("/r", 0), (&*child, SEQUENTIAL), (&*child, SEQUENTIAL)] {
        send(&mut server, &mut client, &create(path, b"", flags));
    }
    let delete = |nodes_max| {
        let path = Some("/r".into());
        Request::Write(Op::Keeper(KeeperOp::DeleteRecursive { path, nodes_max }))
    };
    send(&mut server, &mut client, &delete(1));
    assert_eq!(explanations(&mut server.notices), [""; 0]);
    send(&mut server, &mut client, &delete(10));
    assert_explained(&mut server.notices, "for /r: a recursive delete");
}

#[test]
fn the_settings_that_prevent_a_reconfiguration_are_named() {
    let checked = ReconfigRules::Checked { voters_min: 2 };
    for (rules, setting) in [
        (ReconfigRules::Disabled, "reconfigEnabled"),
        (checked, "a standalone server"),
    ] {
        let (mut server, mut client) = start(|config| config.reconfig = rules);
        server.ask(&mut client, &remove("2"));
        assert_explained(&mut server.notices, setting);
    }
    let mut ensemble = Ensemble::start_with(3, NO_SNAPSHOTS, 1, |config| {
        config.reconfig = ReconfigRules::Checked { voters_min: 2 };
        config.skip_acl = true;
    });
    ensemble.advance(TICK);
    let leader = ensemble.leader();
    let mut client = connect(&mut ensemble, leader);
    ensemble.ask(leader, &mut client, &remove("1,2,3"));
    assert_eq!(explanations(&mut ensemble.notices(leader)), [""; 0]);
    ensemble.ask(leader, &mut client, &remove("2,3"));
    assert_explained(&mut ensemble.notices(leader), "standaloneEnabled=false");
}

#[test]
fn the_leader_explains_a_write_of_a_followers_client() {
    let mut ensemble = Ensemble::start_with(3, NO_SNAPSHOTS, 1, |config| {
        config.sessions.local = LocalSessions::Always;
    });
    ensemble.advance(TICK);
    let leader = ensemble.leader();
    let follower = (leader + 1) % 3;
    let mut client = connect(&mut ensemble, follower);
    ensemble.ask(follower, &mut client, &create("/e", b"", EPHEMERAL));
    let setting = "localSessionsUpgradingEnabled";
    assert_explained(&mut ensemble.notices(leader), setting);
}

#[test]
fn refused_credentials_are_explained_and_not_quoted() {
    let auth = |scheme: &'static str, credentials: String| {
        Request::Auth(AuthPacket {
            scheme: Some(scheme.into()),
            auth: Some(credentials.into_bytes().into()),
        })
    };
    let (mut server, mut client) = start(|_| {});
    server.ask(&mut client, &auth("s3cret", "s3cret".into()));
    assert!(!format!("{:?}", server.notices).contains("s3cret"));
    assert_explained(&mut server.notices, "the scheme of its credentials");
    let mut client = server.connect();
    for user in 0..64 {
        server.ask(&mut client, &auth("digest", format!("{user}:pw")));
    }
    assert_explained(&mut server.notices, "at most 64 identities");
    assert!(server.connect_as(client.session, &[1; 16]).is_none());
    assert_explained(&mut server.notices, "vivarium.sessionSecretsFile");
}

#[test]
fn a_word_outside_the_whitelist_is_named() {
    let (mut server, _) = start(|config| {
        config.four_letter_words = FourLetterWords::Only(Vec::new());
    });
    server.four_letters("srvr");
    server.four_letters("ruok");
    let line = "from 127.0.0.1: the four-letter word `ruok` is not in 4lw.commands.whitelist";
    assert_explained(&mut server.notices, line);
}
