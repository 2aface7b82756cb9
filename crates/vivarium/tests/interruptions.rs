//! Commands that fail or are interrupted while they write files.

use crate::support::deadline::output_of;
use crate::support::{Process, TestDir, expect_exit, shell_ok};
use std::fs::{self, File};
use std::process::Command;

/// The data directory of a stopped server, and a path beside it.
fn stopped_server(home: &TestDir) -> (String, String) {
    let mut server = Process::serve(&home.standalone(""));
    shell_ok(&server.address(), &["create", "/a", &"x".repeat(10_000)]);
    server.stop();
    let paths = [home.data(), home.path().join("target")];
    paths.map(|path| path.display().to_string()).into()
}

#[test]
fn a_file_size_limit_is_reported() {
    let home = TestDir::new();
    let output = output_of(
        Command::new("sh")
            .args(["-c", r#"ulimit -f 1 && exec "$0" serve "$1""#])
            .args([env!("CARGO_BIN_EXE_vivarium"), &home.standalone("")]),
    );
    let error = String::from_utf8(output.stderr).unwrap();
    assert!(error.contains("ulimit -f"), "{}: {error}", output.status);
}

#[test]
fn a_backup_replaces_an_interrupted_one_but_not_a_running_one() {
    let home = TestDir::new();
    let (data, file) = stopped_server(&home);
    let other = File::create(format!("{file}.part")).unwrap();
    other.lock().unwrap();
    let error = expect_exit(1, &["backup", "--from", &data, &file]);
    assert!(error.contains("another backup is writing it"), "{error}");
    other.unlock().unwrap();
    let warning = expect_exit(0, &["backup", "--from", &data, &file]);
    assert!(warning.contains("was interrupted"), "{warning}");
}

#[test]
fn an_export_replaces_an_interrupted_one_and_nothing_else() {
    let home = TestDir::new();
    let (data, to) = stopped_server(&home);
    let export = |code| expect_exit(code, &["export", &data, "--to", &to]);
    fs::create_dir_all(format!("{to}/version-2.part")).unwrap();
    for name in ["version-2", "version-2.part/snapshot.1", "myid", "other"] {
        fs::write(format!("{to}/{name}"), "").unwrap();
    }
    assert!(export(2).contains("is not empty"));
    fs::remove_file(format!("{to}/other")).unwrap();
    assert!(export(0).contains("was interrupted"));
    assert_eq!(fs::read_dir(format!("{to}/version-2")).unwrap().count(), 3);
    assert_eq!(fs::read_dir(&to).unwrap().count(), 1);
    assert!(export(2).contains("is not empty"));
}

#[test]
fn an_export_fails_if_myid_cannot_be_read() {
    let home = TestDir::new();
    let (data, to) = stopped_server(&home);
    fs::create_dir(home.data().join("myid")).unwrap();
    let error = expect_exit(10, &["export", &data, "--to", &to]);
    assert!(error.contains(&format!("read {data}/myid")), "{error}");
    assert!(!fs::exists(to).unwrap());
}
