//! `vivarium members`, with processes.

use crate::support::members::{Machine, ensemble, line, lines};
use crate::support::{Process, TestDir, expect_exit, free_ports, run, shell_ok};
use std::io::{Read, Write};
use std::net::TcpListener;
use std::thread;

fn roles(machine: &Machine) -> Vec<String> {
    let role = |[id, role, _]: [String; 3]| format!("{id} {role}");
    machine.list().into_iter().map(role).collect()
}

fn as_observer(line: &str) -> String {
    line.replace(';', ":observer;")
}

#[test]
fn the_only_server_that_the_command_knows_may_leave() {
    let mut machines = ensemble(&lines::<3>());
    // Removing the leader is the hardest case, because it closes its connections at once.
    let leader = machines[0].leader();
    let number = (leader + 1).to_string();
    let (code, _, stderr) = machines[leader].members(&["remove", &number]);
    assert_eq!(code, Some(0), "{stderr}");
    machines.remove(leader);
    assert_eq!(machines[0].list().len(), 2);
}

#[test]
fn the_only_server_that_the_command_knows_may_be_replaced() {
    let lines = lines::<2>();
    let old = ensemble(&lines[..1]);
    let new = Machine::start(2, &lines);
    let (code, _, stderr) = old[0].members(&["replace", "1", &lines[1]]);
    assert_eq!(code, Some(0), "{stderr}");
    assert_eq!(roles(&new), ["2 participant"]);
}

#[test]
fn a_command_fails_over_to_other_members() {
    let lines = lines::<4>();
    // The command waits for a session timeout before it turns to another member.
    let settings = [&lines[..3], &["maxSessionTimeout=1500".to_owned()]].concat();
    let machines = [1, 2, 3].map(|id| Machine::start(id, &settings));
    shell_ok(&machines[1].address(), &["--wait", "ls", "/"]);
    let (new, (code, _, stderr)) = thread::scope(|scope| {
        let adding = scope.spawn(|| machines[0].members(&["add", &lines[3]]));
        while !adding.is_finished() && machines[1].list().len() < 4 {
            thread::yield_now();
        }
        machines[0].process.signal("KILL");
        (Machine::start(4, &lines), adding.join().unwrap())
    });
    assert_eq!(code, Some(0), "{stderr}");
    assert_eq!(roles(&new)[3], "4 participant");
}

#[test]
fn an_observers_replacement_is_an_observer() {
    let [voter, old, new] = lines();
    let machines = ensemble(&[voter.clone(), as_observer(&old)]);
    let _new = Machine::start(3, &[voter, new.clone()]);
    for _ in 0..2 {
        let (code, _, stderr) = machines[0].members(&["replace", "2", &new]);
        assert_eq!(code, Some(0), "{stderr}");
        assert_eq!(roles(&machines[0]), ["1 participant", "3 observer"]);
    }
}

#[test]
fn an_observer_keeps_its_role_when_its_client_port_changes() {
    let [a, b, c, quorum, election, before, after] = free_ports();
    let observer = as_observer(&line(2, [quorum, election, before]));
    let machines = ensemble(&[line(1, [a, b, c]), observer]);
    let (code, _, stderr) = machines[0].members(&["add", &line(2, [quorum, election, after])]);
    assert_eq!(code, Some(0), "{stderr}");
    assert_eq!(roles(&machines[0]), ["1 participant", "2 observer"]);
}

#[test]
fn a_read_only_server_has_not_caught_up() {
    let read_only = TcpListener::bind("127.0.0.1:0").unwrap();
    let [a, b, c, quorum, election] = free_ports();
    let port = read_only.local_addr().unwrap().port();
    thread::spawn(move || {
        for mut socket in read_only.incoming().flatten() {
            socket.read_exact(&mut [0; 4]).unwrap();
            socket.write_all(b"Zxid: 0x0\nMode: read-only\n").unwrap();
        }
    });
    let machines = ensemble(&[line(1, [a, b, c])]);
    let (new, server) = (line(2, [quorum, election, port]), machines[0].address());
    let stderr = expect_exit(
        1,
        &["members", "add", &new, "--timeout", "0", "-s", &server],
    );
    assert!(stderr.contains("has to catch up"), "{stderr}");
    assert!(stderr.contains("read-only"), "{stderr}");
}

#[test]
fn a_refusal_names_its_one_reason() {
    let [quorum, election, client, a, b] = free_ports();
    let machines = ensemble(&[line(1, [quorum, election, client])]);
    let (code, _, stderr) = machines[0].members(&["remove", "1"]);
    assert_eq!(code, Some(1), "{stderr}");
    assert!(stderr.contains("server 1 is the last voter"), "{stderr}");
    assert!(!stderr.contains("standaloneEnabled"), "{stderr}");
    let (code, _, stderr) = machines[0].members(&["add", &line(2, [a, election, b])]);
    assert_eq!(code, Some(1), "{stderr}");
    let taken = format!("server 1 already uses port {election} on 127.0.0.1");
    assert!(stderr.contains(&taken), "{stderr}");
}

#[test]
fn a_standalone_server_becomes_a_member_by_the_advised_steps() {
    let home = TestDir::new();
    let mut server = Process::serve(&home.standalone(""));
    let advice = expect_exit(1, &["members", "list", "-s", &server.address()]);
    assert!(advice.contains("`myid` file and its own server.N line"));
    server.stop();

    home.write_myid(1);
    let [quorum, election] = free_ports();
    let server = Process::serve(&home.standalone(&format!(
        "server.1=127.0.0.1:{quorum}:{election}\nstandaloneEnabled=false\nreconfigEnabled=true"
    )));
    shell_ok(&server.address(), &["--wait", "ls", "/"]);
    let (code, table, stderr) = run(&["members", "list", "-s", &server.address()]);
    assert_eq!(code, Some(0), "{stderr}");
    assert!(table.contains("leader"), "{table}");
}
