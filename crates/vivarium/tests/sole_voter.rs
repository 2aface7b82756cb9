//! A dynamic config file alone does not make a server the only voter.

use crate::support::members::lines;
use crate::support::{Process, TestDir, expect_exit, shell_ok};
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

const GROWS: &str = "standaloneEnabled=false\nreconfigEnabled=true";

fn observer(line: &str) -> String {
    line.replace(';', ":observer;")
}

/// Creates a server's directory, with a dynamic file of this name.
fn prepare(id: u64, name: &str, list: &str) -> (TestDir, PathBuf) {
    let home = TestDir::new();
    home.write_myid(id);
    let dynamic = home.path().join(name);
    fs::write(&dynamic, list).unwrap();
    (home, dynamic)
}

fn config(home: &TestDir, dynamic: &Path, more: &str) -> String {
    home.config(&format!(
        "dataDir=DATA\ndataLogDir=DATA/log\ntickTime=200\ninitLimit=50\nsyncLimit=25\nskipACL=yes\n\
         preAllocSize=64\nadmin.enableServer=false\ndynamicConfigFile={}\n{more}\n",
        dynamic.display()
    ))
}

fn start(home: &TestDir, dynamic: &Path, more: &str) -> Process {
    let mut server = Process::start(&["serve", &config(home, dynamic, more)]);
    server.wait_for_client_port();
    server
}

fn ask(server: &Process, command: &[&str]) -> String {
    shell_ok(&server.address(), &[&["--wait"], command].concat())
}

/// Every file with its bytes, and every directory.
fn contents(directory: &Path) -> BTreeMap<PathBuf, Option<Vec<u8>>> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.extend(contents(&path));
        }
        found.insert(path.clone(), fs::read(path).ok());
    }
    found
}

fn written_files(home: &TestDir) -> Vec<PathBuf> {
    let is_dynamic = |it: &PathBuf| it.file_stem().unwrap() == "zoo.cfg.dynamic";
    contents(home.path())
        .into_keys()
        .filter(is_dynamic)
        .collect()
}

/// The message of a start that fails with `code` and changes no file.
#[track_caller]
fn refusal(code: i32, home: &TestDir, dynamic: &Path) -> String {
    let file = config(home, dynamic, "");
    let before = contents(home.path());
    let stderr = expect_exit(code, &["serve", &file]);
    assert!(contents(home.path()) == before, "a file has changed");
    stderr
}

#[track_caller]
fn assert_refused(home: &TestDir, dynamic: &Path) {
    let stderr = refusal(2, home, dynamic);
    let advice = [
        "correct the list",
        "second ensemble",
        "set standaloneEnabled=false",
    ];
    let places = advice.map(|text| stderr.find(text).expect(&stderr));
    assert!(places.is_sorted(), "{stderr}");
}

#[test]
fn a_hand_written_file_is_refused_whatever_its_name() {
    for name in ["servers.1", "zoo.cfg.dynamic.100000000"] {
        let [one, two] = lines();
        let (right, wrong) = (
            format!("{one}\n{two}"),
            format!("{one}\n{}", observer(&two)),
        );
        let (home, dynamic) = prepare(1, name, &wrong);
        assert_refused(&home, &dynamic);

        // The snapshot's `/zookeeper/config` repeats the file, and is not a logged list.
        fs::write(&dynamic, &right).unwrap();
        let (other_home, other_dynamic) = prepare(2, name, &right);
        let _other = start(&other_home, &other_dynamic, "");
        let mut server = start(&home, &dynamic, "snapCount=2");
        ask(&server, &["create", "/a"]);
        server.wait_for_log("took a snapshot");
        server.stop();
        fs::write(&dynamic, &wrong).unwrap();
        assert_refused(&home, &dynamic);
    }
}

#[test]
fn an_edit_of_the_servers_own_file_is_overridden_by_its_data_and_refused_on_a_wiped_disk() {
    let [one, two, three] = lines();
    let homes = [1, 2].map(|id| prepare(id, "servers", &format!("{one}\n{two}")));
    let [mut server, _other] = (homes.each_ref()).map(|(home, file)| start(home, file, GROWS));
    ask(&server, &["reconfig", "-add", &observer(&three)]);
    server.stop();
    let (home, _) = &homes[0];
    let own = written_files(home).pop().unwrap();
    let edited = format!("{one}\n{}\n{}", observer(&two), observer(&three));
    fs::write(&own, &edited).unwrap();
    let mut server = start(home, &own, "");
    assert_eq!(ask(&server, &["config"]).matches("participant").count(), 2);
    server.stop();

    fs::write(&own, &edited).unwrap();
    fs::remove_dir_all(home.data()).unwrap();
    home.write_myid(1);
    assert_refused(home, &own);
    fs::create_dir(home.data().join("vivarium-1")).unwrap();
    assert_refused(home, &own);
}

#[test]
fn a_server_with_its_data_starts_from_every_file_that_it_wrote() {
    let [one, two, three] = lines();
    let (home, dynamic) = prepare(1, "servers", &one);
    let mut server = start(&home, &dynamic, GROWS);
    ask(&server, &["create", "/a", "1"]);
    for line in [two, three] {
        ask(&server, &["reconfig", "-add", &observer(&line)]);
    }
    server.stop();
    let files = written_files(&home);
    assert!(files.len() >= 2, "{files:?}");
    // The first start finds the list in the log, and the later ones in a snapshot.
    for file in files {
        let mut server = start(&home, &file, "snapCount=2");
        assert_eq!(ask(&server, &["get", "/a"]), "1\n");
        for _ in 0..2 {
            ask(&server, &["set", "/a", "1"]);
            server.wait_for_next_log("took a snapshot");
        }
        server.stop();
    }
}

/// Runs the two voters in `list`, reconfigures them with the line `change`, and returns the first.
fn former_member(list: &str, change: &str) -> (TestDir, PathBuf) {
    let [first, second] = [1, 2].map(|id| prepare(id, "servers", list));
    let [mut server, _other] = [&first, &second].map(|(home, file)| start(home, file, GROWS));
    ask(&server, &["reconfig", "-add", change]);
    server.stop();
    first
}

#[test]
fn a_file_that_would_override_the_logged_voters_is_refused() {
    for runs_standalone in [false, true] {
        let [one, two, three] = lines();
        let (home, dynamic) = former_member(&format!("{one}\n{two}"), &observer(&three));
        expect_exit(0, &["refound", &config(&home, &dynamic, "")]);
        if runs_standalone {
            fs::write(&dynamic, &one).unwrap();
            let mut server = start(&home, &dynamic, "");
            ask(&server, &["create", "/a"]);
            server.stop();
        }
        fs::write(&dynamic, format!("{one}\n{}", observer(&two))).unwrap();
        assert_refused(&home, &dynamic);
    }
}

#[test]
fn a_refounded_sole_voter_starts_from_its_own_file() {
    let [one, two] = lines();
    let (home, _) = former_member(&format!("{one}\n{two}"), &observer(&two));
    let own = written_files(&home).pop().unwrap();
    expect_exit(0, &["refound", &config(&home, &own, "")]);
    ask(&start(&home, &own, ""), &["create", "/a"]);
}

#[test]
fn a_damaged_or_missing_log_that_hides_the_list_is_reported() {
    let [one, two] = lines();
    let (home, dynamic) = prepare(1, "servers", &one);
    let mut server = start(&home, &dynamic, GROWS);
    ask(&server, &["create", "/a", "needle"]);
    ask(&server, &["reconfig", "-add", &observer(&two)]);
    server.stop();
    let own = written_files(&home).pop().unwrap();
    let log = home.data().join("log/vivarium-1");
    let segment = log.join("log.0000000000000001");
    let mut bytes = fs::read(&segment).unwrap();
    let place = bytes.windows(6).position(|it| it == b"needle").unwrap();
    bytes[place] ^= 1;
    fs::write(segment, bytes).unwrap();
    let said = refusal(10, &home, &own);
    assert!(said.contains("is damaged at byte"), "{said}");

    fs::remove_dir_all(log).unwrap();
    let said = refusal(10, &home, &own);
    assert!(said.contains("mount the log's disk"), "{said}");
}

#[test]
fn only_the_voter_needs_the_setting_and_its_observer_does_not() {
    let [one, two] = lines();
    let list = format!("{one}\n{}", observer(&two));
    let [first, second] = [1, 2].map(|id| prepare(id, "servers", &list));
    let _voter = start(&first.0, &first.1, "standaloneEnabled=false");
    ask(&start(&second.0, &second.1, ""), &["create", "/a"]);
}
