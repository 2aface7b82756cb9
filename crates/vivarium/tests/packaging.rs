//! The packaging scripts, run with the built binary.

use crate::support::deadline::output_of;
use crate::support::{Process, TestDir, free_ports};
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;

use std::process::Command;

const PROGRAM: &str = env!("CARGO_BIN_EXE_vivarium");
const PACKAGING: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../xtask/packaging");

/// Runs a script to its end: exit code, standard output, standard error.
pub(crate) fn script(
    name: &str,
    arguments: &[&str],
    variables: &[(&str, &str)],
) -> (i32, String, String) {
    // The first line of the script names its shell.
    let output = output_of(
        Command::new(format!("{PACKAGING}/{name}"))
            .args(arguments)
            .env("VIVARIUM", PROGRAM)
            .envs(variables.iter().copied()),
    );
    let text = |bytes| String::from_utf8(bytes).unwrap();
    let code = output.status.code().unwrap();
    (code, text(output.stdout), text(output.stderr))
}

#[test]
fn a_printed_command_finds_its_config_file_in_a_new_container() {
    for command in ["import", "init", "refound"] {
        let home = TestDir::new();
        let path = |name: &str| home.path().join(name).display().to_string();
        let [conf, volume, mounts] = ["conf", "bitnami", "mounts"].map(path);
        fs::write(&mounts, format!("disk {volume} ext4\n")).unwrap();
        let variables = [
            ("ZOO_CONF_DIR", &*conf),
            ("BITNAMI_VOLUME_DIR", &volume),
            ("VIVARIUM_MOUNTS", &mounts),
            ("VIVARIUM", "echo"),
        ];
        let printed = ["vivarium", command, "zoo.cfg"];
        let (_, ran, error) = script("container/entrypoint.sh", &printed, &variables);
        assert_eq!(ran.trim(), format!("{command} {conf}/zoo.cfg"), "{error}");
        assert!(
            fs::read_to_string(path("conf/zoo.cfg"))
                .unwrap()
                .contains(&volume)
        );
    }
}

#[test]
fn zk_server_starts_shows_and_stops_a_server() {
    let home = TestDir::new();
    let [port] = free_ports();
    home.config(&format!(
        "dataDir=DATA\nclientPort={port}\nclientPortAddress=127.0.0.1\ntickTime=500\n"
    ));
    let directory = home.path().display().to_string();
    let zk_server = |command| script("bin/zkServer.sh", &["--config", &directory, command], &[]);
    let (code, _, stderr) = zk_server("status");
    assert_eq!(code, 1);
    assert!(
        stderr.contains("Error contacting service. It is probably not running."),
        "{stderr}"
    );
    let (code, out, stderr) = zk_server("start");
    assert_eq!(
        (code, &*out),
        (0, "Starting zookeeper ... STARTED\n"),
        "{stderr}"
    );
    let (code, out, _) = zk_server("start");
    assert_eq!(code, 1);
    assert!(out.contains("already running as process"), "{out}");
    let pid = std::fs::read_to_string(home.data().join("zookeeper_server.pid")).unwrap();
    let kill = |arguments: &str| {
        let command = format!("kill {arguments}");
        output_of(Command::new("bash").args(["-c", &command]))
            .status
            .success()
    };
    assert!(
        !kill(&format!("-0 -- -{pid}")),
        "it has left its caller's process group"
    );
    // The rest shows that it survives the caller's Ctrl-C.
    assert!(kill(&format!("-INT {pid}")));
    let address = format!("127.0.0.1:{port}");
    let cli = script(
        "bin/zkCli.sh",
        &["-server", &address, "-waitforconnection", "ls", "/"],
        &[],
    );
    assert_eq!(cli.1, "[zookeeper]\n", "{}", cli.2);
    let (code, out, stderr) = zk_server("status");
    assert_eq!((code, &*out), (0, "Mode: standalone\n"), "{stderr}");
    let found = format!("Client port found: {port}. Client address: 127.0.0.1. Client SSL: false.");
    assert!(stderr.contains(&found), "{stderr}");
    let (code, out, _) = zk_server("stop");
    assert_eq!((code, &*out), (0, "Stopping zookeeper ... STOPPED\n"));
}

#[test]
fn sigint_stops_a_server_that_zk_server_did_not_start() {
    let home = TestDir::new();
    let mut server = Process::serve(&home.standalone(""));
    server.signal("INT");
    server.wait_for_log("stopping");
}

/// The status check succeeds although the certificate is for another host.
#[test]
fn zk_server_shows_a_tls_only_server() {
    let home = TestDir::new();
    // `CLIENT_JVMFLAGS` is split at spaces, which the repository's path may have.
    let [store, other] = ["zk9.pem", "version-1-authority.pem"].map(|name| {
        let stores = concat!(env!("CARGO_MANIFEST_DIR"), "/../tls/tests/stores");
        let copy = home.path().join(name);
        fs::copy(format!("{stores}/{name}"), &copy).unwrap();
        copy.display().to_string()
    });
    let [port] = free_ports();
    let settings = format!(
        "dataDir=DATA\nsecureClientPort={port}\nsecureClientPortAddress=127.0.0.1\n\
         ssl.clientAuth=none\nssl.keyStore.location={store}\n"
    );
    let mut server = Process::start(&["serve", &home.config(&settings)]);
    server.wait_for_log("serves clients");
    fs::write(home.data().join("myid"), "1").unwrap();
    let directory = home.path().display().to_string();
    let trusted = format!("-Dzookeeper.ssl.trustStore.location={store}");
    let member = format!("server.1=127.0.0.1\\:1\\:2;0.0.0.0\\:{port}\n");
    for line in ["", member.as_str()] {
        home.config(&format!("{settings}{line}"));
        let (code, out, stderr) = script(
            "bin/zkServer.sh",
            &["--config", &directory, "status"],
            &[("CLIENT_JVMFLAGS", trusted.as_str())],
        );
        assert_eq!((code, &*out), (0, "Mode: standalone\n"), "{stderr}");
        assert!(stderr.contains("Client SSL: true."), "{stderr}");
    }
    // A certificate that is not trusted is reported as such, and does not make the server count as
    // dead.
    let untrusted =
        format!("-Dzookeeper.client.secure=true -Dzookeeper.ssl.trustStore.location={other}");
    let variables = [
        ("ZOO_CONF_DIR", &*directory),
        ("CLIENT_JVMFLAGS", &untrusted),
    ];
    let (code, _, stderr) = script("bin/zkServer.sh", &["status"], &variables);
    assert!(code == 1 && stderr.contains("certificate"), "{stderr}");
    assert_eq!(script("container/healthcheck.sh", &[], &variables).0, 0);
    server.stop();
}

#[test]
fn a_server_without_a_quorum_is_live_and_not_ready() {
    let home = TestDir::new();
    let [port, a, b, c, d] = free_ports();
    home.write_myid(1);
    let config = home.config(&format!(
        "dataDir=DATA\ninitLimit=5\nsyncLimit=5\npreAllocSize=64\nserver.1=127.0.0.1:{a}:{b};127.0.0.1:{port}\nserver.2=127.0.0.1:{c}:{d}\n"
    ));
    let (directory, port) = (home.path().display().to_string(), port.to_string());
    let by_file = [("ZOO_CONF_DIR", &*directory)];
    let by_port = [
        ("ZOO_CONF_DIR", "/missing"),
        ("ZOO_PORT_NUMBER", &port),
        ("ZOO_HC_TIMEOUT", "9"),
    ];
    let live = |variables: &[_]| script("container/healthcheck.sh", &[], variables).0;
    let mut server = Process::start(&["serve", &config]);
    server.wait_for_log(&format!("port {port}"));
    assert_eq!([live(&by_file), live(&by_port)], [0, 0]);
    let (code, _, stderr) = script("bin/zkServer.sh", &["status"], &by_file);
    assert!(
        code == 1 && stderr.contains("not currently serving"),
        "{stderr}"
    );
    server.stop();
    assert_eq!([live(&by_file), live(&by_port)], [1, 1]);
}

#[test]
fn the_kerberos_replay_cache_is_on_a_writable_volume_of_the_manifest() {
    let read = |file| fs::read_to_string(format!("{PACKAGING}/{file}")).unwrap();
    assert!(read("container/Dockerfile").contains("\nENV KRB5RCACHEDIR=/tmp\n"));
    assert!(read("kubernetes/vivarium.yaml").contains("mountPath: /tmp }"));
}

#[test]
fn the_manifest_uses_the_image_that_the_dockerfile_says_to_build() {
    let image = concat!("localhost/vivarium:", env!("CARGO_PKG_VERSION"));
    for (file, before) in [
        ("kubernetes/vivarium.yaml", "image:"),
        ("kubernetes/vivarium.yaml", "-t"),
        ("container/Dockerfile", "-t"),
        ("../../docs/install.md", "-t"),
    ] {
        let text = fs::read_to_string(format!("{PACKAGING}/{file}")).unwrap();
        assert!(text.contains(&format!("{before} {image}")), "{file}");
    }
}

#[test]
fn zk_server_stops_only_its_own_server_and_does_not_wait_for_a_zombie() {
    let (home, other) = (TestDir::new(), TestDir::new());
    let mut unrelated = Process::serve(&other.standalone(""));
    // The child stays a zombie until the script has finished.
    let server = Process::serve(&home.standalone(""));
    let pid_file = home.data().join("zookeeper_server.pid");
    let directory = home.path().display().to_string();
    let stop = |pid: u32| {
        fs::write(&pid_file, pid.to_string()).unwrap();
        script("bin/zkServer.sh", &["--config", &directory, "stop"], &[]).1
    };
    assert!(stop(unrelated.pid()).contains("no zookeeper to stop"));
    assert_eq!(stop(server.pid()), "Stopping zookeeper ... STOPPED\n");
    assert!(!pid_file.exists());
    crate::support::shell_ok(&unrelated.address(), &["ls", "/"]);
    unrelated.stop();
}

#[test]
fn zk_server_says_why_a_start_has_failed() {
    let home = TestDir::new();
    home.config("dataDir=DATA\nclientPort=0\ntickTime=soon\n");
    let directory = home.path().display().to_string();
    let (code, _, stderr) = script("bin/zkServer.sh", &["--config", &directory, "start"], &[]);
    assert!(code == 1 && stderr.contains("zookeeper.out"), "{stderr}");
    assert!(stderr.contains("tickTime"), "{stderr}");
}

#[test]
fn zk_server_finds_the_configuration_of_the_image() {
    let image = fs::read_to_string(format!("{PACKAGING}/container/Dockerfile")).unwrap();
    let directory = image
        .lines()
        .find_map(|line| line.strip_prefix("ENV ZOO_CONF_DIR="));
    let variables = [("ZOO_CONF_DIR", directory.unwrap())];
    let (code, out, stderr) = script("bin/zkServer.sh", &["print-cmd"], &variables);
    assert_eq!(
        (code, out),
        (0, format!("{PROGRAM} serve /conf/zoo.cfg\n")),
        "{stderr}"
    );
}

/// Apache's server accepts its JAAS file only as a flag, and the scripts that set it may use bash
/// syntax.
#[test]
fn flags_in_the_scripts_beside_the_configuration_reach_the_server() {
    let home = TestDir::new();
    home.config("dataDir=DATA\nclientPort=0\n");
    let (directory, data) = (home.path().display().to_string(), home.data());
    let variables = [
        ("ZOO_CONF_DIR", &*directory),
        ("ZOO_DATA_DIR", data.to_str().unwrap()),
    ];
    for name in ["java.env", "zookeeper-env.sh"] {
        let flag = format!("-Djava.security.auth.login.config=/missing/{name}");
        let text = format!("flags=({flag})\nSERVER_JVMFLAGS+=\" ${{flags[*]}}\"\n");
        fs::write(home.path().join(name), text).unwrap();
        for (script_name, command) in [
            ("bin/zkServer.sh", "start-foreground"),
            ("container/entrypoint.sh", "serve"),
        ] {
            let (code, _, stderr) = script(script_name, &[command], &variables);
            let expected = format!("/missing/{name} cannot be read");
            assert!(code == 2 && stderr.contains(&expected), "{code}: {stderr}");
        }
        fs::remove_file(home.path().join(name)).unwrap();
    }
}

#[test]
fn root_sources_no_file_that_another_user_can_change() {
    let home = TestDir::new();
    let write = |name: &str, text: &str, mode| {
        let file = home.path().join(name);
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(&file, text).unwrap();
        fs::set_permissions(file, Permissions::from_mode(mode)).unwrap();
    };
    // The scripts take any user for root.
    write("bin/id", "#!/bin/sh\necho 0\n", 0o755);
    write("file/java.env", "echo sourced", 0o664);
    write("open/java.env", "echo sourced", 0o644);
    write("open/below/java.env", "echo sourced", 0o644);
    fs::set_permissions(home.path().join("open"), Permissions::from_mode(0o775)).unwrap();
    fs::create_dir(home.path().join("link")).unwrap();
    std::os::unix::fs::symlink("../open/java.env", home.path().join("link/java.env")).unwrap();
    let path = format!(
        "{}/bin:{}",
        home.path().display(),
        std::env::var("PATH").unwrap()
    );
    let data = home.data().display().to_string();
    for name in ["file", "open", "open/below", "link"] {
        let directory = home.path().join(name).display().to_string();
        let variables = [
            ("PATH", &*path),
            ("VIVARIUM", "true"),
            ("ZOO_CONF_DIR", &directory),
            ("ZOO_DATA_DIR", &data),
        ];
        for (file, command) in [
            ("bin/zkServer.sh", "version"),
            ("container/entrypoint.sh", "serve"),
        ] {
            let (code, out, stderr) = script(file, &[command], &variables);
            assert_eq!((code, &*out), (0, ""), "{file} in {name}: {stderr}");
            assert!(
                stderr.contains(&format!("ignoring {directory}/java.env")),
                "{stderr}"
            );
        }
    }
}

#[test]
fn the_debian_package_starts_only_a_server_that_the_operator_enabled() {
    let home = TestDir::new();
    let (run, bin) = (home.path().join("run"), home.path().join("bin"));
    fs::create_dir(&run).unwrap();
    fs::create_dir(&bin).unwrap();
    // Stand-ins for the programs that change the machine: each script appends its own arguments to
    // a file.
    let invoke = "deb-systemd-invoke";
    for name in ["systemctl", invoke, "getent", "install", "find"] {
        let program = bin.join(name);
        let text = format!("#!/bin/sh\necho \"$*\" >>\"$VIVARIUM_RUN/{name}\"\n");
        fs::write(&program, text).unwrap();
        fs::set_permissions(&program, Permissions::from_mode(0o755)).unwrap();
    }
    let path = format!("{}:{}", bin.display(), std::env::var("PATH").unwrap());
    let variables = [
        ("PATH", path.as_str()),
        ("VIVARIUM_RUN", run.to_str().unwrap()),
    ];
    let last_call = |action: &str, before: &str| {
        for (name, arguments) in [
            ("preinst", [action, before]),
            ("postinst", ["configure", before]),
        ] {
            let (code, _, stderr) = script(&format!("deb/{name}"), &arguments, &variables);
            assert_eq!(code, 0, "{name}: {stderr}");
        }
        let calls = fs::read_to_string(run.join(invoke)).unwrap_or_default();
        calls.lines().last().unwrap_or_default().to_owned()
    };
    fs::create_dir_all(run.join("systemd/system")).unwrap();
    assert_eq!(last_call("install", ""), "");
    let calls = fs::read_to_string(run.join("systemctl")).unwrap();
    assert_eq!(calls, "daemon-reload\n");
    // The server must be able to record a reconfiguration.
    let calls = fs::read_to_string(run.join("install")).unwrap();
    assert!(calls.contains("-d -g vivarium -m 775 /etc/vivarium\n"));
    let unit = fs::read_to_string(format!("{PACKAGING}/systemd/vivarium.service")).unwrap();
    assert!(unit.contains("\nReadWritePaths=-/etc/vivarium\n"));
    for (action, before, last) in [
        ("upgrade", "0.1.0", "try-restart vivarium.service"),
        ("install", "0.1.0", "start vivarium.service"),
        ("upgrade", "0.1.0", "try-restart vivarium.service"),
    ] {
        assert_eq!(last_call(action, before), last, "{action} {before}");
    }
    // Only `deb-systemd-invoke` asks `policy-rc.d`.
    let calls = fs::read_to_string(run.join("systemctl")).unwrap();
    assert!(!calls.contains("start"), "{calls}");
}

#[test]
fn the_debian_package_lets_only_the_server_read_its_config_file() {
    let build = fs::read_to_string(format!("{PACKAGING}/deb/build.sh")).unwrap();
    assert!(build.contains("-m 640 \"$here/deb/zoo.cfg\""));
    // The mode before an upgrade, whether `dpkg-statoverride` lists the file, and the mode after.
    for (before, is_overridden, after) in [
        (0o644, false, 0o640),
        (0o644, true, 0o644),
        (0o600, false, 0o600),
    ] {
        let home = TestDir::new();
        let write = |name: &str, text: &str, mode| {
            let file = home.path().join(name);
            fs::write(&file, text).unwrap();
            fs::set_permissions(&file, Permissions::from_mode(mode)).unwrap();
            file
        };
        // Stand-ins for the programs that read or change the machine.
        write("getent", "#!/bin/sh\n", 0o755);
        write("install", "#!/bin/sh\n", 0o755);
        write("chgrp", "#!/bin/sh\necho \"chgrp $*\"\n", 0o755);
        write(
            "dpkg-statoverride",
            &format!("#!/bin/sh\n{is_overridden}\n"),
            0o755,
        );
        let files = ["zoo.cfg", "zoo.cfg.bak"].map(|name| write(name, "", before));
        let directory = home.path().to_str().unwrap();
        let path = format!("{directory}:{}", std::env::var("PATH").unwrap());
        let variables = [
            ("PATH", &*path),
            ("VIVARIUM_RUN", directory),
            ("VIVARIUM_ETC", directory),
        ];
        let (code, out, stderr) = script("deb/postinst", &["configure", "0.1.12"], &variables);
        assert_eq!(code, 0, "{stderr}");
        for file in files {
            assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, after);
            let call = format!("chgrp -h vivarium {}\n", file.display());
            assert_eq!(out.contains(&call), before != after, "{out}");
        }
    }
}

#[test]
fn the_manifest_opens_the_peer_ports_only_to_its_own_pods() {
    let manifest = fs::read_to_string(format!("{PACKAGING}/kubernetes/vivarium.yaml")).unwrap();
    let mut objects = manifest.split("\n---\n");
    let policy = objects.find(|it| it.contains("\nkind: NetworkPolicy\n"));
    let rules: Vec<&str> = policy.unwrap().split("\n    - ").skip(1).collect();
    let (own, open): (Vec<&str>, Vec<&str>) = rules.iter().partition(|it| it.starts_with("from:"));
    assert!(own.iter().all(|it| it.contains("{ app: vivarium }")));
    assert!(rules.iter().all(|it| it.contains("ports:")));
    for (port, is_open) in [(2181, true), (7000, true), (2888, false), (3888, false)] {
        assert!(manifest.contains(&format!("containerPort: {port} ")));
        let has_port = |rules: &[&str]| rules.concat().contains(&format!("port: {port} "));
        assert_eq!((has_port(&open), has_port(&own)), (is_open, !is_open));
    }
}

#[test]
fn zk_cleanup_frees_space_or_says_why_it_cannot() {
    let home = TestDir::new();
    let config = home.standalone("autopurge.purgeInterval=0\nsnapCount=2");
    let directory = home.path().display().to_string();
    let cleanup = |count, seconds| {
        let variables = [("ZOOCFGDIR", &*directory), ("ZOO_CLEANUP_TIMEOUT", seconds)];
        script("bin/zkCleanup.sh", &["-n", count], &variables)
    };
    let count_files = |prefix| {
        let files = fs::read_dir(home.data().join("vivarium-1")).unwrap();
        let names = files.map(|file| file.unwrap().file_name().into_string().unwrap());
        names.filter(|name| name.starts_with(prefix)).count()
    };
    let mut server = Process::serve(&config);
    while count_files("snapshot.0") < 6 {
        crate::support::shell_ok(&server.address(), &["create", "-s", "/n"]);
    }
    // The next server takes no further snapshot.
    server.stop();
    let mut server = Process::serve(&home.standalone("autopurge.purgeInterval=0"));
    let (code, _, stderr) = cleanup("2", "60");
    assert!(code == 1 && stderr.contains("at least 3"), "{stderr}");
    let (code, out, stderr) = cleanup("4", "60");
    assert!(code == 0 && out.starts_with("freed "), "{out}{stderr}");
    assert_eq!(count_files("snapshot.0"), 4);
    server.stop();
    let (code, _, stderr) = cleanup("3", "0");
    assert!(code == 1 && stderr.contains("running server"), "{stderr}");
    assert_eq!((count_files("snapshot.0"), count_files("purge")), (4, 0));
}

#[test]
fn the_links_in_the_debian_package_lead_to_its_files() {
    let home = TestDir::new();
    let documents = home.path().join("doc");
    let (code, _, stderr) = script("deb/documents.sh", &[documents.to_str().unwrap()], &[]);
    assert_eq!(code, 0, "{stderr}");
    // The unit and the config file name the first two.
    for name in ["install.md", "configuration.md", "CHANGELOG.md"] {
        assert!(documents.join(name).is_file(), "{name}");
    }
    assert!(!documents.join("apache").exists());
    let (mut paths, mut links) = (vec![documents], 0);
    while let Some(path) = paths.pop() {
        if path.is_dir() {
            paths.extend(path.read_dir().unwrap().map(|file| file.unwrap().path()));
        } else if path.extension().is_some_and(|it| it == "md") {
            for rest in fs::read_to_string(&path).unwrap().split("](").skip(1) {
                let target = rest.split([')', '#']).next().unwrap();
                if target.contains(['.', '/']) && !target.contains("://") {
                    let is_there = path.with_file_name(target).exists();
                    assert!(is_there, "{}: {target}", path.display());
                    links += 1;
                }
            }
        }
    }
    assert!(links > 200, "only {links} links are left");
}

/// From version 1.30, rustup does not install the pinned toolchain by itself.
#[test]
fn every_job_of_the_workflow_installs_the_toolchain_first() {
    let workflow = include_str!("../../../.github/workflows/ci.yml");
    let jobs: Vec<&str> = workflow.split("    steps:\n").skip(1).collect();
    assert!(!jobs.is_empty());
    for job in jobs {
        // The first step checks out `rust-toolchain.toml`.
        let second = job.split("      - ").nth(2).unwrap();
        assert_eq!(second.trim(), "run: rustup toolchain install", "{job}");
    }
}
