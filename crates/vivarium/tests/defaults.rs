//! Compares what the binary runs with for a minimal `zoo.cfg` with what the libraries give.
//!
//! The comparison reads `Debug` output, so it covers a new field without being told. A new field
//! of `ServerSettings` does not compile until its `Debug` has it, and one of `Configured` until
//! `running::server_settings` passes it on.

use replica::{ReconfigRules, Settings};
use shell_std::tls::{Password, Store, TlsOptions};
use shell_std::{
    ClientEncryption, DataDirectories, PeerEncryption, PeerListen, ServerId, ServerSettings,
    WhenMissing,
};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use vivarium_log::{Level, Log};

/// The fields that may differ, and why.
const ALLOWED: [(&str, &str); 6] = [
    (
        "client_address",
        "the binary listens on all addresses, as Apache does; the library on loopback",
    ),
    (
        "replica.memory_limit",
        "only a program knows the server's share of its process",
    ),
    (
        "file_writer",
        "the binary has a config file in which to keep the members",
    ),
    (
        "election_port_tries",
        "the binary gives up after three tries, as Apache does",
    ),
    (
        "encryption.peers.acceptor.check_server_name",
        "Apache leaves this check out; the library is stricter",
    ),
    (
        "encryption.peers.stores.options.check_server_name",
        "the same setting",
    ),
];

const STORES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../tls/tests/stores");

#[derive(Clone, Copy, Debug)]
struct Setup {
    is_member: bool,
    has_tls: bool,
    reconfigures: bool,
}

fn line(id: u64) -> String {
    format!("127.0.0.1:288{id}:388{id}:participant")
}

fn of_the_binary(setup: Setup, home: &Path) -> ServerSettings {
    let port = if setup.has_tls {
        "secureClientPort"
    } else {
        "clientPort"
    };
    let mut file = format!("dataDir={}\n{port}=2181\n", home.display());
    if setup.is_member {
        // Apache requires these two, so they have no default here.
        let config = Settings::new(ServerId(1)).config;
        file += &format!(
            "initLimit={}\nsyncLimit={}\n",
            config.init_limit, config.sync_limit
        );
        file.extend((1..=3).map(|id| format!("server.{id}={}\n", line(id))));
    }
    if setup.has_tls {
        file += "sslQuorum=true\n";
        for prefix in ["ssl", "ssl.quorum"] {
            for (store, name) in [("keyStore", "server.jks"), ("trustStore", "trust.jks")] {
                file += &format!(
                    "{prefix}.{store}.location={STORES}/{name}\n{prefix}.{store}.password=changeit\n"
                );
            }
        }
    }
    if setup.reconfigures {
        file += "reconfigEnabled=true\n";
    }
    let path = home.join("zoo.cfg");
    fs::write(&path, file).unwrap();
    fs::write(home.join("myid"), "1").unwrap();
    let configured = zoo_cfg::load(&[path.display().to_string()], &[]).unwrap();
    vivarium::running::server_settings(configured, Log::new(Level::Error)).unwrap()
}

fn of_the_libraries(setup: Setup, home: &Path) -> ServerSettings {
    let directories = DataDirectories::open(home, home, WhenMissing::Create).unwrap();
    let mut settings = ServerSettings::new(Settings::new(ServerId(1)), directories);
    if setup.is_member {
        settings.replica.config.members = (1..=3).map(|id| (ServerId(id), line(id))).collect();
        let [quorum, election] = [2881, 3881].map(|port| ([127, 0, 0, 1], port).into());
        settings.peer_listen = Some(PeerListen { quorum, election });
    }
    if setup.has_tls {
        let options = || {
            let mut options = TlsOptions::default();
            [options.key_store, options.trust_store] = ["server.jks", "trust.jks"].map(|name| {
                let mut store = Store::new(format!("{STORES}/{name}"));
                store.password = Password::Given("changeit".to_owned());
                Some(store)
            });
            options
        };
        settings.encryption.clients = Some(ClientEncryption::new(options()).unwrap());
        settings.encryption.peers = setup
            .is_member
            .then(|| PeerEncryption::new(options()).unwrap());
    }
    if setup.reconfigures {
        settings.replica.config.reconfig = ReconfigRules::Checked { voters_min: 2 };
    }
    settings
}

/// The text of each field after `recover`, by its path.
fn fields(mut settings: ServerSettings) -> BTreeMap<String, String> {
    settings.recover().unwrap();
    let mut fields = BTreeMap::<String, String>::new();
    let mut path: Vec<(usize, &str)> = Vec::new();
    let printed = format!("{settings:#?}");
    for line in printed.lines() {
        let text = line.trim_start();
        let depth = line.len() - text.len();
        let is_name = |name: &&str| {
            name.chars()
                .all(|it| it.is_ascii_lowercase() || it.is_ascii_digit() || it == '_')
        };
        let name = text.split_once(": ").map(|(name, _)| name).filter(is_name);
        // A closing bracket belongs to the field at its own depth.
        path.retain(|(outer, _)| *outer < depth || (*outer == depth && name.is_none()));
        path.extend(name.map(|name| (depth, name)));
        let names: Vec<&str> = path.iter().map(|(_, name)| *name).collect();
        *fields.entry(names.join(".")).or_default() += text;
    }
    fields
}

#[test]
fn the_binary_and_the_libraries_differ_only_for_a_reason() {
    let mut different = BTreeSet::new();
    for bits in 0..8 {
        let [is_member, has_tls, reconfigures] = [1, 2, 4].map(|bit| bits & bit != 0);
        let setup = Setup {
            is_member,
            has_tls,
            reconfigures,
        };
        let home = tempfile::tempdir().unwrap();
        let binary = fields(of_the_binary(setup, home.path()));
        let libraries = fields(of_the_libraries(setup, home.path()));
        assert_eq!(binary["client_address"], "client_address: [::]:2181,");
        assert_eq!(
            libraries["client_address"],
            "client_address: 127.0.0.1:2181,"
        );
        assert_eq!(binary["replica.config.tick"], "tick: 3s,");
        for field in binary.keys().chain(libraries.keys()) {
            let values = (binary.get(field), libraries.get(field));
            if values.0 != values.1 {
                let is_allowed = ALLOWED.iter().any(|(allowed, _)| allowed == field);
                assert!(is_allowed, "{setup:?}: {field} differs: {values:?}");
                different.insert(field.clone());
            }
        }
    }
    for (field, reason) in ALLOWED {
        // The binary finds no limit on some systems.
        let may_agree = field == "replica.memory_limit";
        assert!(
            different.contains(field) || may_agree,
            "{field} agrees now, although {reason}"
        );
    }
}
