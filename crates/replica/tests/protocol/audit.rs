//! Entries of the audit log. Source: `operations.md` §11.

use crate::support::*;
use replica::{AuditEntry, Notice, Settings};
use std::time::Duration;
use zk_proto::{AuthPacket, Request};
use zk_types::{Op, Perms, RawAcl};

fn server() -> Standalone {
    let mut settings = Settings::from(config());
    settings.audits = true;
    Standalone::start_on(MemoryDisk::default(), settings)
}

/// The new entries, as Apache writes them, without the session.
fn lines(server: &mut Standalone) -> Vec<String> {
    let notices = std::iter::from_fn(|| server.next_notice());
    let line = |entry: AuditEntry| {
        let fields = entry.fields("zookeeper");
        let fields: Vec<String> = fields
            .map(|(name, value)| format!("{name}={value}"))
            .collect();
        assert!(fields[0].starts_with("session=0x"), "{fields:?}");
        fields[1..].join(" ")
    };
    let mut lines = Vec::new();
    for notice in notices {
        if let Notice::Audit(entry) = notice {
            lines.push(line(entry));
        }
    }
    lines
}

#[test]
fn each_change_is_an_entry_with_its_outcome() {
    let mut server = server();
    let mut client = server.connect();
    let prefix = "user=127.0.0.1 ip=127.0.0.1";
    for (request, line) in [
        (
            create("/a", b"", 0),
            "operation=create znode=/a znode_type=persistent result=success",
        ),
        (
            create("/a", b"", 0),
            "operation=create znode=/a znode_type=persistent result=failure",
        ),
        (
            create("/a/n-", b"", EPHEMERAL_SEQUENTIAL),
            "operation=create znode=/a/n-0000000000 znode_type=ephemeral_sequential result=success",
        ),
        (
            set("/a", b"x", -1),
            "operation=setData znode=/a result=success",
        ),
        (
            set("/b", b"x", -1),
            "operation=setData znode=/b result=failure",
        ),
        (delete("/a"), "operation=delete znode=/a result=failure"),
    ] {
        server.ask(&mut client, &request);
        assert_eq!(lines(&mut server), [format!("{prefix} {line}")]);
    }
    server.ask(&mut client, &get("/a", false));
    assert_eq!(lines(&mut server), [""; 0]);
    server.ask(&mut client, &Request::Write(Op::CloseSession));
    let cleanup = "user=zookeeper operation=ephemeralZNodeDeletionOnSessionCloseOrExpire \
                znode=/a/n-0000000000 result=success";
    assert_eq!(lines(&mut server), [cleanup]);
}

#[test]
fn a_multi_is_an_entry_for_each_change_or_one_for_its_failure() {
    let mut server = server();
    let mut client = server.connect();
    let multi = |second: Request<'static>| {
        let parts = [create("/a", b"", 0), second].map(|request| {
            let Request::Write(op) = request else {
                unreachable!("both are writes")
            };
            op
        });
        Request::Write(Op::Multi(parts.into()))
    };
    let prefix = "user=127.0.0.1 ip=127.0.0.1";
    server.ask(&mut client, &multi(delete("/none")));
    assert_eq!(
        lines(&mut server),
        [format!("{prefix} operation=multiOperation result=failure")]
    );
    server.ask(&mut client, &multi(create("/a/b", b"", 0)));
    let created = |path| {
        format!("{prefix} operation=create znode={path} znode_type=persistent result=success")
    };
    assert_eq!(lines(&mut server), ["/a", "/a/b"].map(created));
}

#[test]
fn users_are_named_and_hashes_of_passwords_are_not_shown() {
    let mut server = server();
    let mut client = server.connect();
    let credentials = AuthPacket {
        scheme: Some("digest".into()),
        auth: Some(b"bob:secret"[..].into()),
    };
    server.ask(&mut client, &Request::Auth(credentials));
    server.ask(&mut client, &create("/a", b"", 0));
    lines(&mut server);
    let entry = |scheme: &'static str, id: &'static str, perms| RawAcl {
        perms,
        scheme: Some(scheme.into()),
        id: Some(id.into()),
    };
    let acl = vec![
        entry("world", "anyone", Perms::READ),
        entry("digest", "bob:hash", Perms::ALL),
    ];
    let set_acl = Request::Write(Op::SetAcl {
        path: Some("/a".into()),
        acl: Some(acl),
        version: -1,
    });
    server.ask(&mut client, &set_acl);
    let lines = lines(&mut server);
    assert_eq!(lines.len(), 1);
    for part in [
        "bob",
        "acl=world:anyone:r,digest:bob:cdrwa",
        "result=success",
    ] {
        assert!(lines[0].contains(part), "{lines:?}");
    }
    assert!(!lines[0].contains("hash") && !lines[0].contains("secret"));
}

fn log_in(server: &mut Standalone, client: &mut Client, credentials: &str) {
    let packet = AuthPacket {
        scheme: Some("digest".into()),
        auth: Some(credentials.as_bytes().into()),
    };
    server.ask(client, &Request::Auth(packet));
}

#[test]
fn a_password_without_a_user_is_not_shown() {
    let mut server = server();
    let mut client = server.connect();
    log_in(&mut server, &mut client, "secret");
    server.ask(&mut client, &create("/a", b"", 0));
    let lines = lines(&mut server);
    assert!(
        lines[0].contains('…') && !lines[0].contains("secret"),
        "{lines:?}"
    );
}

#[test]
fn a_long_user_name_is_not_copied_for_each_part_of_a_multi() {
    const PARTS: usize = 4_000;
    let mut server = server();
    let mut client = server.connect();
    server.ask(&mut client, &create("/m", b"", 0));
    log_in(
        &mut server,
        &mut client,
        &format!("{}:pw", "é".repeat(30_000)),
    );
    log_in(&mut server, &mut client, "bob:pw");
    lines(&mut server);
    let Request::Write(part) = set("/m", b"", -1) else {
        panic!("setData is a write");
    };
    server.ask(&mut client, &Request::Write(Op::Multi(vec![part; PARTS])));
    // A large multi takes several turns.
    server.advance(Duration::from_millis(100));
    let lines = lines(&mut server);
    assert_eq!(lines.len(), PARTS);
    assert!(lines.iter().map(String::len).sum::<usize>() < PARTS * 400);
    assert!(
        lines[0].starts_with("user=127.0.0.1,bob,éé"),
        "{}",
        lines[0]
    );
}

#[test]
fn long_paths_and_acls_are_cut() {
    let mut server = server();
    let mut client = server.connect();
    let entry = RawAcl {
        perms: Perms::ALL,
        scheme: Some("digest".into()),
        id: Some(format!("{}:hash", "u".repeat(400_000)).into()),
    };
    let set_acl = Op::SetAcl {
        path: Some("/a".repeat(200_000).into()),
        acl: Some(vec![entry]),
        version: -1,
    };
    server.ask(&mut client, &Request::Write(set_acl));
    let line = lines(&mut server).remove(0);
    assert!(line.len() < 8_400 && line.ends_with("… result=failure"));
}

#[test]
fn an_acl_of_any_scheme_shows_names_and_no_password() {
    let mut server = server();
    let mut client = server.connect();
    log_in(&mut server, &mut client, "bob:s3cret");
    for (scheme, id, shown) in [
        ("auth", "bob:s3cret", "auth:"),
        ("auth", "s3cret", "auth:"),
        ("digest", "bob:s3cret", "digest:bob"),
        ("digest", "bob:s3cret:s3cret", "digest:bob"),
        ("digest", "s3cret", "digest:…"),
        ("sasl", "bob/host@REALM", "sasl:bob/host@REALM"),
        ("sasl", "bob:s3cret", "sasl:bob:…"),
        ("x509", "CN=node,O=a", "x509:CN=node,O=a"),
        ("x509", "CN=bob:s3cret", "x509:CN=bob:…"),
        ("x509", "bob:s3cret=", "x509:…"),
        ("ip", "10.0.0.0/8", "ip:10.0.0.0/8"),
        ("ip", "::1", "ip:::1"),
        ("ip", "10.0.0.1:s3cret", "ip:…"),
        ("world", "anyone", "world:anyone"),
        ("world", "anyone:s3cret", "world:…"),
        ("Digest", "bob:s3cret", "…:…"),
        ("bob:s3cret", "", "…:…"),
    ] {
        // The first request fails. The second succeeds if the ACL is valid.
        for path in ["/none", "/"] {
            let entries = [(PERM_READ, scheme, id), (PERM_ALL, "world", "anyone")];
            server.code(client.conn, SET_ACL, &[text(path), acl(&entries), int(-1)]);
            let line = lines(&mut server).concat();
            let expected = format!(" acl={shown}:r,world:anyone:cdrwa ");
            assert!(line.contains(&expected), "{line}");
            assert!(!line.contains("s3cret"), "{line}");
        }
    }
}

#[test]
fn a_loss_of_entries_is_reported_with_their_number() {
    let line = Notice::AuditLost { entries: 12 }.to_string();
    assert!(line.starts_with("lost 12 "), "{line}");
}
