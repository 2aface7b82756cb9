//! `vivarium dev`, with `shell` and `status` against it.

use crate::support::http::get;
use crate::support::{Process, TestDir, expect_exit, run, shell, shell_ok};
use serde_json::Value;
use std::os::unix::fs::PermissionsExt;

fn dev(home: &TestDir) -> (Process, String) {
    let data = home.path().display().to_string();
    let mut dev = Process::start(&[
        "dev",
        "--servers",
        "3",
        "--client-port",
        "0",
        "--data-dir",
        &data,
        "--tick-ms",
        "200",
    ]);
    let servers = dev.wait_for_stdout("connect string: ");
    (dev, servers)
}

#[test]
fn an_ensemble_serves_stops_and_has_its_data_when_it_comes_back() {
    let home = TestDir::new();
    let (mut ensemble, servers) = dev(&home);
    assert_eq!(servers.split(',').count(), 3, "{servers}");
    let (first, last) = (
        servers.split(',').next().unwrap(),
        servers.rsplit(',').next().unwrap(),
    );
    let (code, out, error) = shell(first, &["create", "/app", "hello"]);
    assert_eq!(
        (code, out.as_str(), error.as_str()),
        (Some(0), "", "Created /app\n")
    );
    assert_eq!(shell_ok(last, &["sync", "/app"]), "Sync is OK\n");
    assert_eq!(shell_ok(last, &["get", "/app"]), "hello\n");

    let (code, out, _) = run(&["status", "--server", &servers, "--json"]);
    assert_eq!(code, Some(0));
    let status: Value = serde_json::from_str(&out).unwrap();
    let roles: Vec<&str> = status
        .as_array()
        .unwrap()
        .iter()
        .map(|one| one["role"].as_str().unwrap())
        .collect();
    assert_eq!(
        roles.iter().filter(|role| **role == "leader").count(),
        1,
        "{roles:?}"
    );
    assert_eq!(
        roles.iter().filter(|role| **role == "follower").count(),
        2,
        "{roles:?}"
    );
    assert_eq!(
        shell_ok(first, &["whoami"]),
        "Auth scheme: User\nip: 127.0.0.1\n"
    );
    ensemble.stop();

    let (code, out, _) = run(&["status", "--server", &servers]);
    assert_eq!(code, Some(1));
    assert_eq!(out.matches("DOWN").count(), 3, "{out}");
    let (mut ensemble, servers) = dev(&home);
    assert_eq!(shell_ok(&servers, &["get", "/app"]), "hello\n");
    ensemble.stop();
}

#[test]
fn an_ensemble_keeps_its_size() {
    let home = TestDir::new();
    let (mut ensemble, _) = dev(&home);
    ensemble.stop();
    let data = home.path().display().to_string();
    let error = expect_exit(2, &["dev", "--servers", "5", "--data-dir", &data]);
    assert!(error.contains("--servers 3"), "{error}");
}

#[test]
fn dev_connects_to_its_peer_ports_and_replaces_those_that_answer() {
    let home = TestDir::new();
    let taken = [(); 2].map(|()| std::net::TcpListener::bind("127.0.0.1:0").unwrap());
    let [quorum, election] = taken.each_ref().map(|it| it.local_addr().unwrap().port());
    let lines = format!(
        "server.1=127.0.0.1:{quorum}:{election}\nserver.2=127.0.0.1:{quorum}:{election}\n\
         server.3=127.0.0.1:{quorum}:{election}\n"
    );
    std::fs::write(home.path().join("dev.properties"), lines).unwrap();
    dev(&home).0.stop();
    for listener in taken {
        listener.set_nonblocking(true).unwrap();
        listener.accept().expect("dev has tried to connect");
    }
}

#[test]
fn dev_with_a_port_in_use_advises_free_ports() {
    let home = TestDir::new();
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = taken.local_addr().unwrap().port().to_string();
    let data = home.path().display().to_string();
    let arguments = [
        "dev",
        "--servers",
        "1",
        "--data-dir",
        &data,
        "--client-port",
    ];
    let error = expect_exit(1, &[&arguments[..], &[&port]].concat());
    assert!(error.contains("`--client-port 0`"), "{error}");
    // On macOS, only a connection shows that a program serves the wildcard address.
    taken.set_nonblocking(true).unwrap();
    taken.accept().expect("dev has tried to connect");
    let mut dev = Process::start(&[&arguments[..], &["0"]].concat());
    dev.wait_for_stdout("connect string: ");
    dev.stop();
}

#[test]
fn dev_with_tls_prints_a_working_shell_command_and_rejects_plain_text() {
    let home = TestDir::new();
    let data = home.path().display().to_string();
    let mut dev = Process::start(&[
        "dev",
        "--tls",
        "--client-port",
        "0",
        "--data-dir",
        &data,
        "--tick-ms",
        "200",
    ]);
    let servers = dev.wait_for_stdout("connect string: ");
    let line = dev.wait_for_stdout("shell:");
    let (_, command) = line.split_once(" shell ").unwrap();
    let mut words = vec!["shell"];
    words.extend(command.split(' '));
    words.push("whoami");
    let (code, out, error) = run(&words);
    assert_eq!(code, Some(0), "{error}");
    assert!(out.contains("x509: CN=client"), "{out}");
    let (code, _, error) = shell(&servers, &["ls", "/"]);
    assert_eq!(code, Some(1));
    assert!(error.contains("the port requires TLS"), "{error}");
    dev.stop();
}

#[test]
fn dev_prints_a_console_and_a_top_command_that_work() {
    let home = TestDir::new();
    let (mut ensemble, _) = dev(&home);
    let console = ensemble.wait_for_stdout("console:");
    let port = console.split_once("http://127.0.0.1:").unwrap().1;
    let (status, _, body) = get(port.split_once('/').unwrap().0, "/console/ensemble", "");
    assert!(status == 200 && body.contains("leader"), "{body}");
    let top = ensemble.wait_for_stdout("top:");
    let file = home.path().join("super.auth");
    assert!(
        top.trim_end()
            .ends_with(&format!(" --auth-file {}", file.display())),
        "{top}"
    );
    assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    let mut words = vec!["top", "--once"];
    words.extend(top.split_once(" top ").unwrap().1.split(' '));
    let (code, _, error) = run(&words);
    assert_eq!(code, Some(0), "{error}");
    ensemble.stop();
}
