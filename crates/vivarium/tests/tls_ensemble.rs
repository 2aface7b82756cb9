//! Three servers that change to TLS among themselves, and then to certificates of another
//! authority, while a client keeps its session.

use crate::support::{Process, TestDir, expect_exit, free_ports, run, shell};
use std::fs;
use std::path::Path;
use std::time::Duration;
use vivarium::certs::Authority;
use vivarium_client::{Acl, BlockingClient, ConnectSettings, ConnectionState, CreateMode};

struct Ensemble {
    homes: [TestDir; 3],
    servers: Vec<Process>,
    clients: [u16; 3],
    peers: [u16; 6],
}

impl Ensemble {
    fn start() -> Ensemble {
        let [a, b, c, peers @ ..] = free_ports::<9>();
        let homes = [(); 3].map(|()| TestDir::new());
        let mut ensemble = Ensemble {
            homes,
            servers: Vec::new(),
            clients: [a, b, c],
            peers,
        };
        for index in 0..3 {
            fs::create_dir_all(ensemble.homes[index].data()).unwrap();
            let myid = ensemble.homes[index].data().join("myid");
            fs::write(myid, (index + 1).to_string()).unwrap();
            let server = Process::start(&["serve", &ensemble.config(index, "")]);
            ensemble.servers.push(server);
        }
        for server in &mut ensemble.servers {
            server.wait_for_log("serves clients");
        }
        ensemble
    }

    fn config(&self, index: usize, more: &str) -> String {
        let [a, b, c, d, e, f] = self.peers;
        self.homes[index].config(&format!(
            "dataDir=DATA\nclientPort={}\nclientPortAddress=127.0.0.1\ntickTime=200\n\
             initLimit=50\nsyncLimit=20\nserver.1=127.0.0.1:{a}:{b}\n\
             server.2=127.0.0.1:{c}:{d}\nserver.3=127.0.0.1:{e}:{f}\n{more}",
            self.clients[index]
        ))
    }

    /// Restarts the servers in turn. A server serves again before the next stops.
    fn restart(&mut self, more: impl Fn(&Path) -> String) {
        for index in 0..3 {
            self.servers[index].stop();
            let more = more(self.homes[index].path());
            let config = self.config(index, &more);
            self.servers[index] = Process::start(&["serve", &config]);
            self.servers[index].wait_for_log("serves clients");
        }
    }

    fn copy(&self, from: &Path, to: &str) {
        for home in &self.homes {
            fs::copy(from, home.path().join(to)).unwrap();
        }
    }
}

/// The settings of TLS between servers, with the files in `home`.
fn tls(home: &Path) -> String {
    let home = home.display();
    format!(
        "ssl.quorum.keyStore.location={home}/own.pem\n\
         ssl.quorum.trustStore.location={home}/trusted.pem\n\
         ssl.quorum.hostnameVerification=true\n"
    )
}

#[test]
fn servers_change_to_tls_and_to_other_certificates_without_the_loss_of_a_session() {
    let mut ensemble = Ensemble::start();
    let [a, b, c] = ensemble.clients;
    let all = format!("127.0.0.1:{a},127.0.0.1:{b},127.0.0.1:{c}");
    let mut options = ConnectSettings::default();
    options.session_timeout = Duration::from_secs(4);
    let client = BlockingClient::open(&all, options).unwrap();
    let acl = Acl::open();
    let lock = client.create("/lock", b"", CreateMode::Ephemeral, &acl);
    client.wait(lock).unwrap();
    let session = client.session().id;

    let folder = tempfile::tempdir().unwrap();
    let authority = |name| Authority::open(&folder.path().join(name)).unwrap();
    let (old, new) = (authority("old"), authority("new"));
    ensemble.copy(&old.issue(&["127.0.0.1"], 1).unwrap(), "own.pem");
    ensemble.copy(&old.certificate_path(), "trusted.pem");
    ensemble.restart(|home| tls(home) + "portUnification=true\n");
    ensemble.restart(|home| tls(home) + "portUnification=true\nsslQuorum=true\n");
    ensemble.restart(|home| tls(home) + "sslQuorum=true\n");

    // Both authorities are trusted before the first server shows a certificate of the new one.
    let both = folder.path().join("both.pem");
    let text = |authority: &Authority| fs::read_to_string(authority.certificate_path()).unwrap();
    fs::write(&both, text(&old) + &text(&new)).unwrap();
    let own = new.issue(&["127.0.0.1"], 1).unwrap();
    for (file, name) in [
        (both, "trusted.pem"),
        (own, "own.pem"),
        (new.certificate_path(), "trusted.pem"),
    ] {
        ensemble.copy(&file, name);
        for server in &mut ensemble.servers {
            server.wait_for_next_log("reloaded the certificates");
        }
    }
    // New connections between servers are made with the new certificates alone.
    ensemble.restart(|home| tls(home) + "sslQuorum=true\n");

    let reader = client.repeating_reads();
    let stat = client.wait(reader.exists("/lock")).unwrap();
    assert_eq!(stat.unwrap().ephemeral_owner, session);
    assert_eq!(client.session().id, session);
    assert_eq!(client.session().state, ConnectionState::Connected);
}

#[test]
fn by_default_only_a_server_certificate_for_a_members_host_joins() {
    let folder = tempfile::tempdir().unwrap();
    let authority = Authority::open(folder.path()).unwrap();
    let [a, b, c, d] = free_ports::<4>();
    let start = |id: u8, own: &Path| {
        let home = TestDir::new();
        home.write_myid(id);
        let config = home.config(&format!(
            "dataDir=DATA\nclientPort=0\nclientPortAddress=127.0.0.1\ntickTime=200\ninitLimit=50\nsyncLimit=20\n\
             server.1=127.0.0.1:{a}:{b}\nserver.2=127.0.0.1:{c}:{d}\nsslQuorum=true\n\
             ssl.quorum.keyStore.location={}\nssl.quorum.trustStore.location={}\n",
            own.display(),
            authority.certificate_path().display()
        ));
        (Process::start(&["serve", &config]), home)
    };
    let member = authority.issue(&["127.0.0.1"], 1).unwrap();
    let (mut first, _home) = start(1, &member);
    for (own, refusal) in [
        (
            authority.issue_to_client("localhost", 1),
            "needs both serverAuth and clientAuth",
        ),
        (
            authority.issue(&["10.9.9.9"], 1),
            "is for 10.9.9.9, not for a member's host",
        ),
    ] {
        let (mut other, _home) = start(2, &own.unwrap());
        other.wait_for_log("can join this ensemble");
        first.wait_for_log(refusal);
    }
    assert!(!first.standard_error().contains("serves clients"));
    let _second = start(2, &member);
    first.wait_for_log("serves clients");

    let warning = "will refuse this server's certificate";
    assert!(!first.standard_error().contains(warning));
    fs::rename(authority.issue_to_client("renewed", 1).unwrap(), &member).unwrap();
    first.wait_for_log(warning);
    first.stop();
    let (mut restarted, _home) = start(1, &member);
    restarted.wait_for_log(warning);
}

#[test]
fn without_a_trust_store_a_server_starts_only_if_it_checks_hosts() {
    let home = TestDir::new();
    home.write_myid(1);
    let authority = Authority::open(home.path()).unwrap();
    let [a, b, c, d] = free_ports::<4>();
    for (host, more, starts) in [
        ("other.example", "", false),
        ("other.example", "portUnification=true", false),
        ("127.0.0.1", "ssl.quorum.hostnameVerification=false", false),
        (
            "127.0.0.1",
            "ssl.quorum.clientHostnameVerification=false",
            false,
        ),
        ("127.0.0.1", "", true),
        (
            "other.example",
            "ssl.quorum.hostnameVerification=true",
            true,
        ),
    ] {
        let config = home.config(&format!(
            "dataDir=DATA\nclientPort=0\nclientPortAddress=127.0.0.1\ninitLimit=10\nsyncLimit=5\n\
             server.1=127.0.0.1:{a}:{b}\nserver.2=127.0.0.1:{c}:{d}\nsslQuorum=true\n\
             ssl.quorum.keyStore.location={}\n{more}\n",
            authority.issue(&[host], 1).unwrap().display(),
        ));
        if starts {
            let mut server = Process::start(&["serve", &config]);
            server.wait_for_client_port();
            server.stop();
        } else {
            let log = expect_exit(2, &["serve", &config]);
            let error = log.lines().last().unwrap();
            for cure in ["trustStore.location", "hostnameVerification=true"] {
                assert!(
                    error.contains(&format!("ssl.quorum.{cure}")),
                    "{more}: {log}"
                );
            }
        }
    }
}

#[test]
fn the_manuals_tls_only_ensemble_has_no_plaintext_port() {
    let page = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/security.md");
    let page = fs::read_to_string(page).unwrap();
    let (_, section) = page.split_once("# A TLS-only ensemble\n").unwrap();
    let (_, block) = section.split_once("```properties\n").unwrap();
    let (block, _) = block.split_once("```").unwrap();

    let folder = tempfile::tempdir().unwrap();
    let authority = Authority::open(folder.path()).unwrap();
    let [own, client, ca] = [
        authority.issue(&["127.0.0.1"], 1).unwrap(),
        authority.issue_to_client("client", 1).unwrap(),
        authority.certificate_path(),
    ]
    .map(|path| path.display().to_string());
    let ports = [(); 3].map(|()| free_ports::<3>());
    let mut config = block
        .replace("/var/lib/vivarium", "DATA")
        .replace("/etc/vivarium/zk1.pem", &own)
        .replace("/etc/vivarium/authority.pem", &ca)
        .replace(
            "quorumListenOnAllIPs=true",
            "secureClientPortAddress=127.0.0.1",
        );
    for (id, [tls, quorum, election]) in (1..).zip(ports) {
        let line = format!("127.0.0.1:{quorum}:{election};{tls}");
        config = config.replace(&format!("zk{id}:2888:3888;2281"), &line);
    }
    let start = |(id, [tls, ..]): (u8, [u16; 3])| {
        let home = TestDir::new();
        home.write_myid(id);
        let file = home.config(&config.replace("=2281", &format!("={tls}")));
        (Process::start(&["serve", &file]), home)
    };
    let mut servers: Vec<_> = (1..).zip(ports).map(start).collect();
    for ((server, _), ports) in servers.iter_mut().zip(ports) {
        server.wait_for_client_port();
        server.wait_for_log("serves clients");
        let (log, address) = (server.standard_error(), server.address());
        assert!(!log.contains("plain") && !log.contains("http:"), "{log}");
        for (name, port) in ["client", "quorum", "election"].into_iter().zip(ports) {
            let line = format!("{name} port 127.0.0.1:{port} accepts TLS\n");
            assert!(log.contains(&line), "{log}");
        }
        let (code, _, error) = shell(&address, &["--ca", &ca, "--cert", &client, "ls", "/"]);
        assert_eq!(code, Some(0), "{error}");
        assert_ne!(run(&["status", "-s", &address]).0, Some(0));
    }
}
