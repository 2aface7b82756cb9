//! `import`, `export` and `inspect` with Apache ZooKeeper data.

use crate::support::{Process, TestDir, expect_exit, run, shell, shell_ok};
use apache_files::{LogWriter, OPEN_ACCESS, SnapshotWriter};
use shell_std::{DataDirectories, FileDisk, WhenMissing};
use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use wal::{Repair, Unread, Wal, WalConfig};
use zk_types::{
    Acl, Bytes, CreateTxn, NodeKind, ServerId, SessionId, StoredStat, Txn, TxnHeader, WallTime,
    Zxid,
};

const ACCEPT: &str = "--accept-fuzzy-snapshot";
const SESSION: SessionId = SessionId(0x0100_0000_0000_0007);

/// Creates an Apache `dataDir` with a snapshot and three later transactions.
fn apache_data(home: &TestDir) -> PathBuf {
    let version_2 = home.path().join("old/version-2");
    fs::create_dir_all(&version_2).unwrap();
    let sessions = [(SESSION, 60_000)].into_iter();
    let mut snapshot = SnapshotWriter::new(sessions, std::iter::empty::<(i64, &[Acl])>());
    let stat = StoredStat {
        czxid: Zxid(2),
        mzxid: Zxid(3),
        pzxid: Zxid(2),
        ctime: WallTime(1_000),
        mtime: WallTime(2_000),
        version: 4,
        ..StoredStat::default()
    };
    for path in ["/", "/zookeeper", "/zookeeper/quota"] {
        snapshot.node(path, Some(b""), OPEN_ACCESS, &StoredStat::default());
    }
    let (members, unchanged) = (b"server.1=old:2888:3888", StoredStat::default());
    snapshot.node("/zookeeper/config", Some(members), OPEN_ACCESS, &unchanged);
    snapshot.node("/app", Some(b"old"), OPEN_ACCESS, &stat);
    let owner = SESSION.0;
    let ephemeral = StoredStat { owner, ..stat };
    snapshot.node("/mine", Some(b""), OPEN_ACCESS, &ephemeral);
    fs::write(
        version_2.join("snapshot.64"),
        snapshot.finish(Zxid(0x64), 0),
    )
    .unwrap();

    let mut log = LogWriter::new();
    for (zxid, txn) in [
        (0x65, set("new", 5)),
        (
            0x66,
            Txn::Create(CreateTxn {
                path: "/app/child".into(),
                data: None,
                acl: Acl::open().to_vec(),
                kind: NodeKind::Persistent,
                parent_cversion: 1,
                with_stat: false,
            }),
        ),
        (0x67, set("newest", 6)),
    ] {
        let header = TxnHeader {
            session: SESSION,
            cxid: 1,
            zxid: Zxid(zxid),
            time: WallTime(3_000),
        };
        log.append(&header, &txn, None);
    }
    fs::write(version_2.join("log.65"), log.take()).unwrap();
    home.path().join("old")
}

fn set(data: &str, version: i32) -> Txn {
    Txn::SetData {
        path: "/app".into(),
        data: Some(Bytes::from(data.as_bytes())),
        version,
    }
}

fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

#[test]
fn an_import_warns_of_a_parent_that_runs_out_of_sequence_numbers() {
    let home = TestDir::new();
    let old = apache_data(&home);
    let header = TxnHeader {
        session: SESSION,
        cxid: 1,
        zxid: Zxid(0x68),
        time: WallTime(3_000),
    };
    let create = Txn::Create(CreateTxn {
        path: "/app/late".into(),
        data: None,
        acl: Acl::open().to_vec(),
        kind: NodeKind::Persistent,
        parent_cversion: i32::MAX - 9,
        with_stat: false,
    });
    let mut log = LogWriter::new();
    log.append(&header, &create, None);
    fs::write(old.join("version-2/log.68"), log.take()).unwrap();
    let (code, out, error) = run(&["import", text(&old), "--to", text(&home.data())]);
    assert_eq!(code, Some(0), "{error}");
    assert!((out + &error).contains("/app has 10 of its"), "{error}");
}

#[test]
fn apache_data_survives_import_and_export() {
    let home = TestDir::new();
    let old = apache_data(&home);
    expect_exit(0, &["import", text(&old), "--to", text(&home.data())]);
    let mut server = Process::serve(&home.standalone(""));
    let (_, shown, _) = shell(&server.address(), &["get", "-s", "/app"]);
    for line in [
        "newest",
        "cZxid = 0x2",
        "mZxid = 0x67",
        "dataVersion = 6",
        "numChildren = 1",
    ] {
        assert!(shown.contains(line), "{shown} should have {line}");
    }
    let (_, shown, _) = shell(&server.address(), &["stat", "/mine"]);
    assert!(
        shown.contains("ephemeralOwner = 0x100000000000007"),
        "{shown}"
    );
    let quota_of_root = "/zookeeper/quota/zookeeper_limits";
    for path in ["/app/later", quota_of_root] {
        shell_ok(&server.address(), &["create", path, "x"]);
    }
    server.stop();

    let back = home.path().join("back");
    expect_exit(0, &["export", text(&home.data()), "--to", text(&back)]);
    let files = fs::read_dir(back.join("version-2")).unwrap();
    let names = files.map(|file| file.unwrap().file_name().into_string().unwrap());
    let snapshot = names
        .filter(|name| name.starts_with("snapshot."))
        .collect::<Vec<_>>();
    let snapshot = back.join("version-2").join(&snapshot[0]);
    let (code, shown, error) = run(&["inspect", text(&snapshot)]);
    assert_eq!(code, Some(0), "{error}");
    for line in [
        "/app/later czxid",
        "session 0x100000000000007 timeout 60000 ephemerals 1",
        "digest",
    ] {
        assert!(shown.contains(line), "{shown} should have {line}");
    }
    assert!(!shown.contains(quota_of_root), "{shown}");
    let config = shown
        .lines()
        .find(|line| line.contains("/zookeeper/config "));
    assert!(
        config.unwrap().ends_with("dataLength 0"),
        "stale members: {shown}"
    );
    for path in [&back, &snapshot] {
        assert_eq!(
            fs::metadata(path).unwrap().mode() & 0o007,
            0,
            "{path:?} is private"
        );
    }
    let again = home.path().join("again");
    let (back, again) = (text(&back), text(&again));
    let error = expect_exit(0, &["import", back, "--log-dir", back, "--to", again]);
    assert!(!error.contains("WARN"), "{error}");
}

#[test]
fn a_log_from_the_first_transaction_on_is_enough() {
    let home = TestDir::new();
    let old = home.path().join("old");
    fs::create_dir_all(old.join("version-2")).unwrap();
    let created = Txn::Create(CreateTxn {
        path: "/app".into(),
        data: None,
        acl: Acl::open().to_vec(),
        kind: NodeKind::Persistent,
        parent_cversion: 1,
        with_stat: false,
    });
    let write = |first: u64| {
        let mut log = LogWriter::new();
        for (zxid, txn) in [(first, &created), (first + 1, &set("data", 1))] {
            let header = TxnHeader {
                session: SESSION,
                cxid: 1,
                zxid: Zxid(zxid),
                time: WallTime(3_000),
            };
            log.append(&header, txn, None);
        }
        let path = old.join(format!("version-2/log.{first:x}"));
        fs::write(&path, log.take()).unwrap();
        path
    };
    let new = home.data();
    let import = ["import", text(&old), "--to", text(&new)];
    let later = write(5);
    let error = expect_exit(10, &import);
    assert!(error.contains("are missing"), "{error}");
    fs::remove_file(later).unwrap();
    // An ensemble member's log without epoch files looks like a dataLogDir.
    let of_ensemble = write(0x5_0000_0001);
    let error = expect_exit(3, &import);
    assert!(error.contains("--log-dir"), "{error}");
    fs::remove_file(of_ensemble).unwrap();
    write(1);
    expect_exit(0, &import);
    let server = Process::serve(&home.standalone(""));
    let (_, shown, _) = shell(&server.address(), &["get", "/app"]);
    assert!(shown.contains("data"), "{shown}");
}

#[test]
fn an_import_detects_a_missing_log_dir() {
    let home = TestDir::new();
    let old = apache_data(&home);
    let (snapshots, logs) = (old.join("version-2"), home.path().join("logs"));
    fs::create_dir_all(logs.join("version-2")).unwrap();
    fs::rename(snapshots.join("log.65"), logs.join("version-2/log.65")).unwrap();
    fs::copy(snapshots.join("snapshot.64"), snapshots.join("snapshot.32")).unwrap();
    let new = home.data();
    let import = ["import", text(&old), "--to", text(&new)];
    let refused = || {
        let error = expect_exit(2, &import);
        assert!(error.contains("--log-dir") && !new.exists(), "{error}");
        assert!(error.contains("missing or ends before"), "{error}");
    };
    refused();
    // A log from before the server had a dataLogDir.
    let mut earlier = LogWriter::new();
    let header = TxnHeader {
        session: SESSION,
        cxid: 1,
        zxid: Zxid(0x20),
        time: WallTime(500),
    };
    earlier.append(&header, &set("older", 1), None);
    fs::write(snapshots.join("log.20"), earlier.take()).unwrap();
    refused();
    let error = expect_exit(0, &[&import[..], &["--log-dir", text(&logs)]].concat());
    assert!(error.contains("up to zxid 0x67"), "{error}");
    // Passing the dataDir as --log-dir imports the last snapshot.
    let third = home.path().join("third");
    let import = ["import", text(&old), "--to", text(&third)];
    let error = expect_exit(0, &[&import[..], &["--log-dir", text(&old)]].concat());
    assert!(error.contains("up to zxid 0x64"), "{error}");
}

#[test]
fn a_corrupt_log_fails_the_import_with_its_offset() {
    let home = TestDir::new();
    let old = apache_data(&home);
    let log = old.join("version-2/log.65");
    let (code, shown, _) = run(&["inspect", text(&log)]);
    assert_eq!(code, Some(0));
    assert!(
        shown.contains("zxid 0x65 setData /app version 5 dataLength 3"),
        "{shown}"
    );
    let mut bytes = fs::read(&log).unwrap();
    bytes[40] ^= 1;
    fs::write(&log, bytes).unwrap();
    for command in [
        &["import", text(&old), "--to", text(&home.data())][..],
        &["inspect", text(&log)],
    ] {
        let error = expect_exit(10, command);
        assert!(
            error.contains("log.65: ") && error.contains("at byte 16"),
            "{error}"
        );
    }
    assert!(!home.data().exists());
}

#[test]
fn exporting_an_empty_server_fails() {
    let home = TestDir::new();
    let data = home.data();
    {
        let directories = DataDirectories::open(&data, &data, WhenMissing::Create).unwrap();
        let mut disk = FileDisk::new(directories);
        let config = WalConfig::with_repair(ServerId(1), Repair::Peers);
        Wal::recover(config, &mut disk, 5, &mut Unread).unwrap();
    }
    let back = home.path().join("back");
    let error = expect_exit(2, &["export", text(&data), "--to", text(&back)]);
    assert!(error.contains("holds no transaction"), "{error}");
    assert!(!back.exists());
}

#[test]
fn an_interrupted_import_can_be_repeated() {
    let home = TestDir::new();
    let (old, data) = (apache_data(&home), home.data());
    let import = ["import", text(&old), "--to", text(&data)];
    expect_exit(0, &import);
    expect_exit(2, &import);
    let marker = data.join("vivarium-1/import-in-progress");
    fs::write(&marker, "").unwrap();
    fs::write(data.join("vivarium-1/import-in-progress.log"), "").unwrap();
    let error = expect_exit(10, &["serve", &home.standalone("")]);
    assert!(error.contains("run the import again"), "{error}");
    expect_exit(0, &import);
    assert!(!marker.exists());
}

#[test]
fn data_is_never_written_over() {
    let home = TestDir::new();
    let old = apache_data(&home);
    fs::create_dir(home.data()).unwrap();
    fs::write(home.data().join("myid"), "1").unwrap();
    let error = expect_exit(2, &["import", text(&old), "--to", text(&home.data())]);
    assert!(error.contains("is not empty"), "{error}");
    assert_eq!(fs::read(home.data().join("myid")).unwrap(), b"1");
}

#[test]
fn the_command_in_the_refusal_imports_beside_apache_s_data() {
    let home = TestDir::new();
    let (old, logs) = (apache_data(&home), home.path().join("logs"));
    fs::create_dir_all(logs.join("version-2")).unwrap();
    fs::rename(old.join("version-2/log.65"), logs.join("version-2/log.65")).unwrap();
    let apache = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let config = |port: u16| {
        let (old, logs) = (text(&old), text(&logs));
        home.config(&format!(
            "dataDir={old}\ndataLogDir={logs}\nclientPort={port}\nclientPortAddress=127.0.0.1\npreAllocSize=64\n"
        ))
    };
    let refusal = expect_exit(3, &["serve", &config(apache.local_addr().unwrap().port())]);
    let command: Vec<&str> = refusal.split('`').nth(1).unwrap().split(' ').collect();
    assert!(expect_exit(3, &command[1..]).contains("may still be running"));
    let file = config(0);
    // Only root can give a directory away.
    let is_root = std::os::unix::fs::chown(&logs, Some(12_345), Some(12_345)).is_ok();
    let said = expect_exit(0, &command[1..]);
    assert_eq!(said.contains("user 12345"), is_root, "{said}");
    let owner = |path: &Path| fs::metadata(path).unwrap().uid();
    assert_eq!(owner(&logs.join("vivarium-1/promise")), owner(&logs));
    let mut server = Process::serve(&file);
    assert_eq!(shell_ok(&server.address(), &["get", "/app"]), "newest\n");
    server.stop();

    let export = ["export", text(&old), "--to", text(&logs)];
    assert!(expect_exit(10, &export).contains("--log-dir"));

    fs::write(logs.join("version-2/log.68"), "").unwrap();
    assert!(expect_exit(3, &["serve", &file]).contains("has changed since the import"));
}

#[test]
fn an_unreadable_log_leaves_the_last_zxid_unknown() {
    let home = TestDir::new();
    let old = apache_data(&home);
    fs::write(old.join("myid"), "1").unwrap();
    let file = home.config(&format!(
        "dataDir={}\nclientPort=0\nclientPortAddress=127.0.0.1\ninitLimit=10\nsyncLimit=5\n\
         server.1=127.0.0.1:1:2\nserver.2=127.0.0.1:3:4\n",
        text(&old)
    ));
    assert!(expect_exit(3, &["serve", &file]).contains("(here: 0x67)"));
    // Permissions would not stop root.
    std::os::unix::fs::symlink("gone", old.join("version-2/log.68")).unwrap();
    assert!(expect_exit(3, &["serve", &file]).contains("(here: unknown, because"));
}

#[test]
fn a_lone_snapshot_becomes_a_backup_by_the_advised_steps() {
    let home = TestDir::new();
    let [old, new, file] = ["old", "new", "file"].map(|name| home.path().join(name));
    fs::create_dir(&old).unwrap();
    fs::write(
        old.join("snapshot.0"),
        include_bytes!("data/apache-snapshot.3"),
    )
    .unwrap();
    expect_exit(0, &["import", text(&old), "--to", text(&new), ACCEPT]);
    expect_exit(0, &["backup", "--from", text(&new), text(&file)]);
    assert!(run(&["inspect", text(&file)]).1.contains("/a"));
}

/// A snapshot that ends at zxid `last`, and whose newest znode is from zxid `changed`, as Apache
/// 3.9, 3.6 and 3.5 write it.
fn snapshot_formats(changed: u64, last: u64) -> [Vec<u8>; 3] {
    const ZXID_SECTION: usize = 21;
    const DIGEST_SECTION: usize = 33;
    const CONFIG_VERSION: u64 = 0x9_0000_0004;
    let mut snapshot = SnapshotWriter::new(std::iter::empty(), std::iter::empty::<(i64, &[Acl])>());
    for (path, zxid) in [
        ("/", changed),
        ("/app", 0),
        ("/zookeeper", 0),
        ("/zookeeper/config", CONFIG_VERSION),
    ] {
        let stat = StoredStat {
            mzxid: Zxid(zxid),
            ..StoredStat::default()
        };
        snapshot.node(path, Some(b""), OPEN_ACCESS, &stat);
    }
    let file = snapshot.finish(Zxid(last), 1);
    [0, ZXID_SECTION, ZXID_SECTION + DIGEST_SECTION].map(|cut| file[..file.len() - cut].to_vec())
}

#[test]
fn an_import_needs_the_flag_only_if_the_log_ends_before_the_snapshot() {
    // The log ends at 0x67.
    for (changed, last, reached) in [
        (0x67, 0x67, [0x67; 3]),
        (0x67, 0x1_0000_0000, [0x67; 3]),
        (0x68, 0x69, [0x69, 0x69, 0x68]),
    ] {
        for (file, reached) in snapshot_formats(changed, last).into_iter().zip(reached) {
            let home = TestDir::new();
            let (old, new) = (apache_data(&home), home.data());
            fs::write(old.join("version-2/snapshot.64"), file).unwrap();
            let mut import = vec!["import", text(&old), "--to", text(&new)];
            if reached > 0x67 {
                assert!(expect_exit(2, &import).contains(ACCEPT));
                assert!(!new.join("vivarium-1").exists());
                import.push(ACCEPT);
            }
            let said = expect_exit(0, &import);
            assert_eq!(said.contains("part of a multi"), reached > 0x67, "{said}");
            // The sixth znode is created at 0x66, between the snapshot's name and its end.
            let result = format!("6 nodes and 0 sessions up to zxid {reached:#x} ");
            assert!(said.contains(&result), "{said}");
        }
    }
}

#[test]
fn a_snapshot_named_zero_is_imported_unless_it_has_no_write() {
    let import = |code, file: &[u8]| {
        let home = TestDir::new();
        fs::write(home.path().join("snapshot.0"), file).unwrap();
        expect_exit(
            code,
            &[
                "import",
                text(home.path()),
                "--to",
                text(&home.data()),
                ACCEPT,
            ],
        )
    };
    let written = snapshot_formats(0x2_0000_0005, 0x3_0000_0000);
    for (file, last) in written
        .iter()
        .zip(["0x300000000", "0x300000000", "0x200000005"])
    {
        let said = import(0, file);
        assert!(said.contains(&format!("up to zxid {last}")), "{said}");
        assert!(
            said.contains("part of a multi") && !said.contains("digest"),
            "{said}"
        );
    }
    for file in [snapshot_formats(0, 0), snapshot_formats(0, 0x1_0000_0000)].concat() {
        assert!(import(2, &file).contains("holds no transactions"));
    }
}

#[test]
fn an_export_does_not_advise_creating_its_source() {
    let home = TestDir::new();
    let to = home.path().join("back");
    let error = expect_exit(3, &["export", text(&home.data()), "--to", text(&to)]);
    assert!(error.contains("pass a server's dataDir"), "{error}");
}

#[test]
fn an_observer_s_data_is_not_imported() {
    let home = TestDir::new();
    home.write_myid(2);
    let file = home.config(
        "dataDir=DATA\nclientPort=0\ninitLimit=10\nsyncLimit=5\nstandaloneEnabled=false\n\
         server.1=127.0.0.1:1:2\nserver.2=127.0.0.1:3:4:observer\n",
    );
    let error = expect_exit(2, &["import", &file]);
    assert!(error.contains("make it a voter"), "{error}");
}

#[test]
fn a_snapshot_without_its_log_is_imported_with_a_warning() {
    let home = TestDir::new();
    let old = apache_data(&home);
    fs::remove_file(old.join("version-2/log.65")).unwrap();
    let said = expect_exit(0, &["-q", "import", text(&old), "--to", text(&home.data())]);
    assert!(
        said.contains("are missing") && said.contains("--log-dir"),
        "{said}"
    );
}

#[test]
fn import_and_export_work_below_a_directory_that_cannot_be_listed() {
    let home = TestDir::new();
    let (old, parent) = (apache_data(&home), home.path().join("parent"));
    let [new, back] = ["new", "back"].map(|name| parent.join(name));
    let set_mode = |mode| fs::set_permissions(&parent, fs::Permissions::from_mode(mode)).unwrap();
    fs::create_dir(&parent).unwrap();
    set_mode(0o311);
    expect_exit(0, &["import", text(&old), "--to", text(&new)]);
    expect_exit(0, &["export", text(&new), "--to", text(&back)]);
    set_mode(0o700);
    assert!(back.join("version-2").is_dir());
}

#[test]
fn either_choice_works_as_printed_after_apache_has_run_again() {
    for (has_record, keeps_ours) in [(true, true), (false, true), (false, false)] {
        let home = TestDir::new();
        let (old, data, file) = (apache_data(&home), home.data(), home.standalone(""));
        // Like a follower, this server has Apache's data and no list of Apache's files.
        expect_exit(0, &["import", text(&old), "--to", text(&data)]);
        fs::rename(old.join("version-2"), data.join("version-2.apache")).unwrap();
        let ask = |command: &[&str]| {
            let mut server = Process::serve(&file);
            let answer = shell_ok(&server.address(), command);
            server.stop();
            answer
        };
        ask(&["set", "/app", "trial"]);
        if !has_record {
            fs::remove_file(data.join("vivarium-1/apache-seen")).unwrap();
        }
        let header = TxnHeader {
            session: SESSION,
            cxid: 2,
            zxid: Zxid(0x68),
            time: WallTime(if has_record { 3_000 } else { 1 << 50 }),
        };
        let mut log = LogWriter::new();
        log.append(&header, &set("later", 7), None);
        fs::write(data.join("version-2.apache/log.68"), log.take()).unwrap();
        fs::create_dir(data.join("version-2")).unwrap();

        let refusal = expect_exit(3, &["serve", &file]);
        let printed: Vec<&str> = refusal.split('`').skip(1).step_by(2).collect();
        let moves = printed[if keeps_ours { 2 } else { 0 }];
        let moved = std::process::Command::new("sh")
            .args(["-c", moves])
            .status();
        assert!(moved.unwrap().success(), "{refusal}");
        if !keeps_ours {
            expect_exit(0, &printed[1].split(' ').skip(1).collect::<Vec<_>>());
        }
        let expected = if keeps_ours { "trial\n" } else { "later\n" };
        assert_eq!(ask(&["get", "/app"]), expected);
    }
}

#[test]
fn a_server_that_never_had_apache_s_files_notices_a_run_with_the_log_elsewhere() {
    let home = TestDir::new();
    let (data, file, back) = (home.data(), home.standalone(""), home.path().join("back"));
    let mut server = Process::serve(&file);
    shell_ok(&server.address(), &["create", "/app", "ours"]);
    server.stop();
    expect_exit(0, &["export", text(&data), "--to", text(&back)]);
    fs::rename(back.join("version-2"), data.join("version-2")).unwrap();
    let epoch = data.join("version-2/currentEpoch");
    let exported = fs::read_to_string(&epoch).unwrap();
    fs::write(&epoch, (exported.parse::<u32>().unwrap() + 1).to_string()).unwrap();
    let refusal = expect_exit(3, &["serve", &file]);
    assert!(refusal.contains("To keep Vivarium's data"), "{refusal}");

    fs::write(&epoch, exported).unwrap();
    let mut server = Process::serve(&file);
    assert_eq!(shell_ok(&server.address(), &["get", "/app"]), "ours\n");
    server.stop();
}
