//! Shell commands against a standalone server.

mod closed_trees;
mod exact;
mod scripts;

use crate::support::deadline::wait_with_output;
use crate::support::members::{ensemble, lines};
use crate::support::{Process, TestDir, shell, shell_ok, without_wait_notices};
use serde_json::Value;
use std::io::Write;
use std::process::{Command, Output, Stdio};
use vivarium_client::{BlockingClient, ConnectSettings};

struct Fixture {
    _home: TestDir,
    server: Process,
}

impl Fixture {
    fn new() -> Fixture {
        Fixture::with("extendedTypesEnabled=true")
    }

    /// A server with more lines in its configuration.
    fn with(more: &str) -> Fixture {
        let home = TestDir::new();
        let mut server = Process::serve(&home.standalone(more));
        server.wait_for_log("serves clients");
        Fixture {
            _home: home,
            server,
        }
    }

    /// Runs a command that succeeds, and returns the standard output.
    fn ok(&self, command: &[&str]) -> String {
        shell_ok(&self.server.address(), command)
    }

    /// Runs a command that fails, and returns the exit code and the error message.
    fn fails(&self, command: &[&str]) -> (i32, String) {
        let (code, out, error) = shell(&self.server.address(), command);
        assert_eq!(out, "", "{command:?}");
        (code.unwrap(), error.trim_end().to_owned())
    }

    fn piped(&self, script: &str) -> (String, String) {
        piped(&self.server.address(), script)
    }

    fn client(&self) -> BlockingClient {
        BlockingClient::open(&self.server.address(), ConnectSettings::default()).unwrap()
    }

    fn json(&self, command: &[&str]) -> Value {
        let mut all = vec!["--json"];
        all.extend(command);
        serde_json::from_str(&self.ok(&all)).unwrap()
    }
}

/// Runs the shell with more arguments, and with bytes as its input.
fn output(address: &str, arguments: &[&str], input: &[u8]) -> Output {
    let mut child = Command::new(env!("CARGO_BIN_EXE_vivarium"))
        .args(["shell", "--server", address])
        .args(arguments)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut stdin = child.stdin.take().unwrap();
    let input = input.to_vec();
    let writer = std::thread::spawn(move || stdin.write_all(&input));
    let mut output = wait_with_output(child);
    writer.join().unwrap().unwrap();
    output.stderr = without_wait_notices(&String::from_utf8(output.stderr).unwrap()).into();
    output
}

/// Runs a script that succeeds: its standard output and standard error.
fn piped(address: &str, script: &str) -> (String, String) {
    let output = output(address, &[], script.as_bytes());
    let out = String::from_utf8(output.stdout).unwrap();
    let error = String::from_utf8(output.stderr).unwrap();
    assert!(output.status.success(), "{out}{error}");
    (out, error)
}

#[test]
fn nodes_are_created_read_changed_and_deleted() {
    let zk = Fixture::new();
    zk.ok(&["create", "/a", "one two"]);
    zk.ok(&["create /a/quoted 'three four'"]);
    assert_eq!(zk.ok(&["get", "/a/quoted"]), "three four\n");
    assert_eq!(zk.ok(&["ls", "/"]), "[a, zookeeper]\n");
    assert_eq!(zk.ok(&["set", "/a", "-5"]), "");
    assert_eq!(zk.ok(&["get", "/a"]), "-5\n");
    let stat = zk.ok(&["stat", "/a"]);
    let names: Vec<&str> = stat
        .lines()
        .map(|line| line.split(" = ").next().unwrap())
        .collect();
    assert_eq!(
        names,
        [
            "cZxid",
            "ctime",
            "mZxid",
            "mtime",
            "pZxid",
            "cversion",
            "dataVersion",
            "aclVersion",
            "ephemeralOwner",
            "dataLength",
            "numChildren",
        ]
    );
    zk.ok(&["create", "/a/b/", "x"].map(|word| word.trim_end_matches('/')));
    zk.ok(&["create", "/a/b/c"]);
    zk.ok(&["create", "/a/b-d"]);
    assert_eq!(
        zk.ok(&["ls", "-R", "/a"]),
        "/a\n/a/b\n/a/b/c\n/a/b-d\n/a/quoted\n"
    );
    assert_eq!(zk.ok(&["getAllChildrenNumber", "/a"]), "4\n");
    zk.ok(&["delete", "/a/quoted"]);
    zk.ok(&["deleteall", "/a", "-b", "2"]);
    assert_eq!(zk.ok(&["ls", "/"]), "[zookeeper]\n");
}

#[test]
fn failures_are_those_of_zk_cli() {
    let zk = Fixture::new();
    zk.ok(&["create", "/a"]);
    zk.ok(&["create", "/a/b"]);
    for (command, code, message) in [
        (&["get", "/none"][..], 1, "Node does not exist: /none"),
        (&["create", "/a"], 1, "Node already exists: /a"),
        (&["delete", "/a"], 1, "Node not empty: /a"),
        (
            &["set", "/a", "x", "-v", "7"],
            1,
            "version No is not valid : /a",
        ),
        (&["stat", "/none"], 1, "Node does not exist: /none"),
        (&["listquota", "/a"], 1, "quota for /a does not exist."),
        (
            &["creat", "/b"],
            127,
            "Command not found: creat; did you mean create?",
        ),
    ] {
        assert_eq!(zk.fails(command), (code, message.to_owned()), "{command:?}");
    }
    let (code, usage) = zk.fails(&["ls"]);
    assert_eq!((code, usage.as_str()), (1, "usage: ls [-s] [-w] [-R] path"));
}

#[test]
fn kinds_of_nodes_and_their_flags() {
    let zk = Fixture::new();
    let created = |command: &[&str]| shell(&zk.server.address(), command).2;
    assert_eq!(
        created(&["create", "-s", "/s-", "x"]),
        "Created /s-0000000000\n"
    );
    assert_eq!(
        created(&["create", "-se", "/e-", "x"]),
        "Created /e-0000000001\n"
    );
    assert_eq!(created(&["create", "-c", "/c"]), "Created /c\n");
    assert_eq!(created(&["create", "-t", "100000", "/t"]), "Created /t\n");
    assert_eq!(zk.ok(&["ls", "/"]), "[c, s-0000000000, t, zookeeper]\n");
    assert_eq!(zk.fails(&["create", "-c", "-e", "/x"]).0, 1);
}

#[test]
fn acls_and_quotas() {
    let zk = Fixture::new();
    zk.ok(&["create", "/a", "x", "world:anyone:cdrwa,ip:127.0.0.1:r"]);
    assert_eq!(
        zk.ok(&["getAcl", "/a"]),
        "'world,'anyone\n: cdrwa\n'ip,'127.0.0.1\n: r\n"
    );
    zk.ok(&["setAcl", "/a", "world:anyone:ra"]);
    assert_eq!(
        zk.fails(&["set", "/a", "y"]),
        (1, "Insufficient permission : /a".to_owned())
    );
    zk.ok(&["create", "/closed", "", "world:anyone:cdrw"]);
    let (_, refusal) = zk.fails(&["setquota", "-n", "5", "/closed"]);
    assert!(refusal.contains("needs ADMIN on /closed"), "{refusal}");
    assert_eq!(zk.ok(&["ls", "/zookeeper/quota"]), "[]\n");
    assert!(
        zk.fails(&["setquota", "-n", "5", "/zookeeper"])
            .1
            .contains("belongs to the servers")
    );
    zk.ok(&["create", "/q"]);
    zk.ok(&["setquota", "-n", "5", "/q"]);
    zk.ok(&["setquota", "-B", "100", "/q"]);
    let (_, listed, remark) = shell(&zk.server.address(), &["listquota", "/q"]);
    assert_eq!(
        remark,
        "absolute path is /zookeeper/quota/q/zookeeper_limits\n"
    );
    assert_eq!(
        listed,
        "Output quota for /q count=5,bytes=-1=;byteHardLimit=100;countHardLimit=-1\n\
         Output stat for /q count=1,bytes=0\n"
    );
    zk.ok(&["delquota", "/q"]);
    assert_eq!(zk.ok(&["ls", "/zookeeper/quota"]), "[]\n");
}

#[test]
fn recursive_set_acl_continues_after_a_denied_znode() {
    let zk = Fixture::new();
    zk.ok(&["create", "/t"]);
    zk.ok(&["create", "/t/a", "x", "world:anyone:r"]);
    zk.ok(&["create", "/t/b"]);
    assert_eq!(
        zk.fails(&["setAcl", "-R", "/t", "world:anyone:ra"]),
        (1, "Insufficient permission : /t/a".to_owned())
    );
    assert_eq!(zk.ok(&["getAcl", "/t/b"]), "'world,'anyone\n: ra\n");
}

#[test]
fn results_and_errors_can_be_json() {
    let zk = Fixture::new();
    assert_eq!(zk.json(&["create", "/a", "x"])["created"], "/a");
    let node = zk.json(&["get", "-s", "/a"]);
    assert_eq!(node["data"], "x");
    assert_eq!(node["stat"]["version"], 0);
    assert_eq!(zk.json(&["ls", "/"])["children"][0], "a");
    let (code, out, error) = shell(&zk.server.address(), &["--json", "get", "/none"]);
    assert_eq!((code, out.as_str()), (Some(1), ""));
    let error: Value = serde_json::from_str(&error).unwrap();
    assert_eq!(error["code"], -101);
}

#[test]
fn a_pipe_of_commands_sees_its_watches() {
    let zk = Fixture::new();
    let script = "create /w one\nget -w /w\nset /w two\nget /w\ncreate -e /w/e\ngetEphemerals\n";
    let (out, error) = zk.piped(script);
    let event = "WATCHER::\n\nWatchedEvent state:SyncConnected type:NodeDataChanged path:/w zxid: ";
    assert!(error.contains(event), "{error}");
    assert_eq!(
        out, "one\ntwo\n[/w/e]\n",
        "results alone are on standard output"
    );
}

#[test]
fn names_too_long_for_one_answer_are_listed_in_pages() {
    let zk = Fixture::new();
    zk.ok(&["create", "/many"]);
    // 300 names of 4,000 bytes exceed the client's response size limit.
    let creates = (0..300).map(|at| format!("create /many/{at:04000}\n"));
    zk.piped(&creates.collect::<String>());
    assert_eq!(zk.ok(&["ls", "-R", "/many"]).lines().count(), 301);
}

#[test]
fn a_chroot_is_the_root_of_the_shell() {
    let zk = Fixture::new();
    zk.ok(&["create", "/app", "x"]);
    let chroot = format!("{}/app", zk.server.address());
    assert_eq!(
        shell(&chroot, &["create", "/inner", "y"]).2,
        "Created /inner\n"
    );
    assert_eq!(zk.ok(&["get", "/app/inner"]), "y\n");
}

#[test]
fn a_node_that_deleteall_names_is_gone_or_the_command_fails() {
    let zk = Fixture::new();
    zk.ok(&["create", "/q"]);
    zk.ok(&["setquota", "-n", "5", "/q"]);
    zk.ok(&["delete", "/q"]);
    zk.ok(&["create", "/zookeeper/mine"]);
    zk.ok(&["deleteall", "/zookeeper/quota/q"]);
    zk.ok(&["deleteall", "/zookeeper/mine"]);
    let system = "/zookeeper\n/zookeeper/config\n/zookeeper/quota\n";
    assert_eq!(zk.ok(&["ls", "-R", "/zookeeper"]), system);
    for path in [
        "/zookeeper",
        "/zookeeper/quota",
        "/zookeeper/config",
        "/none",
    ] {
        assert_eq!(zk.fails(&["deleteall", path]).0, 1, "{path}");
    }
}

#[test]
fn deleting_the_whole_tree_needs_confirmation() {
    let zk = Fixture::new();
    zk.ok(&["create", "/a"]);
    zk.ok(&["create", "/a/b"]);
    let (code, why) = zk.fails(&["deleteall", "/"]);
    assert_eq!((code, why.contains("--yes")), (1, true), "{why}");
    assert_eq!(zk.ok(&["ls", "/a"]), "[b]\n");
    zk.ok(&["deleteall", "/", "--yes"]);
    assert_eq!(zk.ok(&["ls", "/"]), "[zookeeper]\n");
}

#[test]
fn servers_that_cannot_be_used_are_named_with_the_reason() {
    let [port] = crate::support::free_ports();
    let servers = format!("127.0.0.1:{port}");
    for command in [&["ls", "/"][..], &[]] {
        let (code, out, error) = shell(&servers, command);
        let expected = format!("cannot connect to {servers}: connection refused\n");
        assert_eq!((code, out, error), (Some(1), String::new(), expected));
    }
}

#[test]
fn old_commands_and_options_of_zk_cli_work() {
    let zk = Fixture::new();
    let address = zk.server.address();
    let cli =
        |words: &[&str]| crate::support::run(&[&["shell", "-server", &address], words].concat());
    assert_eq!(cli(&["-timeout", "9000", "create", "/a"]).0, Some(0));
    assert_eq!(
        cli(&["-r", "-waitforconnection", "ls", "/"]).1,
        "[a, zookeeper]\n"
    );
    let (code, _, hint) = cli(&["rmr", "/a"]);
    assert_eq!(
        (code, hint.contains("deleteall")),
        (Some(0), true),
        "{hint}"
    );
    let (code, out, error) = cli(&["help", "creat"]);
    let expected = "Command not found: creat; did you mean create?\n";
    assert_eq!(
        (code, out.as_str(), error.as_str()),
        (Some(127), "", expected)
    );
}

#[test]
fn a_chroot_that_does_not_exist_is_named() {
    let zk = Fixture::new();
    let chroot = format!("{}/app", zk.server.address());
    let (code, _, error) = shell(&chroot, &["create", "/a"]);
    assert_eq!(code, Some(1));
    assert!(error.contains("/app, the chroot"), "{error}");
    zk.ok(&["create", "/app"]);
    shell_ok(&chroot, &["create", "/a"]);
    shell_ok(&chroot, &["setquota", "-n", "1", "/a"]);
    let listed = zk.ok(&["listquota", "/app/a"]);
    assert!(
        listed.contains("count=1"),
        "a quota belongs to the whole tree: {listed}"
    );
    shell_ok(&chroot, &["config"]);
    shell_ok(&chroot, &["deleteall", "/", "--yes"]);
    assert_eq!(zk.ok(&["ls", "/"]), "[zookeeper]\n");
}

#[test]
fn nodes_with_a_time_to_live_need_a_setting() {
    let zk = Fixture::with("");
    let (code, why) = zk.fails(&["create", "-t", "1000", "/a"]);
    assert_eq!(
        (code, why.contains("extendedTypesEnabled=true")),
        (1, true),
        "{why}"
    );
}

#[test]
fn a_user_authenticates_with_sasl() {
    let home = TestDir::new();
    let file = |name: &str, text: &str| {
        let file = home.path().join(name);
        std::fs::write(&file, text).unwrap();
        file.display().to_string()
    };
    let users = file("users", "bob:a pass:word\n");
    let zk = Fixture::with(&format!(
        "sasl.usersFile={users}\nsessionRequireClientSASLAuth=true"
    ));
    let (code, why) = zk.fails(&["ls", "/"]);
    assert_eq!((code, why.contains("--jaas")), (1, true), "{why}");
    let password = file("password", "a pass:word\n");
    let jaas = file(
        "jaas",
        "Client { org.apache.zookeeper.server.auth.DigestLoginModule required\n\
         username=\"bob\" password=\"a pass:word\"; };",
    );
    for options in [
        &["--user", "bob", "--password-file", &password][..],
        &["--jaas", &jaas],
    ] {
        let out = zk.ok(&[options, &["whoami"]].concat());
        assert!(out.contains("sasl: bob\n"), "{out}");
    }
    let wrong = file("wrong", "secret");
    let options = ["--user", "bob", "--password-file", &wrong, "ls", "/"];
    let (code, why) = zk.fails(&options);
    assert_eq!(
        (code, why.contains("authentication failed")),
        (1, true),
        "{why}"
    );
}

#[test]
fn a_shell_with_a_chroot_prints_its_own_events_and_those_of_the_config() {
    let [voter, observer] = lines();
    let machines = ensemble(&[voter]);
    let (address, observer) = (machines[0].address(), observer.replace(';', ":observer;"));
    shell_ok(&address, &["create", "/app"]);
    let script =
        format!("create /a\nget -w /a\ndelete /a\nconfig -w\nreconfig -add {observer}\nsync /\n");
    let (_, events) = piped(&format!("{address}/app"), &script);
    assert!(events.contains("NodeDeleted path:/a "), "{events}");
    assert!(events.contains("path:/zookeeper/config "), "{events}");
}
