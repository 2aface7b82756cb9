//! The container's entry point: the contract of the official image and of Bitnami's.

use crate::packaging::script;
use crate::support::{Process, TestDir};
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use vivarium::serve::{Configured, configure};

/// Rows of variable, value, and the line of `zoo.cfg` that it produces.
type Rows = [(&'static str, &'static str, &'static str)];

const OFFICIAL: &Rows = &[
    ("ZOO_DATA_LOG_DIR", r"/lo\g", r"dataLogDir=/lo\\g"),
    ("ZOO_TICK_TIME", "3000", "tickTime=3000"),
    ("ZOO_INIT_LIMIT", "7", "initLimit=7"),
    ("ZOO_SYNC_LIMIT", "3", "syncLimit=3"),
    ("ZOO_MAX_CLIENT_CNXNS", "9", "maxClientCnxns=9"),
    (
        "ZOO_AUTOPURGE_SNAPRETAINCOUNT",
        "4",
        "autopurge.snapRetainCount=4",
    ),
    (
        "ZOO_AUTOPURGE_PURGEINTERVAL",
        "2",
        "autopurge.purgeInterval=2",
    ),
    ("ZOO_STANDALONE_ENABLED", "false", "standaloneEnabled=false"),
    (
        "ZOO_ADMINSERVER_ENABLED",
        "false",
        "admin.enableServer=false",
    ),
    ("ZOO_ADMIN_SERVER_ADDRESS", "::1", "admin.serverAddress=::1"),
    (
        "ZOO_4LW_COMMANDS_WHITELIST",
        "*",
        "4lw.commands.whitelist=*",
    ),
    ("ZOO_PORT", "2190", "clientPort=2190"),
    (
        "ZOO_SERVERS",
        " server.1=a:1:2\n server.2=[::1]:1:2 ",
        "server.2=[::1]:1:2",
    ),
    ("ZOO_CFG_EXTRA", "maxCnxns=5 snapCount=6", "snapCount=6"),
];

const BITNAMI: &Rows = &[
    (
        "ZOO_SERVERS",
        " a:1:2::5,[::1]:1:2:observer::6; c:1:2::1 ",
        "server.6=[::1]:1:2:observer;2190",
    ),
    ("ZOO_PORT_NUMBER", "2190", "server.1=c:1:2;2190"),
    ("ZOO_PEER_TYPE", "participant", "peerType=participant"),
    ("ZOO_MAX_CNXNS", "8", "maxCnxns=8"),
    ("ZOO_MAX_SESSION_TIMEOUT", "9000", "maxSessionTimeout=9000"),
    ("ZOO_PRE_ALLOC_SIZE", "64", "preAllocSize=64"),
    ("ZOO_SNAPCOUNT", "50", "snapCount=50"),
    ("ZOO_AUTOPURGE_INTERVAL", "2", "autopurge.purgeInterval=2"),
    (
        "ZOO_AUTOPURGE_RETAIN_COUNT",
        "4",
        "autopurge.snapRetainCount=4",
    ),
    ("ZOO_RECONFIG_ENABLED", "Yes", "reconfigEnabled=true"),
    (
        "ZOO_LISTEN_ALLIPS_ENABLED",
        "1",
        "quorumListenOnAllIPs=true",
    ),
    ("ZOO_ENABLE_ADMIN_SERVER", "no", "admin.enableServer=false"),
    (
        "ZOO_ADMIN_SERVER_PORT_NUMBER",
        "8090",
        "admin.serverPort=8090",
    ),
    (
        "ZOO_ENABLE_PROMETHEUS_METRICS",
        "yes",
        "metricsProvider.className=org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider",
    ),
    (
        "ZOO_PROMETHEUS_METRICS_PORT_NUMBER",
        "7001",
        "metricsProvider.httpPort=7001",
    ),
    ("ZOO_FIPS_MODE", "no", "fips-mode=false"),
    ("ZOO_TLS_CLIENT_ENABLE", "true", "secureClientPort=3190"),
    ("ZOO_TLS_PORT_NUMBER", "3190", "secureClientPort=3190"),
    ("ZOO_TLS_CLIENT_AUTH", "want", "ssl.clientAuth=want"),
    (
        "ZOO_TLS_CLIENT_KEYSTORE_FILE",
        "/ck",
        "ssl.keyStore.location=/ck",
    ),
    (
        "ZOO_TLS_CLIENT_KEYSTORE_PASSWORD",
        "a b",
        "ssl.keyStore.password=a b",
    ),
    (
        "ZOO_TLS_CLIENT_KEYSTORE_TYPE",
        "PKCS12",
        "ssl.keyStore.type=PKCS12",
    ),
    (
        "ZOO_TLS_CLIENT_TRUSTSTORE_FILE",
        "/ct",
        "ssl.trustStore.location=/ct",
    ),
    (
        "ZOO_TLS_CLIENT_TRUSTSTORE_PASSWORD",
        "c",
        "ssl.trustStore.password=c",
    ),
    (
        "ZOO_TLS_CLIENT_TRUSTSTORE_TYPE",
        "JKS",
        "ssl.trustStore.type=JKS",
    ),
    ("ZOO_TLS_QUORUM_ENABLE", "TRUE", "sslQuorum=true"),
    (
        "ZOO_TLS_QUORUM_CLIENT_AUTH",
        "need",
        "ssl.quorum.clientAuth=need",
    ),
    (
        "ZOO_TLS_QUORUM_KEYSTORE_FILE",
        "/qk",
        "ssl.quorum.keyStore.location=/qk",
    ),
    (
        "ZOO_TLS_QUORUM_KEYSTORE_PASSWORD",
        "d",
        "ssl.quorum.keyStore.password=d",
    ),
    (
        "ZOO_TLS_QUORUM_KEYSTORE_TYPE",
        "PEM",
        "ssl.quorum.keyStore.type=PEM",
    ),
    (
        "ZOO_TLS_QUORUM_TRUSTSTORE_FILE",
        "/qt",
        "ssl.quorum.trustStore.location=/qt",
    ),
    (
        "ZOO_TLS_QUORUM_TRUSTSTORE_PASSWORD",
        "e",
        "ssl.quorum.trustStore.password=e",
    ),
    (
        "ZOO_TLS_QUORUM_TRUSTSTORE_TYPE",
        "PEM",
        "ssl.quorum.trustStore.type=PEM",
    ),
];

const USERS: &str = "ZOO_ENABLE_AUTH=yes ZOO_SERVER_USERS=app ZOO_SERVER_PASSWORDS=secret";

/// A container whose directories are in a temporary one.
struct Container(TestDir);

impl Container {
    fn new() -> Container {
        Container(TestDir::new())
    }

    fn path(&self, name: &str) -> String {
        self.0.path().join(name).display().to_string()
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap()
    }

    /// Runs the entry point with `echo` in place of the server.
    fn run(&self, command: &[&str], variables: &[(&str, &str)]) -> (i32, String, String) {
        let (conf, data) = (self.path("conf"), self.path("data"));
        let fixed = [
            ("ZOO_CONF_DIR", &*conf),
            ("ZOO_DATA_DIR", &data),
            ("VIVARIUM", "echo"),
        ];
        script(
            "container/entrypoint.sh",
            command,
            &[&fixed[..], variables].concat(),
        )
    }

    /// Runs the entry point and loads the files that it wrote, which must give no warning.
    fn configure(&self, variables: &[(&str, &str)]) -> Configured {
        let (code, _, stderr) = self.run(&["serve"], variables);
        assert_eq!((code, &*stderr), (0, ""));
        let configured = configure(&[self.path("conf/zoo.cfg")], &[]).unwrap();
        let warning = configured.warnings.iter().find(|warning| warning.matters);
        assert_eq!(warning, None);
        configured
    }

    fn has_line(&self, line: &str) -> bool {
        self.read("conf/zoo.cfg")
            .lines()
            .any(|written| written == line)
    }
}

/// Splits `A=1 B=2`.
fn variables(text: &str) -> Vec<(&str, &str)> {
    text.split_whitespace()
        .map(|pair| pair.split_once('=').unwrap())
        .collect()
}

#[test]
fn each_variable_sets_its_key_directly_or_from_a_file() {
    for (rows, from_files) in [
        (OFFICIAL, false),
        (BITNAMI, false),
        (OFFICIAL, true),
        (BITNAMI, true),
    ] {
        let container = Container::new();
        let set = |&(name, value, _): &(&str, &str, &str)| {
            if !from_files {
                return (name.to_owned(), value.to_owned());
            }
            fs::write(container.path(name), format!("{value}\r\n")).unwrap();
            (format!("{name}_FILE"), container.path(name))
        };
        let set: Vec<_> = rows.iter().map(set).collect();
        let set: Vec<_> = set
            .iter()
            .map(|(name, value)| (&**name, &**value))
            .collect();
        container.configure(&set);
        for (name, _, line) in rows {
            assert!(
                container.has_line(line),
                "{name}: {}",
                container.read("conf/zoo.cfg")
            );
        }
    }
}

#[test]
fn each_image_has_its_own_defaults() {
    for (set, present, absent) in [
        ("", "initLimit=5", "4lw.commands.whitelist=srvr, mntr"),
        (
            "",
            "admin.enableServer=true",
            "admin.serverAddress=127.0.0.1",
        ),
        (
            "ZOO_PORT=tcp://10.0.0.1:1",
            "clientPort=2181",
            "initLimit=10",
        ),
        (
            "ALLOW_ANONYMOUS_LOGIN=yes",
            "4lw.commands.whitelist=srvr, mntr",
            "initLimit=5",
        ),
        (
            "ZOO_SERVERS=a:1:2,b:1:2",
            "server.2=b:1:2;2181",
            "syncLimit=2",
        ),
        (
            "ZOO_CFG_clientPortAddress=127.0.0.1",
            "admin.serverAddress=127.0.0.1",
            "admin.serverAddress=0.0.0.0",
        ),
        (
            "ZOO_SERVERS=server.1=a:1:2 ZOO_CFG_EXTRA=secureClientPort=9",
            "secureClientPort=9",
            "clientPort=2181",
        ),
    ] {
        let container = Container::new();
        assert_eq!(container.run(&["serve"], &variables(set)).0, 0);
        assert!(
            container.has_line(present) && !container.has_line(absent),
            "{set}"
        );
    }
}

#[test]
fn an_empty_address_variable_reaches_the_server() {
    for (name, line) in [
        ("ZOO_CFG_clientPortAddress", "clientPortAddress="),
        ("ZOO_CFG_clientPortAddress", "admin.serverAddress=127.0.0.1"),
        (
            "ZOO_CFG_secureClientPortAddress",
            "secureClientPortAddress=",
        ),
        (
            "ZOO_CFG_metricsProvider_httpHost",
            "metricsProvider.httpHost=",
        ),
        ("ZOO_ADMIN_SERVER_ADDRESS", "admin.serverAddress="),
    ] {
        let container = Container::new();
        assert_eq!(container.run(&["serve"], &[(name, "")]).0, 0);
        assert!(container.has_line(line), "{line}");
    }
}

#[test]
fn the_first_start_writes_myid_and_later_starts_keep_it() {
    for name in ["ZOO_MY_ID", "ZOO_SERVER_ID"] {
        let container = Container::new();
        container.configure(&[(name, "7"), ("ZOO_NEW_ENSEMBLE", "yes")]);
        assert_eq!(container.read("data/initialize"), "");
        container.configure(&[(name, "8"), ("ZOO_TICK_TIME", "1")]);
        assert_eq!(container.read("data/myid"), "7\n");
        assert!(container.has_line("tickTime=2000"));
        for name in ["data", "data/myid", "conf/zoo.cfg"] {
            let mode = fs::metadata(container.path(name))
                .unwrap()
                .permissions()
                .mode();
            assert_eq!(mode & 0o007, 0, "{name}");
        }
    }
}

#[test]
fn users_and_passwords_reach_the_server_unchanged() {
    let container = Container::new();
    fs::write(container.path("names"), "kafka, hbase\n").unwrap();
    let (names, odd) = (container.path("names"), r#"a"b\c${d}:&"#);
    let passwords = format!("one;{odd}");
    let configured = container.configure(&[
        ("ZOO_ENABLE_AUTH", "yes"),
        ("ZOO_SERVER_USERS_FILE", &names),
        ("ZOO_SERVER_PASSWORDS", &passwords),
        ("ZOO_ENABLE_QUORUM_AUTH", "yes"),
        ("ZOO_QUORUM_SERVER_USERS", "old,zk"),
        ("ZOO_QUORUM_SERVER_PASSWORDS", &passwords),
        ("ZOO_QUORUM_LEARNER_USER", "zk"),
        ("ZOO_QUORUM_LEARNER_PASSWORD", odd),
    ]);
    let users = configured.server.replica.auth.sasl.unwrap().users;
    assert_eq!([&users["kafka"].0, &users["hbase"].0], ["one", odd]);
    let peers = configured.peer_auth;
    assert!(peers.required);
    assert_eq!([&peers.users["zk"].0, &peers.login.unwrap().1.0], [odd; 2]);
}

#[test]
fn a_request_for_security_that_cannot_be_honoured_stops_the_start() {
    let quorum =
        "ZOO_ENABLE_QUORUM_AUTH=yes ZOO_QUORUM_SERVER_USERS=a ZOO_QUORUM_SERVER_PASSWORDS=b";
    let learner = format!("{quorum} ZOO_QUORUM_LEARNER_USER=a ZOO_QUORUM_LEARNER_PASSWORD=b");
    for (set, is_mounted, why) in [
        ("ZOO_ENABLE_AUTH=yes", false, "ZOO_SERVER_USERS is empty"),
        ("ZOO_ENABLE_AUTH=on", false, "must be yes or no"),
        ("ZOO_ENABLE_AUTHENTICATION=yes", false, "no such variable"),
        (
            "ZOO_SERVER_USERS=a ZOO_SERVER_PASSWORDS=b",
            false,
            "ZOO_ENABLE_AUTH is not",
        ),
        (
            "ZOO_ENABLE_AUTH=1 ZOO_SERVER_USERS=a,b ZOO_SERVER_PASSWORDS=c",
            false,
            "different lengths",
        ),
        (
            "ZOO_SERVER_USERS_FILE=/missing",
            false,
            "cannot read /missing",
        ),
        (
            "ALLOW_ANONYMOUS_LOGIN=no",
            false,
            "requires ZOO_ENABLE_AUTH",
        ),
        (
            "ZOO_QUORUM_SERVER_USERS=a",
            false,
            "ZOO_ENABLE_QUORUM_AUTH is not",
        ),
        (quorum, false, "ZOO_QUORUM_LEARNER_USER is empty"),
        (
            &learner,
            true,
            "does not enable quorum.auth.serverRequireSasl",
        ),
        (
            "ZOO_TLS_QUORUM_ENABLE=yes",
            true,
            "does not enable sslQuorum",
        ),
        (
            "ZOO_TLS_CLIENT_ENABLE=yes",
            true,
            "does not enable secureClientPort",
        ),
    ] {
        let container = Container::new();
        if is_mounted {
            container.configure(&[]);
        }
        let (code, out, stderr) = container.run(&["serve"], &variables(set));
        assert!(
            code == 2 && out.is_empty() && stderr.contains(why),
            "{set}: {code} {stderr}"
        );
    }
}

#[test]
fn the_users_apply_to_a_mounted_file_and_zk_cli_logs_in() {
    let container = Container::new();
    let config = container.0.standalone("sessionRequireClientSASLAuth=true");
    fs::create_dir(container.0.data()).unwrap();
    fs::write(container.path("data/myid"), "1").unwrap();
    let (directory, mut set) = (container.path(""), variables(USERS));
    set.extend([("ZOO_CONF_DIR", &*directory), ("TMPDIR", &directory)]);
    let (_, flags, _) = container.run(&["printenv", "SERVER_JVMFLAGS"], &set);
    let mut server = Process::serve_with(&config, &[flags.trim()]);
    let command = [
        "-server",
        &server.address(),
        "-waitforconnection",
        "create",
        "/a",
    ];
    assert_eq!(script("bin/zkCli.sh", &command, &set).0, 1);
    set.extend(variables("ZOO_CLIENT_USER=app ZOO_CLIENT_PASSWORD=secret"));
    let (code, _, stderr) = script("bin/zkCli.sh", &command, &set);
    assert_eq!((code, &*stderr), (0, "Created /a\n"));
    server.stop();
}

#[test]
fn the_command_keeps_its_arguments() {
    let container = Container::new();
    let usual = format!("serve {}", container.path("conf/zoo.cfg"));
    let zk_server = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../../xtask/packaging/bin/zkServer.sh"
    );
    for (command, set, expected) in [
        (&["zkServer.sh", "start-foreground"][..], "", &*usual),
        (
            &["zkServer.sh", "start-foreground", "/own.cfg"],
            "",
            "serve /own.cfg",
        ),
        (
            &[
                "zkServer.sh",
                "--config",
                &container.path("own"),
                "start-foreground",
            ],
            "",
            &usual.replace("/conf/", "/own/"),
        ),
        (&[zk_server, "version"], "", "version"),
        (
            &["/opt/bitnami/scripts/zookeeper/run.sh", "/own.cfg"],
            "",
            "serve /own.cfg",
        ),
        (
            &["/run.sh"],
            "ZOO_LOG_LEVEL=ERROR",
            &format!("{usual} --quiet"),
        ),
        (&[], "ZOO_LOG_LEVEL=debug", &format!("{usual} --verbose")),
        (&["echo", "a"], "", "a"),
    ] {
        let (code, out, stderr) = container.run(command, &variables(set));
        assert_eq!((code, out.trim_end()), (0, expected), "{stderr}");
    }
}

#[test]
fn a_variable_without_an_effect_is_named() {
    let (code, _, stderr) = Container::new().run(&["serve"], &[("ZOO_HEAP_SIZE", "1024")]);
    assert_eq!(
        (code, &*stderr),
        (0, "ZOO_HEAP_SIZE has no effect in this image\n")
    );
}

#[test]
fn the_image_keeps_its_data_where_bitnamis_has_a_volume() {
    for volume in ["bitnami", "bitnami/zookeeper"] {
        let home = TestDir::new();
        let path = |name: &str| home.path().join(name).display().to_string();
        let (conf, bitnami, mounts) = (path("conf"), path("bitnami"), path("mounts"));
        let mounted = format!(
            "overlay / overlay rw 0 0\n/dev/vda1 {} ext4 rw 0 0\n",
            path(volume)
        );
        fs::write(&mounts, mounted).unwrap();
        let variables = [
            ("ZOO_CONF_DIR", conf.as_str()),
            ("BITNAMI_VOLUME_DIR", bitnami.as_str()),
            ("VIVARIUM_MOUNTS", mounts.as_str()),
            ("VIVARIUM", "true"),
        ];
        let (code, _, stderr) = script("container/entrypoint.sh", &["serve"], &variables);
        assert_eq!(code, 0, "{stderr}");
        let data = home.path().join("bitnami/zookeeper/data");
        let written = fs::read_to_string(home.path().join("conf/zoo.cfg")).unwrap();
        let line = format!("dataDir={}\n", data.display());
        assert!(written.starts_with(&line), "{volume}: {written}");
        assert!(data.join("myid").exists(), "{volume}");
    }
}

/// A fake `vivarium`. `status` succeeds from its second call, after which `shell` commands are
/// recorded. The first fails for lack of a leader, and the one for the quota znode fails as if its
/// ACL were already set.
const SLOW_SERVER: &str = r#"#!/bin/sh
cd "$(dirname "$0")"
case $1 in
status) [ -e asked ] && : >serves; : >asked; [ -e serves ] ;;
shell)
    [ -e serves ] && echo "$*" >>commands
    if [ ! -e led ]; then : >led; echo 'no server serves' >&2; exit 1; fi
    case $* in *quota*) echo 'Insufficient permission : /zookeeper/quota' >&2; exit 1 ;; esac
    ;;
esac
"#;

#[test]
fn the_image_sets_the_root_acl_however_late_the_ensemble_serves() {
    let home = TestDir::new();
    let program = home.path().join("program");
    fs::write(&program, SLOW_SERVER).unwrap();
    fs::set_permissions(&program, Permissions::from_mode(0o755)).unwrap();
    let conf = home.path().join("conf");
    let variables = [
        ("ZOO_CONF_DIR", conf.to_str().unwrap()),
        ("ZOO_DATA_DIR", home.path().to_str().unwrap()),
        ("VIVARIUM", program.to_str().unwrap()),
        ("ZOO_ENABLE_AUTH", "yes"),
        ("ZOO_SERVER_USERS", "kafka,hbase"),
        ("ZOO_SERVER_PASSWORDS", "one,two"),
    ];
    let (code, _, stderr) = script("container/entrypoint.sh", &["serve"], &variables);
    assert_eq!(code, 0, "{stderr}");
    let commands = fs::read_to_string(home.path().join("commands")).unwrap();
    let last = "shell -s 127.0.0.1:2181 --wait setAcl / sasl:kafka:crdwa,sasl:hbase:crdwa";
    assert_eq!(commands.lines().last(), Some(last));
    assert_eq!(commands.lines().count(), 4, "{commands}");
    assert!(!home.path().join("root-is-open").exists());
}

/// A fake `vivarium` with `sessionRequireClientSASLAuth=true`. It records each command's user,
/// password and path.
const SASL_ONLY_SERVER: &str = r#"#!/bin/sh
cd "$(dirname "$0")"
[ "$1" = shell ] || exit 0
while [ $# -gt 0 ] && [ "$1" != --user ]; do shift; done
if [ $# = 0 ]; then
    echo 'The servers serve only users that prove a password by SASL: use --jaas FILE' >&2
    exit 1
fi
printf '%s\n' "$2 $(cat "$4") $6" >>closed
"#;

#[test]
fn the_image_sets_the_root_acl_when_sasl_is_required() {
    let home = TestDir::new();
    let program = home.path().join("program");
    fs::write(&program, SASL_ONLY_SERVER).unwrap();
    fs::set_permissions(&program, Permissions::from_mode(0o755)).unwrap();
    let conf = home.path().join("conf");
    let variables = [
        ("ZOO_CONF_DIR", conf.to_str().unwrap()),
        ("ZOO_DATA_DIR", home.path().to_str().unwrap()),
        ("VIVARIUM", program.to_str().unwrap()),
        ("ZOO_ENABLE_AUTH", "yes"),
        ("ZOO_SERVER_USERS", "kafka,hbase"),
        ("ZOO_SERVER_PASSWORDS", r"o:n\e,two"),
        ("ZOO_CFG_sessionRequireClientSASLAuth", "true"),
    ];
    let (code, _, stderr) = script("container/entrypoint.sh", &["serve"], &variables);
    assert_eq!(code, 0, "{stderr}");
    let closed = fs::read_to_string(home.path().join("closed")).unwrap();
    let paths = ["/zookeeper/quota", "/zookeeper", "/"];
    let expected = paths.map(|path| format!(r"kafka o:n\e {path}"));
    assert_eq!(closed.lines().collect::<Vec<_>>(), expected);
    assert!(!home.path().join("root-is-open").exists());
}
