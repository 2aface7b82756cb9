//! Copies of an ensemble's volumes, and the files of a removed server.

use crate::support::members::line;
use crate::support::{Home, Running, free_ports, shell};
use std::fs;
use std::process::Command;

/// Starts server `id` from a freshly generated config file, as a container does.
fn start(home: &Home, id: usize, lines: &[String]) -> Running {
    fs::create_dir_all(home.data()).unwrap();
    fs::write(home.data().join("myid"), id.to_string()).unwrap();
    let lines = lines.join("\n");
    restart(&home.config(&format!(
        "dataDir=DATA\ntickTime=200\ninitLimit=50\nsyncLimit=25\nreconfigEnabled=true\nskipACL=yes\npreAllocSize=64\n{lines}\n"
    )))
}

fn restart(config: &str) -> Running {
    let mut running = Running::start(&["serve", config]);
    running.wait_for_client_port();
    running
}

fn three_lines() -> Vec<String> {
    let ports: [u16; 9] = free_ports();
    (1..)
        .zip(ports.as_chunks().0)
        .map(|(id, ports)| line(id, *ports))
        .collect()
}

fn start_all(homes: &[Home], lines: &[String]) -> Vec<Running> {
    (1..)
        .zip(homes)
        .map(|(id, home)| start(home, id, lines))
        .collect()
}

fn copy(original: &Home) -> Home {
    let home = Home::new();
    let copied = Command::new("cp")
        .arg("-R")
        .args([original.data(), home.data()])
        .status();
    assert!(copied.unwrap().success());
    home
}

fn ask(server: &Running, command: &[&str]) -> String {
    let (code, out, stderr) = shell(&server.address(), &[&["--wait"], command].concat());
    assert_eq!(code, Some(0), "{stderr}");
    out
}

#[test]
fn copies_at_corrected_addresses_never_join_the_original() {
    let (homes, lines) = ([(); 3].map(|()| Home::new()), three_lines());
    let mut originals = start_all(&homes, &lines);
    // The log has the addresses from here on.
    ask(&originals[0], &["reconfig", "-members", &lines.join(",")]);
    for server in &originals {
        ask(server, &["create", "-s", "/kept-"]);
    }
    originals.iter_mut().for_each(Running::stop);
    let (all, one) = (homes.each_ref().map(copy), copy(&homes[2]));
    let mut originals = start_all(&homes, &lines);

    let corrected = three_lines();
    let copies = start_all(&all, &corrected);
    ask(&copies[0], &["create", "/copy"]);
    ask(&originals[0], &["create", "/original"]);
    let (here, there) = (
        ask(&originals[0], &["ls", "/"]),
        ask(&copies[0], &["ls", "/"]),
    );
    assert_eq!(here.replace(", original", ""), there.replace("copy, ", ""));
    assert!(here.contains("kept-") && !here.contains("copy") && !there.contains("original"));
    let config = ask(&copies[0], &["config"]);
    let peer_address = |line: &String| line.split_once(';').unwrap().0.to_owned();
    assert!(
        corrected
            .iter()
            .all(|line| config.contains(&peer_address(line))),
        "{config}"
    );

    let alone = [lines[0].clone(), lines[1].clone(), three_lines().remove(2)];
    let copy = start(&one, 3, &alone);
    originals[0].wait_for_log("server 3 has moved");
    assert_eq!(shell(&copy.address(), &["ls", "/"]).0, Some(1));
    ask(&originals[2], &["create", "/still-a-member"]);
}

#[test]
fn a_removed_server_starts_again_although_its_dynamic_file_does_not_list_it() {
    let (homes, lines) = ([(); 3].map(|()| Home::new()), three_lines());
    let mut servers = start_all(&homes, &lines);
    ask(&servers[2], &["ls", "/"]);
    ask(&servers[0], &["reconfig", "-remove", "3"]);
    servers[2].wait_for_log(REMOVED);
    servers[2].stop();
    let config = homes[2].path().join("zoo.cfg").display().to_string();
    let text = fs::read_to_string(&config).unwrap();
    let dynamic = text.split_once("dynamicConfigFile=").unwrap().1.trim();
    let members = fs::read_to_string(dynamic).unwrap();
    assert!(
        members.contains("server.2=") && !members.contains("server.3="),
        "{members}"
    );

    let mut removed = restart(&config);
    removed.wait_for_log(REMOVED);
    ask(&servers[0], &["reconfig", "-add", &lines[2]]);
    ask(&removed, &["create", "/back"]);
}

const REMOVED: &str = "is not a member";
