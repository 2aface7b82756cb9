//! The console changes only the znode that the user saw, and its answers are true.

use super::{SUPER, answer_to_post, get_json, post, start_server, start_server_with};
use crate::support::{TestDir, shell_ok};
use serde_json::{Value, json};

fn node(port: &str, path: &str) -> Value {
    get_json(port, &format!("/console/node?path={path}"), SUPER).1
}

fn change(port: &str, query: &str, body: &str) -> String {
    answer_to_post(port, &format!("/console/change?{query}"), SUPER, body)
}

fn apply(port: &str, query: &str, body: &str) {
    let answer = change(port, query, body);
    assert!(answer.starts_with("HTTP/1.1 200"), "{query}: {answer}");
}

#[test]
fn a_znode_that_was_created_again_is_left_alone() {
    // A real znode at this path hides `checkStat`, so there the console checks after a sync.
    for (others, multis) in [(&[][..], 4), (&["/keeper", "/keeper/feature_flags"], 0)] {
        let home = TestDir::new();
        let (mut server, port) = start_server_with(&home, "audit.enable=true\n");
        for path in others {
            apply(&port, &format!("what=create&path={path}"), "");
        }
        let changes = |czxid: &Value| {
            let seen = format!("czxid={}", czxid.as_str().unwrap());
            [
                (
                    format!("what=acl&path=/a&version=0&{seen}"),
                    "world:anyone:r",
                ),
                (format!("what=data&path=/a&version=0&{seen}"), "mine"),
                (format!("what=create&path=/a/b&below=/a&{seen}"), ""),
                (format!("what=delete&path=/a&{seen}"), ""),
            ]
        };
        apply(&port, "what=create&path=/a", "old");
        let stale = changes(&node(&port, "/a")["czxid"]);
        apply(&port, "what=delete&path=/a", "");
        let answer = change(&port, &stale[1].0, "");
        assert!(answer.contains("/a no longer exists"), "{answer}");
        apply(&port, "what=create&path=/a", "new");
        let before = node(&port, "/a");
        for (query, body) in stale {
            let answer = change(&port, &query, body);
            assert!(answer.contains("deleted and created again"), "{answer}");
            assert_eq!(node(&port, "/a"), before, "{query}");
        }
        let [acl, data, create, delete] = changes(&before["czxid"]);
        for (query, body) in [acl, data, create] {
            apply(&port, &query, body);
        }
        assert_eq!(node(&port, "/a")["data"], "bWluZQ==");
        apply(&port, "what=delete&path=/a/b", "");
        apply(&port, &delete.0, "");
        assert_eq!(node(&port, "/a")["code"], -101);
        for czxid in ["7", "0x", "0x-1", "0xffffffffffffffff"] {
            let answer = change(&port, &format!("what=data&path=/&czxid={czxid}"), "");
            assert!(answer.contains("czxid must be"), "{answer}");
        }
        server.stop();
        let log = server.standard_error();
        assert_eq!(log.matches("multiOperation").count(), multis, "{log}");
        for operation in ["setAcl", "setData", "delete"] {
            let entry = format!("{operation}\tznode=/a\tresult=failure");
            assert!(log.contains(&entry), "{log}");
        }
    }
}

#[test]
fn a_refusal_names_the_missing_parent_and_the_entry_with_a_password() {
    let home = TestDir::new();
    let (mut server, port) = start_server(&home);
    shell_ok(&server.address(), &["create", "/a", "", "digest:old:x1:r"]);
    let answer = change(&port, "what=create&path=/a/b/c/d", "");
    assert!(answer.contains("because /a/b does not exist"), "{answer}");
    let answer = change(&port, "what=acl&path=/a", "digest:bob:plainpassword:r");
    assert!(answer.contains("digest:bob needs a digest"), "{answer}");
    assert!(!answer.contains("plainpassword"), "{answer}");
    let acl = "digest:old:x1:rw,digest:bob:lK75jTNcA+U9vtVEw5vB51mj/w4=:r";
    apply(&port, "what=acl&path=/a", acl);
    server.stop();
}

#[test]
fn a_search_finds_full_paths_and_every_znode_that_the_tree_shows() {
    for settings in ["", "skipACL=yes\n"] {
        let home = TestDir::new();
        let (mut server, port) = start_server_with(&home, settings);
        for path in ["/app", "/app/locked", "/app/locked/locked"] {
            apply(&port, &format!("what=create&path={path}"), "");
        }
        apply(&port, "what=acl&path=/app/locked", "ip:127.0.0.1:r");
        for (query, name) in [
            ("path=/&filter=locked", "app/locked"),
            ("path=/&filter=/app/locked", "app/locked"),
            ("path=/app&filter=/app/locked", "locked"),
        ] {
            let (_, page) = get_json(&port, &format!("/console/list?{query}"), "");
            assert_eq!(page["znodes"], json!([{ "name": name }]), "{query}");
        }
        for (path, names, status) in [
            ("/app", "locked\0gone", 200),
            ("/app", "locked/locked", 400),
            ("/app/locked", "locked", 400),
            ("/app", &"a\0".repeat(101), 400),
        ] {
            let rows = format!("/console/rows?path={path}");
            assert_eq!(post(&port, &rows, "", names), status, "{path} {names}");
        }
        let answer = answer_to_post(&port, "/console/rows?path=/app", "", "locked");
        assert!(
            answer.contains("locked") && !answer.contains("bytes"),
            "{answer}"
        );
        server.stop();
    }
}

#[test]
fn containers_and_ttl_znodes_are_told_apart() {
    let home = TestDir::new();
    let (mut server, port) = start_server_with(&home, "extendedTypesEnabled=true\n");
    shell_ok(&server.address(), &["create", "-c", "/container"]);
    shell_ok(&server.address(), &["create", "-t", "600000", "/ttl"]);
    let (_, page) = get_json(&port, "/console/list?path=/", "");
    let kinds = [0, 1, 2].map(|at| page["znodes"][at]["kind"].as_str().unwrap());
    assert_eq!(kinds, ["container", "ttl", "persistent"]);
    assert_eq!(node(&port, "/ttl")["ttl_ms"], 600_000);
    server.stop();
}
