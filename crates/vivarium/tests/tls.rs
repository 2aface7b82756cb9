//! `shell`, `status`, `members` and `migrate` over TLS, and their TLS error messages.

use crate::support::{Process, TestDir, free_ports, run};
use std::fs;
use std::io::Write;
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use vivarium_client::tls::{Password, Store, TlsOptions};
use vivarium_client::{Acl, Client, ConnectSettings, ConnectionState, CreateMode, Tls};

fn store(name: &str) -> String {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tls/tests/stores");
    folder.join(name).display().to_string()
}

/// Starts a TLS-only server with the key store `key_store`.
fn serve(home: &TestDir, key_store: &str) -> Process {
    serve_with(home, key_store, "")
}

/// The same with more settings.
fn serve_with(home: &TestDir, key_store: &str, more: &str) -> Process {
    Process::serve(&home.config(&format!(
        "dataDir=DATA\nsecureClientPort=0\nsecureClientPortAddress=127.0.0.1\n\
         ssl.keyStore.location={}\nssl.keyStore.password=changeit\n\
         ssl.trustStore.location={}\nssl.trustStore.password=changeit\n{more}",
        store(key_store),
        store("trust.jks")
    )))
}

#[test]
fn commands_connect_by_tls_with_options_or_with_the_settings_of_java() {
    let home = TestDir::new();
    let mut server = serve(&home, "server.jks");
    let java = home.path().join("client.properties");
    let settings = format!(
        "zookeeper.client.secure=true\n\
         zookeeper.clientCnxnSocket=org.apache.zookeeper.ClientCnxnSocketNetty\n\
         zookeeper.ssl.keyStore.location={}\nzookeeper.ssl.keyStore.password=changeit\n\
         zookeeper.ssl.trustStore.location={}\nzookeeper.ssl.trustStore.password=changeit\n",
        store("client.p12"),
        store("trust.p12")
    );
    fs::write(&java, settings).unwrap();
    let java = java.display().to_string();
    let (cert, key, ca) = (
        store("client.pem"),
        store("client.key"),
        store("authority.pem"),
    );
    for options in [
        &["--cert", &cert, "--key", &key, "--ca", &ca][..],
        &["--client-configuration", &java],
    ] {
        let address = server.address();
        let to = ["--server", &address];
        let (code, out, error) = run(&[&["shell"], &to[..], options, &["whoami"]].concat());
        assert_eq!(code, Some(0), "{error}");
        assert!(out.contains("x509") && out.contains("CN=app"), "{out}");
        let (code, out, error) = run(&[&["status"], &to[..], options].concat());
        assert_eq!(code, Some(0), "{error}");
        assert!(out.contains("standalone"), "{out}");
        let (code, out, error) = run(&[&["migrate", "status"], &to[..], options].concat());
        assert_eq!(code, Some(0), "{error}");
        assert!(out.contains("cannot tell whether"), "{out}");
    }
    server.stop();
}

#[test]
fn the_tls_port_stays_when_a_reconfiguration_adds_a_plaintext_port() {
    let home = TestDir::new();
    let [quorum, election, other] = free_ports();
    let line = format!("server.1=127.0.0.1:{quorum}:{election}");
    let more = format!(
        "standaloneEnabled=false\nreconfigEnabled=true\nskipACL=yes\ntickTime=200\n{line}\n"
    );
    let mut server = serve_with(&home, "server.jks", &more);
    let address = server.address();
    let (cert, key, ca) = (
        store("client.pem"),
        store("client.key"),
        store("authority.pem"),
    );
    let ask = |words: &[&str]| {
        let server = ["shell", "--server", &address];
        let tls = ["--cert", &cert, "--key", &key, "--ca", &ca];
        let (code, out, error) = run(&[&server[..], &tls, words].concat());
        assert_eq!(code, Some(0), "{error}");
        out
    };
    ask(&["--wait", "create", "/a", "1"]);
    ask(&["reconfig", "-add", &format!("{line};127.0.0.1:{other}")]);
    assert_eq!(ask(&["get", "/a"]), "1\n");
    server.stop();
}

#[test]
fn a_tls_only_server_can_be_reconfigured_and_restarted() {
    let home = TestDir::new();
    let [port, quorum, election] = free_ports();
    let (key_store, trusted) = (store("server.jks"), store("trust.jks"));
    let file = home.config(&format!(
        "dataDir=DATA\nsecureClientPort={port}\nsecureClientPortAddress=127.0.0.1\n\
         ssl.keyStore.location={key_store}\nssl.keyStore.password=changeit\n\
         ssl.trustStore.location={trusted}\nssl.trustStore.password=changeit\n\
         tickTime=200\ninitLimit=10\nsyncLimit=10\nstandaloneEnabled=false\nreconfigEnabled=true\n\
         skipACL=yes\nserver.1=127.0.0.1:{quorum}:{election}\n"
    ));
    let [cert, key, ca] = ["client.pem", "client.key", "authority.pem"].map(store);
    let address = format!("127.0.0.1:{port}");
    let options = [
        "--server", &address, "--cert", &cert, "--key", &key, "--ca", &ca,
    ];
    let members = |command: &[&str]| run(&[&["members"], command, &options].concat());

    let mut server = Process::start(&["serve", &file]);
    server.wait_for_log("serves clients");
    let line = format!("1=127.0.0.1:{quorum}:{election};{port}");
    let (code, _, output) = members(&["add", &line]);
    assert_eq!(code, Some(0), "{output}");
    server.wait_for_log("the members are now");
    server.stop();
    let written = fs::read_to_string(&file).unwrap();
    assert!(written.contains("dynamicConfigFile="), "{written}");

    let mut server = Process::start(&["serve", &file]);
    server.wait_for_log("serves clients");
    let (code, out, output) = members(&["list"]);
    assert_eq!(code, Some(0), "{output}");
    assert!(out.contains("leader"), "{out}");
    server.stop();
}

#[test]
fn a_server_that_nobody_has_added_serves_only_with_a_certificate_from_the_trust_store() {
    let shared = TestDir::new();
    let certs = shared.path().join("certs").display().to_string();
    assert_eq!(run(&["certs", &certs, "127.0.0.1"]).0, Some(0));
    let tls = format!(
        "sslQuorum=true\nssl.quorum.keyStore.location={certs}/127.0.0.1.pem\n\
         ssl.quorum.trustStore.location={certs}/authority.pem\n"
    );
    for (settings, outcome) in [("", "is not a member"), (&*tls, "serves clients")] {
        let mut lines = String::new();
        let [mut first, mut second] = [(1, "participant"), (2, "observer")].map(|(id, role)| {
            let (home, [quorum, election, client]) = (TestDir::new(), free_ports());
            lines += &format!("server.{id}=127.0.0.1:{quorum}:{election}:{role};127.0.0.1:{client}\n");
            let data = home.path().display().to_string();
            fs::write(home.path().join("myid"), id.to_string()).unwrap();
            let file = home.config(&format!(
                "dataDir={data}\ntickTime=200\ninitLimit=10\nsyncLimit=10\nadmin.enableServer=false\n\
                 standaloneEnabled=false\nreconfigEnabled=true\n{settings}{lines}"
            ));
            (Process::start(&["serve", &file]), home)
        });
        second.0.wait_for_log(outcome);
        second.0.stop();
        first.0.stop();
    }
}

#[test]
fn every_tls_failure_has_a_clear_message() {
    let (cert, key) = (store("client.pem"), store("client.key"));
    let known = ["--cert", &cert, "--key", &key];
    let [authority, unknown_ca, expired, zk9] =
        ["authority.pem", "odd.pem", "expired.pem", "zk9.pem"].map(store);
    let trusting = |ca| [&known[..], &["--ca", ca]].concat();
    let homes = [(); 4].map(|()| TestDir::new());
    let secure = serve(&homes[0], "server.jks");
    let plain = Process::serve(&homes[1].standalone(""));
    let old = serve(&homes[2], "expired.pem");
    let misnamed = serve(&homes[3], "zk9.pem");
    for (server, options, message) in [
        (
            &secure,
            trusting(&unknown_ca),
            "the certificate of the server comes from an authority that is not in the trust store here",
        ),
        (
            &secure,
            vec!["--ca", &authority],
            "the server demands a certificate, and this side has none",
        ),
        (&secure, vec![], "the port requires TLS"),
        (
            &plain,
            trusting(&authority),
            "the server closed the connection in the TLS handshake: its port may be for plain text",
        ),
        (
            &old,
            trusting(&expired),
            "the certificate of the server has expired",
        ),
        (
            &misnamed,
            trusting(&zk9),
            "the certificate of the server is for zk9.example.org, 10.0.0.9, not for 127.0.0.1",
        ),
    ] {
        let address = server.address();
        for command in [&["shell"][..], &["status"], &["members", "list"]] {
            let mut words = [command, &["--server", &address], &options].concat();
            if command == ["shell"] {
                words.extend(["ls", "/"]);
            }
            let (code, out, error) = run(&words);
            assert_eq!(code, Some(1), "{out}{error}");
            assert!(
                (out + &error).contains(message),
                "{command:?} {message}: {error}"
            );
        }
    }
}

async fn connect(server: &Process) -> Client {
    let mut tls = TlsOptions::default();
    let mut key_store = Store::new(store("client.p12"));
    key_store.password = Password::Given("changeit".to_owned());
    tls.key_store = Some(key_store);
    tls.trust_store = Some(Store::new(store("authority.pem")));
    let mut settings = ConnectSettings::default();
    settings.tls = Some(Tls::new(tls).unwrap());
    // Handshakes run at a low priority, so on a busy machine they can take longer than
    // `Client::open` waits.
    let client = Client::start(&server.address(), settings).unwrap();
    client.exists("/").await.unwrap();
    client
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn the_admin_port_lists_tls_clients_separately() {
    let home = TestDir::new();
    let settings = "admin.enableServer=true\nadmin.serverPort=0\n";
    let mut server = serve_with(&home, "server.jks", settings);
    let port = server.wait_for_log_suffix("admin server: http://127.0.0.1:");
    let port = port.trim_end_matches("/commands");
    let client = connect(&server).await;
    for command in ["connections", "stats"] {
        let (_, _, body) = crate::support::http::get(port, &format!("/commands/{command}"), "");
        let output: serde_json::Value = serde_json::from_str(&body).unwrap();
        let count = |name: &str| output[name].as_array().map(Vec::len);
        assert_eq!(count("connections"), Some(0), "{output}");
        assert_eq!(count("secure_connections"), Some(1), "{output}");
    }
    client.close().await;
    server.stop();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn stalled_and_malformed_handshakes_do_not_affect_other_clients() {
    let home = TestDir::new();
    let mut server = serve(&home, "server.jks");
    let before = connect(&server).await;
    let acl = Acl::open();
    let made = before.create("/a", b"x", CreateMode::Ephemeral, &acl);
    made.await.unwrap();

    let beginnings: [&[u8]; 5] = [
        b"",
        // A record header without a body.
        &[0x16, 3, 1, 2, 0],
        // Malformed ClientHello messages.
        &[0x16, 3, 1, 0, 4, 1, 0, 0, 0],
        &[0x16, 3, 1, 0, 4, 1, 0xff, 0xff, 0xff],
        b"GET / HTTP/1.1\r\n\r\n",
    ];
    let bad_client = |number: usize| {
        let mut socket = TcpStream::connect(server.address()).unwrap();
        // The server may have closed it.
        let _ = socket.write_all(beginnings[number % beginnings.len()]);
        socket
    };
    let bad_clients: Vec<TcpStream> = (0..3_000).map(bad_client).collect();
    let after = connect(&server).await;
    for client in [&before, &after] {
        assert_eq!(client.get_data("/a").await.unwrap().data, b"x");
    }
    assert_eq!(before.session().state, ConnectionState::Connected);
    drop(bad_clients);
    before.close().await;
    assert_eq!(after.exists("/a").await.unwrap(), None);
    server.stop();
}

#[test]
fn certs_changes_no_file_if_it_refuses_a_name() {
    let home = TestDir::new();
    let folder = home.path().display().to_string();
    assert_eq!(run(&["certs", &folder, "zk1", "zk1"]).0, Some(0));
    std::os::unix::fs::symlink("elsewhere", home.path().join("link.pem")).unwrap();
    fs::create_dir(home.path().join("blocked.pem.tmp")).unwrap();
    let first = || fs::read(home.path().join("zk1.pem")).unwrap();
    let before = first();
    for (names, why) in [
        (&["link"][..], "not a regular file"),
        (&["--client", "link"], "not a regular file"),
        (&["blocked"], "not a regular file"),
        (&["zk2,no host"], "not a valid host name"),
        (&["--client", &"x".repeat(250)], "too long"),
        (&["*.test", "--client", "any.test"], "used twice"),
        (&["zk1,10.0.0.1"], "used twice"),
        (&["--client", "Client"], "used twice"),
    ] {
        let (code, _, error) = run(&[&["certs", &folder, "zk1"], names].concat());
        assert!(code != Some(0) && error.contains(why), "{names:?}: {error}");
        assert_eq!(first(), before, "{names:?}");
    }
}

/// A process cannot observe another's syncs. That the leftovers vanish shows that each file was
/// written by `durable::replace`, which syncs.
#[test]
fn certs_replaces_every_file_durably() {
    let home = TestDir::new();
    let files = [
        ("authority.key", 0o600),
        ("authority.pem", 0o644),
        ("zk1.pem", 0o600),
        ("client.pem", 0o600),
    ];
    let leftover = |name| shell_core::durable::temporary_of(&home.path().join(name));
    for (name, _) in files {
        fs::write(leftover(name), "left by a power cut").unwrap();
    }
    let folder = home.path().display().to_string();
    assert_eq!(run(&["certs", &folder, "zk1"]).0, Some(0));
    for (name, mode) in files {
        assert!(!leftover(name).exists(), "{name}");
        let permissions = fs::metadata(home.path().join(name)).unwrap().permissions();
        assert_eq!(permissions.mode() & 0o777, mode, "{name}");
    }
}

#[test]
fn certs_never_writes_one_certificate_over_another() {
    let home = TestDir::new();
    let folder = home.path().join("certs").display().to_string();
    for names in [
        &["zk1", "--client", "zk1"][..],
        &["client"],
        &["authority"],
        &["zk1", "ZK1"],
        &["zk1", "--client", "Authority"],
        &["zk1", "--client", "é", "--client", "É"],
    ] {
        let (code, _, error) = run(&[&["certs", &folder], names].concat());
        assert!(
            code != Some(0) && error.contains("is used twice"),
            "{error}"
        );
    }
    assert!(!Path::new(&folder).exists());
}
