//! The web console's files and JSON routes.

use crate::support::http::{get, send_raw, wait_for_readyz};
use crate::support::{Process, TestDir, shell_ok};
use serde_json::Value;
use vivarium_client::{Acl, Client, ConnectSettings, CreateMode};

mod round_trip;
mod truth;

pub(crate) const SETTINGS: &str = "admin.enableServer=true\nadmin.serverPort=0\n\
                        DigestAuthenticationProvider.superDigest=super:lK75jTNcA+U9vtVEw5vB51mj/w4=\n";
pub(crate) const SUPER: &str = "Authorization: digest super:secret\r\n";

/// A server that serves clients, and the number of the admin port.
fn start_server(home: &TestDir) -> (Process, String) {
    start_server_with(home, "")
}

fn start_server_with(home: &TestDir, more: &str) -> (Process, String) {
    let mut server = Process::serve(&home.standalone(&format!("{SETTINGS}{more}")));
    let port = server.wait_for_log_suffix("admin server: http://127.0.0.1:");
    let port = port.trim_end_matches("/commands").to_owned();
    wait_for_readyz(&port);
    (server, port)
}

fn get_json(port: &str, path: &str, headers: &str) -> (u16, Value) {
    let (status, _, body) = get(port, path, headers);
    (status, serde_json::from_str(&body).unwrap())
}

pub(crate) fn post(port: &str, path: &str, headers: &str, body: &str) -> u16 {
    let answer = answer_to_post(port, path, headers, body);
    answer.split(' ').nth(1).unwrap().parse().unwrap()
}

fn answer_to_post(port: &str, path: &str, headers: &str, body: &str) -> String {
    let length = body.len();
    let head = format!("POST {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n");
    let request = format!("{head}{headers}Content-Length: {length}\r\n\r\n{body}");
    send_raw(port, request.as_bytes())
}

#[test]
fn the_page_runs_only_its_own_script() {
    let home = TestDir::new();
    let (mut server, port) = start_server(&home);
    for (path, kind) in [
        ("/", "text/html"),
        ("/console/script.js", "text/javascript"),
        ("/console/style.css", "text/css"),
    ] {
        let (status, head, body) = get(&port, path, "");
        assert_eq!(status, 200, "{path}");
        assert!(head.contains(&format!("Content-Type: {kind}")), "{head}");
        assert!(head.contains("default-src 'none'"), "{head}");
        assert!(
            !body.contains("innerHTML") && !body.contains("://"),
            "{path}"
        );
    }
    server.stop();
}

#[test]
fn the_page_finds_the_commands_below_another_path() {
    let home = TestDir::new();
    let settings = format!("{SETTINGS}admin.commandURL=/ops\n");
    let mut server = Process::serve(&home.standalone(&settings));
    let port = server.wait_for_log_suffix("admin server: http://127.0.0.1:");
    let port = port.trim_end_matches("/ops");
    let (_, _, page) = get(port, "/", "");
    assert!(page.contains("data-commands=\"/ops\""), "{page}");
    let (_, _, script) = get(port, "/console/script.js", "");
    assert!(!script.contains("/commands"), "{script}");
    server.stop();
}

#[test]
fn anonymous_users_see_only_world_readable_znodes() {
    let home = TestDir::new();
    let (mut server, port) = start_server(&home);
    let own = ["create", "/a", "<b>", "world:anyone:cdrwa"];
    shell_ok(&server.address(), &own);
    let secret = ["create", "/a/<script>", "x", "digest:nobody:x:r"];
    shell_ok(&server.address(), &secret);

    let (status, page) = get_json(&port, "/console/children?path=/a", "");
    assert_eq!((status, &page["total"]), (200, &1.into()), "{page}");
    assert_eq!(page["children"][0]["name"], "<script>");
    let (_, node) = get_json(&port, "/console/node?path=/a", "");
    assert_eq!(
        (&node["data"], &node["acl"]),
        (&"PGI+".into(), &"world:anyone:cdrwa".into())
    );
    assert_eq!(node["is_text"], true);

    let path = "/console/node?path=/a/%3Cscript%3E";
    let (status, refusal) = get_json(&port, path, "");
    let why = "this znode is not world-readable; sign in to see it";
    assert_eq!((status, &refusal["error"]), (400, &why.into()));
    let (status, node) = get_json(&port, path, SUPER);
    assert_eq!((status, &node["data"]), (200, &"eA==".into()), "{node}");

    // The console connects from this address too, which must not give anonymous users access.
    let local = ["create", "/local", "x", "ip:127.0.0.1:cdrwa"];
    shell_ok(&server.address(), &local);
    for what in ["node", "children", "stat", "list"] {
        let path = format!("/console/{what}?path=/local");
        assert_eq!(get_json(&port, &path, "").0, 400, "{what}");
        assert_eq!(get_json(&port, &path, SUPER).0, 200, "{what}");
    }

    let (_, ensemble) = get_json(&port, "/console/ensemble", "");
    assert_eq!(ensemble["servers"][0]["role"], "standalone", "{ensemble}");
    server.stop();
}

#[test]
fn only_the_super_user_changes_znodes() {
    let home = TestDir::new();
    let (mut server, port) = start_server(&home);
    let change = |what: &str, rest: &str, headers: &str, body: &str| {
        let path = format!("/console/change?what={what}&path=/a{rest}");
        post(&port, &path, headers, body)
    };
    assert_eq!(change("create", "", "", ""), 401);
    assert_eq!(
        change("create", "", "Authorization: digest super:wrong\r\n", ""),
        403
    );
    // Browsers add this header unasked, even to requests from pages of other sites.
    assert_eq!(
        change(
            "create",
            "",
            "Authorization: Basic c3VwZXI6c2VjcmV0\r\n",
            ""
        ),
        401
    );

    assert_eq!(change("create", "", SUPER, ""), 200);
    assert_eq!(change("data", "&version=0", SUPER, "one"), 200);
    assert_eq!(change("data", "&version=0", SUPER, "two"), 400);
    assert_eq!(change("acl", "&version=0", SUPER, "world:anyone:r"), 200);
    let (_, node) = get_json(&port, "/console/node?path=/a", "");
    assert_eq!(
        (&node["data"], &node["acl"]),
        (&"b25l".into(), &"world:anyone:r".into())
    );
    assert_eq!(change("delete", "&version=1", SUPER, ""), 200);
    assert_eq!(get_json(&port, "/console/node?path=/a", "").0, 400);
    server.stop();
}

#[test]
fn a_refused_change_names_its_acl_entry_and_is_audited_with_its_path() {
    let home = TestDir::new();
    let (mut server, port) = start_server_with(&home, "audit.enable=true\n");
    shell_ok(&server.address(), &["create", "/a"]);
    for (acl, why) in [
        (
            "auth::r,world:anyone:r,sasl:alice:r",
            "`sasl:alice:r` is not valid: the ACL scheme `sasl` is disabled",
        ),
        ("ip:zk1:r", "`ip:zk1:r` is not valid: the ID must be an IP"),
        (",", "at least one entry"),
    ] {
        let answer = answer_to_post(&port, "/console/change?what=acl&path=/a", SUPER, acl);
        assert!(answer.contains(why), "{answer}");
    }
    let stale = "/console/change?what=data&path=/a&version=7";
    assert_eq!(post(&port, stale, SUPER, ""), 400);
    server.stop();
    let log = server.standard_error();
    assert!(log.contains("setData\tznode=/a\tresult=failure"), "{log}");
}

#[test]
fn listings_are_sorted_and_a_search_hides_protected_subtrees() {
    for settings in ["", "skipACL=yes\n"] {
        let home = TestDir::new();
        let (mut server, port) = start_server_with(&home, settings);
        for path in ["/a", "/a/n10", "/a/n9", "/a/n9/N1", "/a/x", "/a/x/n1"] {
            let create = format!("/console/change?what=create&path={path}");
            assert_eq!(post(&port, &create, SUPER, ""), 200);
        }
        let protect = "/console/change?what=acl&path=/a/x";
        assert_eq!(post(&port, protect, SUPER, "ip:127.0.0.1:r"), 200);
        let names = |query: &str, headers| {
            let (_, page) = get_json(&port, &format!("/console/list?{query}"), headers);
            let znodes = page["znodes"].as_array().unwrap().iter();
            let names: Vec<_> = znodes.map(|it| it["name"].as_str().unwrap()).collect();
            names.join(" ")
        };
        assert_eq!(names("path=/a", ""), "n9 n10 x");
        assert_eq!(names("path=/a&after=n9", ""), "n10 x");
        assert_eq!(names("path=/&filter=n1", ""), "a/n9/N1 a/n10");
        assert_eq!(names("path=/a&filter=n1", SUPER), "n9/N1 n10 x/n1");
        let (_, page) = get_json(&port, "/console/list?path=/a", "");
        assert_eq!(page["znodes"][2], serde_json::json!({ "name": "x" }));
        assert_eq!(
            get_json(&port, "/console/list?path=/a/x&filter=n", "").0,
            400
        );
        let (status, missing) = get_json(&port, "/console/list?path=/b", "");
        assert_eq!((status, &missing["code"]), (400, &(-101).into()));
        server.stop();
    }
}

#[test]
fn znodes_need_a_sign_in_where_clients_must_authenticate() {
    let home = TestDir::new();
    let settings = "enforce.auth.enabled=true\nenforce.auth.schemes=digest\n";
    let (mut server, port) = start_server_with(&home, settings);
    for what in ["node", "children", "stat", "list"] {
        let path = format!("/console/{what}?path=/");
        assert_eq!(get_json(&port, &path, "").0, 400, "{what}");
        assert_eq!(get_json(&port, &path, SUPER).0, 200, "{what}");
    }
    assert_eq!(get_json(&port, "/console/status", "").0, 200);
    server.stop();
}

#[test]
fn only_the_super_user_sees_the_load_and_evicts() {
    let home = TestDir::new();
    let (mut server, port) = start_server(&home);
    let evict = "/console/evict?session=0x1";
    for (headers, status) in [
        ("", 401),
        ("Authorization: Basic c3VwZXI6c2VjcmV0\r\n", 401),
        ("Authorization: digest super:wrong\r\n", 403),
    ] {
        assert_eq!(
            get_json(&port, "/console/top", headers).0,
            status,
            "{headers}"
        );
        assert_eq!(post(&port, evict, headers, ""), status, "{headers}");
    }
    assert_eq!(get_json(&port, "/console/top", SUPER).0, 200);
    assert_eq!(post(&port, evict, SUPER, ""), 404);
    assert_eq!(post(&port, "/console/evict?session=x", SUPER, ""), 400);
    server.stop();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn the_super_user_sheds_connections_and_their_sessions_stay() {
    let home = TestDir::new();
    let (mut server, port) = start_server(&home);
    let shed = |headers, body| post(&port, "/commands/shed", headers, body);
    assert_eq!(shed("", r#"{"percentage": 100}"#), 401);
    for body in [
        "",
        "{",
        "{}",
        r#"{"percentage": 101}"#,
        r#"{"percentage": -1}"#,
    ] {
        assert_eq!(shed(SUPER, body), 400, "{body}");
    }
    let settings = vivarium_client::ConnectSettings::default();
    let address = server.address();
    let client = vivarium_client::Client::open(&address, settings);
    let client = client.await.unwrap();
    let connections = || get_json(&port, "/commands/connections", SUPER).1["connections"].clone();
    let before = connections();
    assert_eq!(shed(SUPER, r#"{"percentage": 0}"#), 200);
    assert_eq!(connections().as_array().unwrap().len(), 1);
    assert_eq!(shed(SUPER, r#"{"percentage": 100}"#), 200);
    // The client may already have reconnected, from another port.
    let address = |connections: &serde_json::Value| connections[0]["remote_socket_address"].clone();
    assert_ne!(address(&connections()), address(&before));
    while client.exists("/").await.is_err() {}
    assert_eq!(connections()[0]["session_id"], before[0]["session_id"]);
    server.stop();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn anonymous_users_see_no_protected_name_and_no_digest() {
    let home = TestDir::new();
    let (mut server, port) = start_server(&home);
    let address = server.address();
    shell_ok(&address, &["create", "/closed", "", "world:anyone:c"]);
    shell_ok(
        &address,
        &["create", "/open", "", "world:anyone:cra,digest:app:hash:r"],
    );
    let client = Client::open(&address, ConnectSettings::default())
        .await
        .unwrap();
    let (acl, mut watches) = (Acl::open(), Vec::new());
    for path in ["/closed/secret", "/open/public"] {
        client
            .create(path, b"", CreateMode::Ephemeral, &acl)
            .await
            .unwrap();
        watches.push(client.get_data_and_watch(path).await.unwrap());
    }
    for command in ["dump", "watches", "watches_by_path"] {
        let names = |headers| {
            let body = get(&port, &format!("/commands/{command}"), headers).2;
            [body.contains("secret"), body.contains("public")]
        };
        assert_eq!(
            [names(""), names(SUPER)],
            [[false, true], [true, true]],
            "{command}"
        );
    }
    let shows_digest = |headers| {
        get(&port, "/console/node?path=/open", headers)
            .2
            .contains("app:hash")
    };
    assert_eq!([shows_digest(""), shows_digest(SUPER)], [false, true]);
    server.stop();
}

#[test]
fn under_a_dns_name_the_console_asks_to_sign_in() {
    let home = TestDir::new();
    let (mut server, port) = start_server(&home);
    let ask = |path: &str, headers: &str| {
        let head = format!("GET {path} HTTP/1.1\r\nHost: zk.example:{port}\r\nConnection: close");
        let answer = send_raw(&port, format!("{head}\r\n{headers}\r\n").as_bytes());
        let status: u16 = answer.split(' ').nth(1).unwrap().parse().unwrap();
        (status, answer)
    };
    let (status, page) = ask("/", "");
    assert!(
        status == 200 && page.contains("data-commands=\"/console/commands\""),
        "{page}"
    );
    assert_eq!(ask("/console/script.js", "").0, 200);
    let routes = "status ensemble top children list stat node \
                  commands/connections commands/dump commands/monitor commands/watches";
    for route in routes.split(' ') {
        let path = format!("/console/{route}?path=/");
        let (status, answer) = ask(&path, "");
        assert!(
            status == 401 && answer.contains("sign in"),
            "{route}: {answer}"
        );
        let wrong = "Authorization: digest super:wrong\r\n";
        assert_eq!(ask(&path, wrong).0, 403, "{route}");
        assert_eq!(ask(&path, SUPER).0, 200, "{route}");
    }
    // A port on loopback serves nothing else under a DNS name.
    for path in ["/readyz", "/commands/dump", "/console/commands/snapshot"] {
        assert_eq!(ask(path, SUPER).0, 403, "{path}");
    }
    server.stop();
}
