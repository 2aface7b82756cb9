//! `backup` and `restore` against running servers.

use crate::support::http::{get, wait_for_readyz};
use crate::support::{Process, TestDir, run, shell_ok};
use futures::future::join_all;
use serde_json::Value;
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::path::Path;
use std::thread;
use vivarium_client::{Acl, Client, ConnectSettings, CreateMode};

const SETTINGS: &str = "admin.enableServer=true\nadmin.serverPort=0\n\
    DigestAuthenticationProvider.superDigest=super:lK75jTNcA+U9vtVEw5vB51mj/w4=\n";

/// A server, and the arguments that reach its admin port as the super user.
pub(crate) struct AdminServer {
    pub(crate) server: Process,
    admin: Vec<String>,
}

impl AdminServer {
    fn start(home: &TestDir) -> AdminServer {
        AdminServer::start_with(home, "")
    }

    pub(crate) fn start_with(home: &TestDir, more: &str) -> AdminServer {
        let password = home.path().join("password");
        fs::write(&password, "secret\n\n").unwrap();
        let mut server = Process::serve(&home.standalone(&format!("{SETTINGS}{more}")));
        let port = server.wait_for_log_suffix("admin server: http://");
        let port = port.trim_end_matches("/commands").to_owned();
        let number = port.rsplit(':').next().unwrap();
        wait_for_readyz(number);
        let password = password.display().to_string();
        let admin = ["-s", &port, "--password-file", &password];
        AdminServer {
            server,
            admin: admin.map(str::to_owned).to_vec(),
        }
    }

    /// Runs `backup` or `restore`.
    pub(crate) fn run_admin(&self, command: &str, more: &[&str]) -> (Option<i32>, String) {
        let mut arguments = vec![command];
        arguments.extend(self.admin.iter().map(String::as_str));
        arguments.extend(more);
        let (code, out, error) = run(&arguments);
        (code, out + &error)
    }

    pub(crate) fn shell(&self, command: &[&str]) -> String {
        shell_ok(&self.server.address(), command)
    }
}

pub(crate) fn text(path: &Path) -> String {
    path.display().to_string()
}

#[test]
fn a_restore_undoes_deletions_and_changes() {
    let home = TestDir::new();
    let mut zk = AdminServer::start(&home);
    zk.shell(&["create", "/app", "one"]);
    zk.shell(&["create", "/app/<b>", "text"]);
    zk.shell(&["set", "/app", "two"]);
    let file = text(&home.path().join("backup.viv"));
    let (code, output) = zk.run_admin("backup", &[&file]);
    assert_eq!(code, Some(0), "{output}");
    zk.shell(&["deleteall", "/app"]);
    zk.shell(&["create", "/new", "later"]);
    let (code, output) = zk.run_admin("restore", &["--path", "/app", &file]);
    assert_eq!(code, Some(0), "{output}");
    assert!(output.contains("2 changes in 1 transactions"), "{output}");
    assert_eq!(zk.shell(&["get", "/app"]), "two\n");
    assert!(zk.shell(&["stat", "/app"]).contains("dataVersion = 1\n"));
    assert_eq!(zk.shell(&["get", "/app/<b>"]), "text\n");
    assert_eq!(zk.shell(&["get", "/new"]), "later\n");
    // Restoring replaces the whole contents of another ensemble.
    let other_home = TestDir::new();
    let mut other = AdminServer::start(&other_home);
    other.shell(&["create", "/old", ""]);
    let (code, output) = other.run_admin("restore", &[&file]);
    assert_eq!(code, Some(0), "{output}");
    assert_eq!(other.shell(&["ls", "/"]), "[app, zookeeper]\n");
    zk.server.stop();
    other.server.stop();
}

/// The procedure for a shared history ID in `CHANGELOG.md`.
#[test]
fn a_restore_into_new_directories_ends_a_shared_history_id() {
    use shell_std::{Config, DataDirectories, Server, ServerId, ServerSettings, WhenMissing};
    let embedded = |home: &TestDir, keeps_seed, command: &[&str]| {
        let directories = DataDirectories::open(&home.data(), &home.data(), WhenMissing::Create);
        let mut settings = ServerSettings::new(Config::new(ServerId(1)), directories.unwrap());
        settings.client_address = ([127, 0, 0, 1], 0).into();
        settings.replica.config.seed = [7; 32];
        (settings.keeps_seed, settings.replica.config.segment_bytes) = (keeps_seed, 1 << 20);
        let server = Server::spawn(settings).unwrap();
        assert!(server.wait_until_serving(std::time::Duration::from_secs(60)));
        let output = shell_ok(&server.client_address().to_string(), command);
        server.stop().unwrap();
        output
    };
    let history_id = |home: &TestDir| {
        let (_, out, error) = run(&["inspect", &text(&home.data())]);
        let output = out + &error;
        let line = output.lines().find(|line| line.contains("history "));
        line.expect(&output).to_owned()
    };
    let [old, twin, new] = [(); 3].map(|()| TestDir::new());
    embedded(&old, true, &["create", "/app", "kept"]);
    embedded(&twin, true, &["ls", "/"]);
    embedded(&old, false, &["ls", "/"]);
    assert_eq!(history_id(&old), history_id(&twin));

    let file = text(&old.path().join("backup.viv"));
    assert_eq!(
        run(&["backup", "--from", &text(&old.data()), &file]).0,
        Some(0)
    );
    let mut zk = AdminServer::start(&new);
    let (code, output) = zk.run_admin("restore", &[&file]);
    assert_eq!(code, Some(0), "{output}");
    zk.server.stop();
    assert_eq!(embedded(&new, false, &["get", "/app"]), "kept\n");
    assert_ne!(history_id(&new), history_id(&twin));
}

/// A writer stores an increasing counter in ten znodes in turn, so a consistent backup has ten
/// consecutive numbers.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_backup_during_writes_is_consistent() {
    let home = TestDir::new();
    let mut zk = AdminServer::start(&home);
    let (address, acl) = (zk.server.address(), Acl::open());
    let client = Client::open(&address, ConnectSettings::default());
    let client = client.await.unwrap();
    for index in 0..10 {
        let (path, data) = (format!("/{index}"), index.to_string());
        let made = client.create(&path, data.as_bytes(), CreateMode::Persistent, &acl);
        made.await.unwrap();
    }
    let file = text(&home.path().join("backup.viv"));
    let backup = {
        let (admin, file) = (zk.admin.clone(), file.clone());
        tokio::task::spawn_blocking(move || {
            let admin: Vec<&str> = admin.iter().map(String::as_str).collect();
            run(&[&["backup"], &admin[..], &[&file]].concat())
        })
    };
    let mut next = 10_u64;
    while !backup.is_finished() {
        let writes = (next..next + 100).map(|number| {
            let path = format!("/{}", number % 10);
            let client = &client;
            async move {
                client
                    .set_data(&path, number.to_string().as_bytes(), None)
                    .await
            }
        });
        join_all(writes).await.into_iter().for_each(|written| {
            written.unwrap();
        });
        next += 100;
    }
    assert_eq!(backup.await.unwrap().0, Some(0));

    let other_home = TestDir::new();
    let mut other = AdminServer::start(&other_home);
    let (code, output) = other.run_admin("restore", &[&file]);
    assert_eq!(code, Some(0), "{output}");
    let read = |index: u64| other.shell(&["get", &format!("/{index}")]);
    let mut numbers: Vec<u64> = (0..10)
        .map(|index| read(index).trim().parse().unwrap())
        .collect();
    numbers.sort_unstable();
    let first = numbers[0];
    let consecutive: Vec<u64> = (first..first + 10).collect();
    assert_eq!(numbers, consecutive);
    zk.server.stop();
    other.server.stop();
}

#[test]
fn an_invalid_backup_changes_nothing() {
    let home = TestDir::new();
    let mut server = AdminServer::start(&home);
    server.shell(&["create", "/a", "one"]);
    let file = home.path().join("backup.viv");
    assert_eq!(server.run_admin("backup", &[&text(&file)]).0, Some(0));
    server.shell(&["set", "/a", "two"]);
    let whole = fs::read(&file).unwrap();
    let mut damaged = whole.clone();
    damaged[whole.len() / 2] ^= 1;
    // The command itself refuses so large a file.
    let foreign = vec![b'x'; 4 << 20];
    for (bytes, why) in [
        (&whole[..whole.len() - 1], "damaged"),
        (&damaged[..], "damaged"),
        (&[][..], "no backup"),
        (&b"PK\x03\x04 something else"[..], "no backup"),
        (&foreign[..], "no backup"),
    ] {
        fs::write(&file, bytes).unwrap();
        let (code, output) = server.run_admin("restore", &[&text(&file)]);
        assert_eq!(code, Some(1), "{output}");
        assert!(
            output.contains("nothing was changed") && output.contains(why),
            "{output}"
        );
    }
    fs::write(&file, &whole).unwrap();
    let (code, output) = server.run_admin("restore", &["--path", "/none", &text(&file)]);
    assert_eq!(code, Some(1));
    assert!(output.contains("the backup has no znode /none"), "{output}");
    assert_eq!(server.shell(&["get", "/a"]), "two\n");
    server.server.stop();
}

#[test]
fn a_server_that_dies_after_the_upload_may_have_restored_a_part() {
    let home = TestDir::new();
    let file = home.path().join("backup.viv");
    fs::write(&file, "contents").unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let server = thread::spawn(move || {
        let (mut stream, _) = listener.accept().unwrap();
        stream.write_all(b"HTTP/1.1 100 Continue\r\n\r\n").unwrap();
        let mut lines = BufReader::new(stream).lines().map(Result::unwrap);
        assert!(lines.any(|line| line == "0"), "the last chunk arrives");
    });
    let (code, _, output) = run(&["restore", "-s", &address, &text(&file)]);
    server.join().unwrap();
    assert_eq!(code, Some(1));
    assert!(
        output.contains("partly restored, so run the restore again"),
        "{output}"
    );
}

#[test]
fn a_dry_run_and_a_copy_leave_the_live_data_alone_and_everything_is_audited() {
    let home = TestDir::new();
    let audit = home.path().join("audit.log");
    let settings = format!("audit.enable=true\naudit.file={}\n", audit.display());
    let mut zk = AdminServer::start_with(&home, &settings);
    for path in ["/app", "/app/a", "/app/b"] {
        zk.shell(&["create", path, "old"]);
    }
    let file = text(&home.path().join("backup.viv"));
    assert_eq!(zk.run_admin("backup", &[&file]).0, Some(0));
    zk.shell(&["deleteall", "/app"]);
    zk.shell(&["create", "/app", "new"]);
    for path in ["/app/x", "/app/y", "/z"] {
        zk.shell(&["create", path, "new"]);
    }
    let zxid = || {
        let status = run(&["status", "-s", &zk.server.address(), "--json"]).1;
        serde_json::from_str::<Value>(&status).unwrap()[0]["zxid"].to_string()
    };
    let before = zxid();
    let (code, output) = zk.run_admin("restore", &[&file, "--dry-run"]);
    let counts = "2 znodes would be created, 1 changed and 3 deleted\n";
    assert_eq!((code, &*output), (Some(0), counts));
    let output = zk
        .run_admin("restore", &[&file, "--dry-run", "--json", "--path", "/app"])
        .1;
    let counts: Value = serde_json::from_str(&output).unwrap();
    assert_eq!(
        (&counts["deleted"], &counts["changes"]),
        (&2.into(), &0.into())
    );
    assert_eq!(zxid(), before);

    let (code, output) = zk.run_admin("restore", &[&file, "--path", "/app", "--to", "/copy"]);
    assert_eq!(code, Some(0), "{output}");
    assert_eq!(zk.shell(&["ls", "/copy"]), "[a, b]\n");
    assert_eq!(zk.shell(&["ls", "/app"]), "[x, y]\n");
    let (code, output) = zk.run_admin("restore", &[&file, "--path", "/app", "--to", "/"]);
    assert!(
        code == Some(1) && output.contains("cannot restore to /"),
        "{output}"
    );
    fs::write(home.path().join("password"), "wrong").unwrap();
    assert_eq!(zk.run_admin("backup", &[&file]).0, Some(1));

    zk.server.stop();
    let log = zk.server.standard_error();
    for line in [
        "backup by super from 127.0.0.1 completed",
        "restore of /copy by super from 127.0.0.1 completed: 3 znodes were created",
    ] {
        assert!(log.contains(line), "{log}");
    }
    let audit = fs::read_to_string(audit).unwrap().replace('\t', " ");
    for line in [
        ": user=super ip=127.0.0.1 operation=backup result=success",
        ": user=super ip=127.0.0.1 operation=restore znode=/copy result=invoked",
        ": user=super ip=127.0.0.1 operation=restore znode=/copy result=success",
        ": user=127.0.0.1 ip=127.0.0.1 operation=backup result=failure",
    ] {
        assert!(audit.contains(line), "{audit}");
    }
}

// It needs the `script` of util-linux.
#[test]
#[cfg(target_os = "linux")]
fn a_terminal_is_asked_before_deletions_and_sees_progress() {
    use std::process::{Command, Stdio};

    let home = TestDir::new();
    let mut zk = AdminServer::start(&home);
    let file = text(&home.path().join("backup.viv"));
    assert_eq!(zk.run_admin("backup", &[&file]).0, Some(0));
    let restore = format!(
        "'{}' restore {} '{file}'",
        env!("CARGO_BIN_EXE_vivarium"),
        zk.admin.join(" ")
    );
    for (flag, answer, is_asked, left) in [
        ("", "\n", true, "[new, zookeeper]\n"),
        ("--to /new/copy", "", false, "[new, zookeeper]\n"),
        ("", "y\n", true, "[zookeeper]\n"),
        ("--yes", "", false, "[zookeeper]\n"),
    ] {
        crate::support::shell(&zk.server.address(), &["create", "/new", ""]);
        let mut terminal = Command::new("script")
            .args(["-qc", &format!("{restore} {flag}"), "/dev/null"])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        terminal
            .stdin
            .as_ref()
            .unwrap()
            .write_all(answer.as_bytes())
            .unwrap();
        let screen = std::io::read_to_string(terminal.stdout.take().unwrap()).unwrap();
        terminal.wait().unwrap();
        assert_eq!(
            screen.contains("deleted. Continue? [y/N]"),
            is_asked,
            "{screen}"
        );
        assert!(screen.contains("\ruploading"), "{screen}");
        assert_eq!(zk.shell(&["ls", "/"]), left, "{screen}");
    }
    zk.server.stop();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn an_incomplete_restore_shows_in_status_until_it_is_repeated() {
    let home = TestDir::new();
    let mut zk = AdminServer::start(&home);
    let (address, acl) = (zk.server.address(), Acl::open());
    let client = Client::open(&address, ConnectSettings::default());
    let client = client.await.unwrap();
    let mut znodes = vec![("/lock".to_owned(), 0), ("/lock/child".to_owned(), 0)];
    znodes.extend((0..10).map(|number| (format!("/{number}"), 1_000_000)));
    for (path, length) in &znodes {
        let data = vec![b'x'; *length];
        client
            .create(path, &data, CreateMode::Persistent, &acl)
            .await
            .unwrap();
    }
    let file = text(&home.path().join("backup.viv"));
    assert_eq!(zk.run_admin("backup", &[&file]).0, Some(0));
    for (path, _) in znodes.iter().rev() {
        client.delete(path, None).await.unwrap();
    }
    client
        .create("/lock", b"", CreateMode::Ephemeral, &acl)
        .await
        .unwrap();
    let (code, output) = zk.run_admin("restore", &[&file]);
    assert!(
        code == Some(1)
            && output.contains("is now ephemeral; end its session first: nothing was changed"),
        "{output}"
    );

    zk.shell(&["delete", "/lock"]);
    // What an interrupted restore leaves behind.
    for marker in ["/zookeeper/restoring", "/zookeeper/restoring/%2F"] {
        zk.shell(&["--auth", "digest:super:secret", "create", marker]);
    }
    zk.server.kill();
    let mut zk = AdminServer::start(&home);
    let status = |more: &[&str]| run(&[&["status", "-s", &zk.server.address()], more].concat()).1;
    assert!(status(&[]).contains("incomplete restore: / is partly restored"));
    assert_eq!(
        zk.run_admin("restore", &[&file, "--path", "/lock"]).0,
        Some(0)
    );
    assert!(status(&["--json"]).contains(r#""incomplete_restores":["/"]"#));
    assert_eq!(zk.run_admin("restore", &[&file]).0, Some(0));
    assert!(!status(&[]).contains("restore"));
    assert_eq!(zk.shell(&["ls", "/zookeeper"]), "[config, quota]\n");
    zk.server.stop();
}

#[test]
fn apache_is_never_sent_options_that_it_would_ignore() {
    let home = TestDir::new();
    let file = text(&home.path().join("backup.viv"));
    fs::write(&file, "contents").unwrap();
    for option in ["--dry-run", "--to=/copy"] {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let server = thread::spawn(move || {
            let (mut stream, _) = listener.accept().unwrap();
            let lines = BufReader::new(&stream).lines().map(Result::unwrap);
            let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
            assert!(head[0].starts_with("POST /commands/restore2?"), "{head:?}");
            let body = r#"{"command":"restore2","error":"Unknown command: restore2"}"#;
            write!(
                stream,
                "HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{body}",
                body.len()
            )
            .unwrap();
        });
        let (code, _, output) = run(&["restore", "-s", &address, option, &file]);
        server.join().unwrap();
        assert!(
            code == Some(1) && output.contains("admin port of a Vivarium server"),
            "{output}"
        );
    }
}

#[test]
fn a_response_without_a_result_is_no_restore() {
    let home = TestDir::new();
    let file = text(&home.path().join("backup.viv"));
    fs::write(&file, "contents").unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let server = thread::spawn(move || {
        let (mut stream, _) = listener.accept().unwrap();
        let mut lines = BufReader::new(&stream).lines().map(Result::unwrap);
        assert!(lines.any(|line| line.is_empty()), "the head arrives");
        let response = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}";
        stream.write_all(response).unwrap();
    });
    let (code, _, output) = run(&["restore", "-s", &address, &file]);
    server.join().unwrap();
    assert_eq!(code, Some(1), "{output}");
    assert!(output.contains("does not report a restore"), "{output}");
}

#[test]
fn a_snapshot_of_apaches_is_a_backup_too() {
    let home = TestDir::new();
    let mut server = AdminServer::start(&home);
    let file = home.path().join("snapshot.3");
    fs::write(&file, include_bytes!("data/apache-snapshot.3")).unwrap();
    let (code, output) = server.run_admin("restore", &[&text(&file)]);
    assert_eq!(code, Some(1), "{output}");
    assert_eq!(server.shell(&["ls", "/"]), "[zookeeper]\n");
    let (code, output) = server.run_admin("restore", &["--accept-fuzzy-snapshot", &text(&file)]);
    assert_eq!(code, Some(0), "{output}");
    assert!(output.contains("part of a multi"), "{output}");
    assert_eq!(server.shell(&["get", "/a"]), "one\n");
    // The only child was ephemeral, so it is skipped.
    assert_eq!(server.shell(&["ls", "/a"]), "[]\n");
    server.server.stop();
}

#[test]
fn a_backup_in_the_place_of_an_apache_snapshot_is_restored_as_advised() {
    let (old, home) = (TestDir::new(), TestDir::new());
    let place = home.data().join("version-2/snapshot.0");
    fs::create_dir_all(place.parent().unwrap()).unwrap();
    let source = AdminServer::start(&old);
    source.shell(&["create", "/a", "kept"]);
    assert_eq!(source.run_admin("backup", &[&text(&place)]).0, Some(0));
    for (command, expected) in [("serve", 3), ("import", 2)] {
        let (code, _, error) = run(&[command, &home.standalone("")]);
        assert_eq!(code, Some(expected), "{error}");
        assert!(error.contains("snapshot.0 is a Vivarium backup"), "{error}");
        assert!(error.contains("`vivarium restore "), "{error}");
    }
    let file = home.path().join("backup.viv");
    fs::rename(place, &file).unwrap();
    let target = AdminServer::start(&home);
    let (code, output) = target.run_admin("restore", &[&text(&file)]);
    assert!(code == Some(0) && !output.contains("multi"), "{output}");
    assert_eq!(target.shell(&["get", "/a"]), "kept\n");
}

#[test]
fn only_the_super_user_gets_a_backup() {
    let home = TestDir::new();
    let mut server = AdminServer::start(&home);
    let file = home.path().join("backup.viv");
    fs::write(home.path().join("password"), "wrong").unwrap();
    let (code, output) = server.run_admin("backup", &[&text(&file)]);
    assert_eq!(code, Some(1));
    assert!(
        output.contains("wrong super user name or password"),
        "{output}"
    );
    assert!(!file.exists());
    // The client port does not speak HTTP.
    let (code, _, output) = run(&["backup", "-s", &server.server.address(), &text(&file)]);
    assert_eq!(code, Some(1));
    assert!(output.contains("admin.enableServer=true"), "{output}");
    server.server.stop();
}

#[test]
fn the_commands_may_be_below_another_path() {
    let home = TestDir::new();
    let (password, file) = (home.path().join("password"), home.path().join("backup.viv"));
    fs::write(&password, "secret").unwrap();
    let settings = format!("{SETTINGS}admin.commandURL=/ops\n");
    let mut server = Process::serve(&home.standalone(&settings));
    let whole = server.wait_for_log_suffix("admin server: http://");
    let short = whole.trim_end_matches("/ops");
    let number = short.rsplit(':').next().unwrap();
    wait_for_readyz(number);
    let (password, file) = (text(&password), text(&file));
    for command in ["backup", "restore"] {
        let run_admin = |at: &str| run(&[command, "-s", at, "--password-file", &password, &file]);
        let (code, _, output) = run_admin(&whole);
        assert_eq!(code, Some(0), "{output}");
        let (code, _, output) = run_admin(short);
        assert_eq!(code, Some(1));
        assert!(output.contains("admin.commandURL"), "{output}");
    }
    server.stop();
}

#[test]
fn an_https_port_rejects_plain_text() {
    let home = TestDir::new();
    let store = |name: &str| {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR"));
        text(&folder.join("../tls/tests/stores").join(name))
    };
    let settings = format!(
        "{SETTINGS}admin.forceHttps=true\nssl.quorum.keyStore.location={}\n\
         ssl.quorum.keyStore.password=changeit\n",
        store("server.jks")
    );
    let mut server = Process::serve(&home.standalone(&settings));
    let port = server.wait_for_log_suffix("admin server: https://127.0.0.1:");
    let port = port.trim_end_matches("/commands");
    let (status, _, message) = get(port, "/readyz", "");
    assert_eq!((status, &*message), (400, "this port requires HTTPS\n"));

    shell_ok(&server.address(), &["create", "/app", "one"]);
    let password = home.path().join("password");
    // As Windows saves it.
    fs::write(&password, "\u{feff}secret\r\n").unwrap();
    let address = format!("127.0.0.1:{port}");
    let file = text(&home.path().join("backup"));
    let (_, _, output) = run(&["backup", "-s", &address, &file]);
    assert!(output.contains("requires HTTPS; pass --ca"), "{output}");
    let backup = |authority: &str| {
        let (password, authority) = (text(&password), store(authority));
        let tls = ["--password-file", &password, "--ca", &authority, &file];
        let (code, _, error) = run(&[&["backup", "-s", &address], &tls[..]].concat());
        (code, error)
    };
    assert_eq!(backup("authority.pem").0, Some(0));
    let (code, error) = backup("odd.pem");
    assert!(
        code != Some(0) && error.contains("comes from an authority that is not in the trust store"),
        "{error}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_backup_that_does_not_fit_changes_nothing() {
    let (home, small_home) = (TestDir::new(), TestDir::new());
    let mut zk = AdminServer::start(&home);
    let client = Client::open(&zk.server.address(), ConnectSettings::default())
        .await
        .unwrap();
    for index in 0..9 {
        let (path, data) = (format!("/{index}"), vec![0; 1_000_000]);
        client
            .create(&path, &data, CreateMode::Persistent, &Acl::open())
            .await
            .unwrap();
    }
    let file = text(&home.path().join("backup.viv"));
    assert_eq!(zk.run_admin("backup", &[&file]).0, Some(0));
    let mut small = AdminServer::start_with(&small_home, "vivarium.memoryLimit=16MiB");
    small.shell(&["create", "/live", ""]);
    for option in ["--dry-run", "--yes"] {
        let (code, output) = small.run_admin("restore", &[option, &file]);
        assert!(
            code == Some(1) && output.contains("raise vivarium.memoryLimit"),
            "{output}"
        );
    }
    assert_eq!(small.shell(&["ls", "/"]), "[live, zookeeper]\n");
    assert_eq!(
        small.run_admin("restore", &["--path", "/0", &file]).0,
        Some(0)
    );
    zk.server.stop();
    small.server.stop();
}

#[test]
fn the_server_refuses_a_large_file_that_is_no_backup_before_it_has_arrived() {
    let home = TestDir::new();
    let mut zk = AdminServer::start(&home);
    let port = zk.admin[1].rsplit(':').next().unwrap();
    let mut stream = std::net::TcpStream::connect(format!("127.0.0.1:{port}")).unwrap();
    let head = "POST /commands/restore HTTP/1.1\r\nHost: localhost\r\n\
        Authorization: digest super:secret\r\nContent-Length: 4000000000\r\n\r\n";
    stream.write_all(head.as_bytes()).unwrap();
    stream.write_all(&vec![b'x'; 256 << 10]).unwrap();
    let answer = std::io::read_to_string(stream).unwrap();
    assert!(answer.contains("no backup"), "{answer}");
    zk.server.stop();
}
