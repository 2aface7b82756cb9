//! Entries of the audit log. Source: `operations.md` §11.

use crate::support::*;
use replica::{AuditEntry, Notice, Settings};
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
