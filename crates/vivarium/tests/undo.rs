//! Backups of a past moment, from the directories of a stopped server.

use crate::backup::{AdminServer, text};
use crate::support::deadline::output_of;
use crate::support::{Process, TestDir, free_ports, run};
use serde_json::Value;
use std::collections::BTreeMap;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

#[test]
fn the_drill_of_the_manual_undoes_a_deleteall() {
    let page = include_str!("../../../docs/backup.md");
    let drill = page.split_once("### Five-minute drill").unwrap().1;
    let drill = drill.split_once("```sh\n").unwrap().1;
    let drill = drill.split_once("```").unwrap().0;
    let [client, admin] = free_ports().map(|port| port.to_string());
    let drill = drill.replace("12181", &client).replace("18080", &admin);
    let program = Path::new(env!("CARGO_BIN_EXE_vivarium"));
    let path = format!(
        "{}:{}",
        text(program.parent().unwrap()),
        env::var("PATH").unwrap()
    );
    let home = TestDir::new();
    let output = output_of(
        Command::new("sh")
            .args(["-ec", &format!("trap 'kill $! || true' EXIT\n{drill}")])
            .env("PATH", path)
            .current_dir(home.path()),
    );
    let [out, error] =
        [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
    assert!(output.status.success(), "{out}{error}");
    assert!(out.ends_with("written later\nworth keeping\n"), "{out}");
}

/// The modes and contents of a server's files.
fn files(directories: [&Path; 2]) -> BTreeMap<PathBuf, (u32, Vec<u8>)> {
    let entries = directories.map(|directory| fs::read_dir(directory.join("vivarium-1")).unwrap());
    let file = |entry: std::io::Result<fs::DirEntry>| {
        let path = entry.unwrap().path();
        let mode = fs::metadata(&path).unwrap().permissions().mode();
        (path.clone(), (mode, fs::read(path).unwrap()))
    };
    entries.into_iter().flatten().map(file).collect()
}

#[test]
fn any_kept_moment_can_be_backed_up_and_the_directories_stay_as_they_are() {
    let home = TestDir::new();
    let (data, logs) = (home.data(), home.path().join("logs"));
    let mut zk = AdminServer::start_with(&home, &format!("dataLogDir={}", text(&logs)));
    let file = text(&home.path().join("undo.viv"));
    zk.shell(&["create", "/application", ""]);
    zk.shell(&["create", "/app", ""]);
    for child in ["/app/a", "/app/b", "/app/c"] {
        // Each of these backups writes a snapshot.
        assert_eq!(zk.run_admin("backup", &[&file]).0, Some(0));
        zk.shell(&["create", child, ""]);
    }
    zk.shell(&["deleteall", "/app"]);
    let (data_dir, log_dir) = (text(&data), text(&logs));
    let backup =
        |more: &[&str]| run(&[&["backup", "--json", "--from", &data_dir, &file], more].concat());
    let (code, _, error) = backup(&["--log-dir", &log_dir]);
    assert!(
        code == Some(1) && error.contains("stop that server first"),
        "{error}"
    );
    zk.server.kill();

    fs::remove_file(data.join("vivarium-1/lock")).unwrap();
    for path in files([&data, &logs]).keys() {
        fs::set_permissions(path, fs::Permissions::from_mode(0o444)).unwrap();
    }
    let before = files([&data, &logs]);
    assert!(
        backup(&[])
            .2
            .contains("pass the server's dataLogDir with --log-dir")
    );
    let inspect = [
        "inspect",
        &data_dir,
        "--log-dir",
        &log_dir,
        "--json",
        "--path",
    ];
    let shown = |path| -> Vec<Value> {
        let out = run(&[&inspect[..], &[path]].concat()).1;
        out.lines()
            .map(|line| serde_json::from_str(line).unwrap())
            .collect()
    };
    assert_eq!(
        shown("/app/b").last().unwrap()["operation"],
        "multi [delete /app/b]"
    );
    let history = shown("/app");
    assert_eq!(history.len(), 5, "four creations and the deleteall");
    let field = |index: usize, name: &str| history[index][name].as_str().unwrap();
    let children = |until: &[&str]| {
        let (code, out, error) = backup(&[&["--log-dir", &log_dir], until].concat());
        assert_eq!(code, Some(0), "{error}");
        let result: Value = serde_json::from_str(&out).unwrap();
        assert_eq!(result["zxid"], result["committed_zxid"]);
        run(&["inspect", &file, "--path", "/app"])
            .1
            .matches("/app/")
            .count()
    };
    assert_eq!(children(&["--until-zxid", field(4, "previous_zxid")]), 3);
    assert_eq!(children(&["--until-zxid", field(4, "zxid")]), 0);
    assert_eq!(children(&["--until-zxid", field(1, "zxid")]), 1);
    assert_eq!(children(&["--until", field(2, "time")]), 2);
    assert_eq!(children(&[]), 0);
    for until in [
        "--until-zxid=0",
        "--until-zxid=0x900000000",
        "--until=2001-01-01T00:00:00Z",
        "--until=2999-01-01T00:00:00Z",
    ] {
        let (code, _, error) = backup(&["--log-dir", &log_dir, until]);
        let range = "out of reach; the available range is zxids 0x100000000 to 0x1";
        assert!(code == Some(1) && error.contains(range), "{error}");
    }
    assert!(files([&data, &logs]) == before);

    // Damage leaves a gap, up to the next snapshot.
    let find = |bytes: &[u8]| bytes.windows(6).position(|window| window == b"/app/a");
    let (segment, (_, bytes)) = before
        .iter()
        .find(|(path, (_, bytes))| path.starts_with(&logs) && find(bytes).is_some())
        .unwrap();
    let mut damaged = bytes.clone();
    damaged[find(bytes).unwrap()] ^= 1;
    fs::remove_file(segment).unwrap();
    fs::write(segment, damaged).unwrap();
    let (code, _, error) = backup(&["--log-dir", &log_dir, "--until-zxid", field(1, "zxid")]);
    assert!(
        code == Some(1) && error.contains("is damaged") && error.contains(" and zxids "),
        "{error}"
    );
    assert_eq!(children(&["--until-zxid", field(4, "previous_zxid")]), 3);
}

#[test]
fn inspect_shows_values_on_request_and_tells_an_unused_segment_from_a_damaged_one() {
    let home = TestDir::new();
    let mut zk = AdminServer::start_with(&home, "preAllocSize=64");
    let file = text(&home.path().join("backup.viv"));
    zk.shell(&["create", "/app", "old"]);
    zk.shell(&["set", "/app", "a\"b"]);
    assert_eq!(zk.run_admin("backup", &[&file]).0, Some(0));
    zk.server.kill();
    let log = run(&["inspect", &text(&home.data()), "--data"]).1;
    assert!(
        log.contains(r#" data "old""#) && log.contains(r#" data "a\"b""#),
        "{log}"
    );
    let node = |more: &[&str]| run(&[&["inspect", &file, "--path", "/app"], more].concat()).1;
    assert!(node(&[]).ends_with(" dataLength 3\n"));
    assert!(node(&["--data"]).ends_with(" dataLength 3 data \"a\\\"b\"\n"));
    assert!(node(&["--data", "--json"]).contains(r#""data":"a\"b""#));

    let mut contents = files([&home.data(); 2])
        .into_values()
        .map(|(_, bytes)| bytes);
    let recycled = contents.find(|bytes| bytes.starts_with(b"VIVLOG")).unwrap();
    let without_header = [&[0; 64], &recycled[64..]].concat();
    let lone_copy = home.path().join(format!("log.{:016x}", 99));
    fs::write(&lone_copy, [0; 4_096]).unwrap();
    let (code, _, error) = run(&["inspect", &text(&lone_copy)]);
    assert_eq!((code, error.contains("only zeros")), (Some(10), true));
    fs::write(home.path().join("manifest"), "").unwrap();
    for (generation, bytes, is_unused) in [
        (99, vec![0; 4_096], true),
        (99, recycled, true),
        (99, without_header, false),
        (99, Vec::new(), false),
        (98, vec![0; 4_096], false),
    ] {
        let segment = home.path().join(format!("log.{generation:016x}"));
        fs::write(&segment, bytes).unwrap();
        let (code, _, error) = run(&["inspect", &text(&segment)]);
        assert_eq!(code, Some(if is_unused { 0 } else { 10 }), "{error}");
        assert_eq!(error.contains("not used yet"), is_unused, "{error}");
    }
}

#[test]
fn neither_a_backup_nor_a_certificate_replaces_a_link() {
    let home = TestDir::new();
    let link = home.path().join("a.pem");
    std::os::unix::fs::symlink("elsewhere", &link).unwrap();
    let (directory, name) = (text(home.path()), text(&link));
    for command in [
        &["backup", "--from", &directory, &name][..],
        &["certs", &directory, "a"],
    ] {
        let (code, _, error) = run(command);
        assert!(
            code != Some(0) && error.contains("not a regular file"),
            "{error}"
        );
        assert!(link.is_symlink());
    }
}

#[test]
fn the_undo_window_keeps_the_log_through_many_snapshots_and_a_restart() {
    for (window, is_within_reach) in [("1h", true), ("0", false)] {
        let home = TestDir::new();
        let (file, data) = (text(&home.path().join("undo.viv")), text(&home.data()));
        for start in 0..2 {
            let mut zk = AdminServer::start_with(
                &home,
                &format!("preAllocSize=64\nvivarium.undoWindow={window}"),
            );
            for index in 0..5 {
                zk.shell(&["create", &format!("/{start}-{index}"), &"x".repeat(70_000)]);
                // Each of these backups writes a snapshot.
                assert_eq!(zk.run_admin("backup", &[&file]).0, Some(0));
            }
            let status = run(&["status", "-s", &zk.server.address()]).1;
            assert!(status.contains("Undo reaches back at least"), "{status}");
            zk.server.stop();
        }
        let (code, _, error) = run(&[
            "backup",
            "--from",
            &data,
            "--until-zxid",
            "0x100000002",
            &file,
        ]);
        assert_eq!(code == Some(0), is_within_reach, "{error}");
    }
}

#[test]
fn a_server_that_waits_for_its_data_promises_no_undo() {
    let home = TestDir::new();
    home.write_myid(1);
    let [a, b, c, d] = free_ports();
    let server = Process::serve(&home.standalone(&format!(
        "initLimit=5\nsyncLimit=5\nserver.1=127.0.0.1:{a}:{b}\nserver.2=127.0.0.1:{c}:{d}"
    )));
    let status = run(&["status", "-s", &server.address()]).1;
    assert!(
        status.contains("DOWN") && !status.contains("Undo"),
        "{status}"
    );
}
