//! Bootstrap and reconfiguration, with real processes.

use crate::support::{Process, TestDir, expect_exit, free_ports, shell, shell_ok};
use std::io::{Read, Write};

/// The `server.N` lines of three servers.
fn server_lines(ports: [u16; 6]) -> String {
    let line =
        |(id, ports): (usize, &[u16])| format!("server.{id}=127.0.0.1:{}:{}\n", ports[0], ports[1]);
    (1..).zip(ports.chunks(2)).map(line).collect()
}

/// Writes a server's `myid` and config file, and returns the config file's path.
fn member(home: &TestDir, id: usize, more: &str) -> String {
    home.write_myid(id);
    home.config(&format!(
        "dataDir=DATA\nclientPort=0\nclientPortAddress=127.0.0.1\ntickTime=200\ninitLimit=10\n\
         syncLimit=10\n{more}"
    ))
}

#[test]
fn an_initialised_majority_bootstraps_and_the_last_server_joins() {
    let homes = [TestDir::new(), TestDir::new(), TestDir::new()];
    let lines = server_lines(free_ports());
    let mut ids = 1..;
    let files = homes
        .each_ref()
        .map(|home| member(home, ids.next().unwrap(), &lines));
    // A server that waits for the others has files, but no data.
    Process::serve(&files[0]).stop();
    for (file, home) in files.iter().zip(&homes).take(2) {
        expect_exit(0, &["init", file]);
        assert!(home.data().join("initialize").exists());
    }
    let mut first = Process::serve(&files[0]);
    let mut second = Process::serve(&files[1]);
    shell_ok(&first.address(), &["--wait", "create", "/a", "1"]);
    second.wait_for_log("serves clients");
    for home in &homes[..2] {
        assert!(!home.data().join("initialize").exists());
    }
    let mut last = Process::serve(&files[2]);
    assert_eq!(shell_ok(&last.address(), &["--wait", "get", "/a"]), "1\n");
    // Once its vote counts, the ensemble keeps its quorum without the first server.
    last.wait_for_log("its vote now counts");
    first.stop();
    let stderr = expect_exit(2, &["init", &files[0]]);
    assert!(stderr.contains("is not new"), "{stderr}");
    shell_ok(&last.address(), &["--wait", "set", "/a", "2"]);
    second.stop();
    last.stop();
}

#[test]
fn a_healthy_ensemble_with_io_threads_logs_no_warning() {
    let homes = [TestDir::new(), TestDir::new(), TestDir::new()];
    let more = server_lines(free_ports()) + "vivarium.ioThreads=2\ntickTime=2000\n";
    let files = [1, 2, 3].map(|id| member(&homes[id - 1], id, &more));
    let servers = files.each_ref().map(|file| Process::serve(file));
    let mut servers = servers.map(|mut server| {
        server.wait_for_log("serves clients");
        (server.standard_error().len(), server)
    });
    // The first client has nothing to ask, and stays until its session of four seconds ends.
    let mut idle = std::net::TcpStream::connect(servers[0].1.address()).unwrap();
    let handshake = [&[0, 0, 0, 44][..], &[0; 24], &[0, 0, 0, 16], &[0; 16]].concat();
    idle.write_all(&handshake).unwrap();
    idle.read_exact(&mut [0; 40]).unwrap();
    // The server may reset the connection.
    let _ = idle.read_to_end(&mut Vec::new());
    for (_, server) in &servers {
        shell_ok(&server.address(), &["create", "-s", "-e", "/a", "1"]);
    }
    for (start, server) in &servers {
        let log = server.standard_error().split_off(*start);
        assert!(!log.contains("WARN") && !log.contains("ERROR"), "{log}");
    }
    servers.iter_mut().for_each(|(_, server)| server.stop());
}

#[test]
fn a_server_joins_from_a_new_address_although_the_others_have_its_old_one() {
    let homes = [TestDir::new(), TestDir::new(), TestDir::new()];
    let lines = server_lines(free_ports());
    // Nothing listens at the old address.
    let old = lines.replace("server.1=127.0.0.1", "server.1=127.0.0.2");
    let mut moved = Process::serve(&member(&homes[0], 1, &lines));
    let others = [2, 3].map(|id| member(&homes[id - 1], id, &old));
    let mut others = others.each_ref().map(|file| Process::serve(file));
    shell_ok(&moved.address(), &["--wait", "create", "/a", "1"]);
    moved.stop();
    for other in &mut others {
        other.stop();
    }
}

#[test]
fn a_reconfiguration_that_names_a_wider_client_address_is_logged() {
    let home = TestDir::new();
    let [quorum, election, next] = free_ports();
    let line = format!("server.1=127.0.0.1:{quorum}:{election}");
    let more = format!("standaloneEnabled=false\nreconfigEnabled=true\nskipACL=yes\n{line}\n");
    let mut server = Process::serve(&member(&home, 1, &more));
    let line = format!("{line};192.0.2.1:{next}");
    shell_ok(&server.address(), &["--wait", "reconfig", "-add", &line]);
    server.wait_for_log("client port listens on 192.0.2.1 instead of only 127.0.0.1");
    server.stop();
}

/// A sole voter without `myid`, its config file, and the line of an observer for it.
fn sole_voter(home: &TestDir) -> (Process, String, String) {
    let [quorum, election, second, third, client] = free_ports();
    let config = home.standalone(&format!(
        "standaloneEnabled=false\nreconfigEnabled=true\nskipACL=yes\n\
         server.1=127.0.0.1:{quorum}:{election}\n"
    ));
    let observer = format!("server.2=127.0.0.1:{second}:{third}:observer;{client}");
    (Process::serve(&config), config, observer)
}

#[test]
fn a_server_without_myid_starts_again_after_its_ensemble_has_grown() {
    let home = TestDir::new();
    let (mut server, config, observer) = sole_voter(&home);
    shell_ok(
        &server.address(),
        &["--wait", "reconfig", "-add", &observer],
    );
    server.stop();
    let server = Process::serve(&config);
    assert!(shell_ok(&server.address(), &["--wait", "config"]).contains("server.2"));
}

#[test]
fn a_rewrite_that_a_stop_abandons_is_logged_unless_the_file_has_its_lines() {
    for is_change in [true, false] {
        let home = TestDir::new();
        let (mut server, config, observer) = sole_voter(&home);
        if !is_change {
            server.stop();
            let lines = std::fs::read_to_string(&config).unwrap();
            std::fs::write(
                &config,
                format!("{lines}\ninitLimit=10\nsyncLimit=5\n{observer}"),
            )
            .unwrap();
            std::fs::write(home.data().join("myid"), "1").unwrap();
            server = Process::serve(&config);
        }
        // Reading a pipe hangs as a bad disk does. Opening it waits for the server to begin.
        std::fs::remove_file(&config).unwrap();
        let made = std::process::Command::new("mkfifo").arg(&config).status();
        assert!(made.unwrap().success());
        shell_ok(
            &server.address(),
            &["--wait", "reconfig", "-add", &observer],
        );
        let _pipe = std::fs::File::create(&config).unwrap();
        server.stop();
        let log = server.standard_error();
        assert_eq!(log.contains("stopped before the disk"), is_change, "{log}");
    }
}

#[test]
fn a_reconfiguration_moves_the_client_port() {
    let home = TestDir::new();
    let [quorum, election, next] = free_ports();
    let line = format!("server.1=127.0.0.1:{quorum}:{election}");
    let more = format!(
        "standaloneEnabled=false\nreconfigEnabled=true\nskipACL=yes\nsnapCount=2\n{line}\n"
    );
    let mut server = Process::serve(&member(&home, 1, &more));
    let before = server.address();
    shell_ok(&before, &["--wait", "create", "/a", "1"]);
    let line = format!("{line};127.0.0.1:{next}");
    shell_ok(&before, &["reconfig", "-add", &line]);
    let after = format!("127.0.0.1:{next}");
    assert_eq!(shell_ok(&after, &["--wait", "get", "/a"]), "1\n");
    assert_eq!(shell(&before, &["get", "/a"]).0, Some(1));
    server.wait_for_next_log("the members are now");
    // The first snapshot may have been begun before the change.
    for data in ["2", "3"] {
        shell_ok(&after, &["set", "/a", data]);
        server.wait_for_next_log("took a snapshot");
    }
    server.stop();
    // Restart from the original config file: containers regenerate it, and it may be read-only.
    let mut server = Process::serve(&member(&home, 1, &more));
    assert_eq!(server.address(), after);
    assert_eq!(shell_ok(&after, &["--wait", "get", "/a"]), "3\n");
    server.stop();
}
