//! Founding an ensemble, and changes of its members, with processes.

use crate::support::{Home, Running, free_ports, run, shell};
use std::fs;

/// The `server.N` lines of three servers.
fn three(ports: [u16; 6]) -> String {
    let line =
        |(id, ports): (usize, &[u16])| format!("server.{id}=127.0.0.1:{}:{}\n", ports[0], ports[1]);
    (1..).zip(ports.chunks(2)).map(line).collect()
}

/// The configuration of a server in a home of its own.
fn member(home: &Home, id: usize, more: &str) -> String {
    fs::create_dir_all(home.data()).unwrap();
    fs::write(home.data().join("myid"), id.to_string()).unwrap();
    home.config(&format!(
        "dataDir=DATA\nclientPort=0\nclientPortAddress=127.0.0.1\ntickTime=200\ninitLimit=10\n\
         syncLimit=10\n{more}"
    ))
}

#[test]
fn a_majority_of_marked_servers_begins_an_ensemble_and_the_last_one_joins() {
    let homes = [Home::new(), Home::new(), Home::new()];
    let lines = three(free_ports());
    let mut ids = 1..;
    let files = homes
        .each_ref()
        .map(|home| member(home, ids.next().unwrap(), &lines));
    // A server that waits for the others has files, but no data.
    Running::serve(&files[0]).stop();
    for (file, home) in files.iter().zip(&homes).take(2) {
        let (code, _, said) = run(&["init", file]);
        assert_eq!(code, Some(0), "{said}");
        assert!(home.data().join("initialize").exists());
    }
    let mut first = Running::serve(&files[0]);
    let mut second = Running::serve(&files[1]);
    let (code, _, said) = shell(&first.address(), &["--wait", "create", "/a", "1"]);
    assert_eq!(code, Some(0), "{said}");
    second.wait_for_error("serves clients");
    for home in &homes[..2] {
        assert!(!home.data().join("initialize").exists());
    }
    let mut last = Running::serve(&files[2]);
    assert_eq!(shell(&last.address(), &["--wait", "get", "/a"]).1, "1\n");
    // Its vote counts: two of three go on without the first.
    last.wait_for_error("its vote now counts");
    first.stop();
    let (code, _, said) = run(&["init", &files[0]]);
    assert_eq!(code, Some(2), "{said}");
    assert!(said.contains("is not new"), "{said}");
    let (code, _, said) = shell(&last.address(), &["--wait", "set", "/a", "2"]);
    assert_eq!(code, Some(0), "{said}");
    second.stop();
    last.stop();
}

#[test]
fn a_server_joins_from_a_new_address_although_the_others_have_its_old_one() {
    let homes = [Home::new(), Home::new(), Home::new()];
    let lines = three(free_ports());
    // Nobody listens there.
    let old = lines.replace("server.1=127.0.0.1", "server.1=127.0.0.2");
    let mut moved = Running::serve(&member(&homes[0], 1, &lines));
    let others = [2, 3].map(|id| member(&homes[id - 1], id, &old));
    let mut others = others.each_ref().map(|file| Running::serve(file));
    let (code, _, said) = shell(&moved.address(), &["--wait", "create", "/a", "1"]);
    assert_eq!(code, Some(0), "{said}");
    moved.stop();
    for other in &mut others {
        other.stop();
    }
}

#[test]
fn a_server_takes_clients_at_another_port_when_its_line_says_so() {
    let home = Home::new();
    let [quorum, election, next] = free_ports();
    let line = format!("server.1=127.0.0.1:{quorum}:{election}");
    let more = format!(
        "standaloneEnabled=false\nreconfigEnabled=true\nskipACL=yes\nsnapCount=2\n{line}\n"
    );
    let mut server = Running::serve(&member(&home, 1, &more));
    let before = server.address();
    assert_eq!(shell(&before, &["--wait", "create", "/a", "1"]).0, Some(0));
    let line = format!("{line};127.0.0.1:{next}");
    let (code, _, said) = shell(&before, &["reconfig", "-add", &line]);
    assert_eq!(code, Some(0), "{said}");
    let after = format!("127.0.0.1:{next}");
    assert_eq!(shell(&after, &["--wait", "get", "/a"]).1, "1\n");
    assert_eq!(shell(&before, &["get", "/a"]).0, Some(1));
    server.wait_for_error_again("the members are now");
    // The first snapshot may have been begun before the change.
    for data in ["2", "3"] {
        assert_eq!(shell(&after, &["set", "/a", data]).0, Some(0));
        server.wait_for_error_again("took a snapshot");
    }
    server.stop();
    // Containers write the file again at each start, and some systems let no server write there.
    let mut server = Running::serve(&member(&home, 1, &more));
    assert_eq!(server.address(), after);
    assert_eq!(shell(&after, &["--wait", "get", "/a"]).1, "3\n");
    server.stop();
}
