//! What `ServerSettings::recover` refuses, warns of and derives.

use crate::support::tls::stores;
use crate::support::{connect_request, framed};
use replica::auth::{Password, SaslRules};
use replica::io::Output;
use replica::{
    KerberosAnswer, LocalSessions, Notice, ReconfigRules, SessionSecret, SessionSecrets, Settings,
    SettingsError,
};
use shell_core::{
    ClientEncryption, PeerEncryption, PeerListen, ServerEvent, ServerSettings, SpawnError,
    TlsWarning,
};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::sync::mpsc;
use std::time::Duration;
use tls::{ClientAuth, TlsOptions};
use wal_fs::{DataDirectories, WhenMissing};
use zk_types::{Membership, ServerId};

fn member(home: &Path) -> ServerSettings {
    let directories = DataDirectories::open(home, home, WhenMissing::Create).unwrap();
    let mut settings = ServerSettings::new(Settings::new(ServerId(1)), directories);
    let members = "server.1=localhost:1:2\nserver.2=localhost:3:4\nserver.3=localhost:5:6";
    settings.replica.members = Membership::parse(members).unwrap();
    settings.replica.config.segment_bytes = 1 << 16;
    let [quorum, election] = [1, 2].map(|port| ([127, 0, 0, 1], port).into());
    settings.peer_listen = Some(PeerListen { quorum, election });
    settings
}

/// The refusal, or else the replica's warnings.
fn recover(mut settings: ServerSettings) -> Result<Vec<SettingsError>, SettingsError> {
    let mut replica = match settings.recover() {
        Ok(recovered) => recovered.replica,
        Err(SpawnError::System(error)) => return Err(error.downcast().unwrap()),
        Err(error) => panic!("{error}"),
    };
    let warnings = std::iter::from_fn(|| replica.poll()).filter_map(|output| {
        let Output::Notice(Notice::UnsafeSetting(error)) = output else {
            return None;
        };
        Some(error)
    });
    Ok(warnings.collect())
}

fn empty_password(settings: &mut Settings) {
    let users = &mut settings.peer_auth.users;
    users.insert("zk".to_owned(), Password(String::new()));
}

fn list_voters(settings: &mut Settings, ports: &[&str]) {
    let voter = |(id, ports)| (ServerId(id), format!("localhost:{ports}"));
    settings.config.members = (1..).zip(ports).map(voter).collect();
}

fn migrate(settings: &mut Settings) {
    settings.migrate_from = vec![("localhost".to_owned(), 7)];
}

fn migrate_with_own_secret(settings: &mut Settings) {
    let secrets = vec![SessionSecret::new(&[7; 32]).unwrap(), SessionSecret::APACHE];
    settings.session_secrets = SessionSecrets::new(secrets).unwrap();
    migrate(settings);
}

fn standalone_with_ttls(settings: &mut Settings, id: u64) {
    (settings.config.me, settings.config.extended_types) = (ServerId(id), true);
    settings.members = Membership::default();
}

#[test]
fn dangerous_settings_are_refused_and_odd_ones_are_warnings() {
    use SettingsError::*;
    type Row = (fn(&mut Settings), Result<Vec<SettingsError>, SettingsError>);
    let rows: [Row; 17] = [
        (|_| {}, Ok(vec![])),
        (empty_password, Err(EmptyPeerPassword("zk".to_owned()))),
        (
            |it| {
                empty_password(it);
                it.members = Membership::default();
            },
            Ok(vec![EmptyPeerPassword("zk".to_owned())]),
        ),
        (|it| it.peer_auth.required = true, Err(NoPeerLogin)),
        (
            |it| (it.peer_auth.required, it.peer_auth.service) = (true, Some("zk/h@R".into())),
            Ok(vec![]),
        ),
        (|it| list_voters(it, &["1:2", "3:4", "5:6"]), Ok(vec![])),
        (|it| list_voters(it, &["1:2", "3:4"]), Err(TwoMemberLists)),
        (
            |it| list_voters(it, &["1:2", "3:4", "7:8"]),
            Err(TwoMemberLists),
        ),
        (migrate, Ok(vec![])),
        (migrate_with_own_secret, Err(OwnSecretInMigration)),
        (
            |it| {
                migrate(it);
                it.config.sessions.local = LocalSessions::UntilEphemeral;
            },
            Err(LocalSessionsInMigration),
        ),
        (|it| standalone_with_ttls(it, 254), Ok(vec![])),
        (
            |it| standalone_with_ttls(it, 255),
            Err(IdTooHighForTtls(ServerId(255))),
        ),
        (
            |it| standalone_with_ttls(it, 256),
            Ok(vec![IdTooHighForTtls(ServerId(256))]),
        ),
        (
            |it| it.config.session_timeout_max = Duration::from_secs(5),
            Ok(vec![SessionTimeoutsCrossed]),
        ),
        (
            |it| it.failover_timeout = Some(Duration::from_millis(99)),
            Ok(vec![FailoverTooFast]),
        ),
        (
            |it| it.failover_timeout = Some(Duration::from_millis(100)),
            Ok(vec![]),
        ),
    ];
    for (row, (change, expected)) in rows.into_iter().enumerate() {
        let home = tempfile::tempdir().unwrap();
        let mut settings = member(home.path());
        change(&mut settings.replica);
        assert_eq!(recover(settings), expected, "row {row}");
    }
}

#[test]
fn a_server_with_data_ignores_the_rules_of_a_migration() {
    let home = tempfile::tempdir().unwrap();
    let standalone = || {
        let mut settings = member(home.path());
        (settings.replica.members, settings.peer_listen) = (Membership::default(), None);
        settings.client_address = ([127, 0, 0, 1], 0).into();
        settings
    };
    let server = shell_std::Server::spawn(standalone()).unwrap();
    assert!(server.wait_until_serving(Duration::from_secs(60)));
    let mut client = TcpStream::connect(server.client_address()).unwrap();
    // `setData` of the root, with no bytes and any version.
    let header = [1, 5, 1].map(i32::to_be_bytes);
    let write = framed(&[header.as_flattened(), b"/", &[0; 4], &[0xff; 4]].concat());
    client
        .write_all(&[connect_request(), write].concat())
        .unwrap();
    // The 41 bytes of the connect response come first.
    client.read_exact(&mut [0; 42]).unwrap();
    server.stop().unwrap();
    let mut settings = standalone();
    migrate_with_own_secret(&mut settings.replica);
    assert_eq!(recover(settings), Ok(vec![]));
}

#[test]
fn a_kerberos_handler_offers_kerberos_and_merged_realms_are_a_warning() {
    for (realm, expected) in [
        (None, vec![SettingsError::RealmsMerged]),
        (Some("R"), vec![]),
    ] {
        let home = tempfile::tempdir().unwrap();
        let mut settings = member(home.path());
        let mut sasl = SaslRules::default();
        sasl.shape.without_realm = true;
        settings.replica.config.auth.sasl = Some(sasl);
        settings.replica.kerberos.realm = realm.map(str::to_owned);
        settings.kerberos = Some(Box::new(|_| -> KerberosAnswer { unreachable!() }));
        assert_eq!(recover(settings), Ok(expected));
    }
}

#[test]
fn tls_settings_decide_the_warnings_the_x509_scheme_and_who_may_join() {
    use TlsWarning::*;
    type Change = fn(&mut TlsOptions, &mut TlsOptions, &mut Settings);
    // The change to the options for clients and for peers; then the warnings, whether `x509` is
    // offered, and whether unlisted servers are admitted.
    let rows: [(Change, &[TlsWarning], bool, bool); 10] = [
        (|_, _, _| {}, &[], true, false),
        (
            |_, peers, server| {
                peers.trust_store = None;
                server.config.reconfig = ReconfigRules::Checked { voters_min: 2 };
            },
            &[SystemAdmitsPeers],
            true,
            false,
        ),
        (
            |clients, _, _| clients.trust_store = None,
            &[NoClientTrusted],
            true,
            false,
        ),
        (
            |clients, _, _| (clients.trust_store, clients.client_auth) = (None, ClientAuth::None),
            &[],
            false,
            false,
        ),
        (
            |_, peers, _| peers.trust_store = None,
            &[SystemAdmitsPeers],
            true,
            false,
        ),
        (
            |_, peers, _| (peers.trust_store, peers.trusts_system) = (None, false),
            &[NoPeerTrusted],
            true,
            false,
        ),
        (
            |_, peers, server| {
                peers.check_server_name = false;
                server.members = Membership::parse("server.1=a:1:2\nserver.2=b:1:2").unwrap();
            },
            &[PeerHostsUnverified],
            true,
            false,
        ),
        (
            |_, _, server| server.config.reconfig = ReconfigRules::Checked { voters_min: 2 },
            &[],
            true,
            true,
        ),
        (
            |_, peers, server| {
                peers.admits_new_peers = false;
                server.config.reconfig = ReconfigRules::Checked { voters_min: 2 };
            },
            &[],
            true,
            false,
        ),
        (
            |_, peers, _| (peers.check_client_address, peers.check_server_name) = (true, false),
            &[],
            true,
            true,
        ),
    ];
    for (row, (change, warnings, has_x509, admits_new)) in rows.into_iter().enumerate() {
        let home = tempfile::tempdir().unwrap();
        let mut settings = member(home.path());
        let [mut clients, mut peers] = [(); 2].map(|()| stores("server.jks", "trust.jks"));
        change(&mut clients, &mut peers, &mut settings.replica);
        settings.encryption.clients = Some(ClientEncryption::new(clients).unwrap());
        settings.encryption.peers = Some(PeerEncryption::new(peers).unwrap());
        let (report, reported) = mpsc::channel();
        settings.events = Box::new(move |event| {
            if let ServerEvent::UnsafeTls(warning) = event {
                report.send(*warning).unwrap();
            }
        });
        settings.recover().unwrap();
        let peers = settings.encryption.peers.as_ref().unwrap().acceptor();
        assert_eq!(
            reported.try_iter().collect::<Vec<_>>(),
            warnings,
            "row {row}"
        );
        assert_eq!(settings.replica.certificates.offered, has_x509, "row {row}");
        assert_eq!(peers.options().admits_new_peers, admits_new, "row {row}");
    }
}

#[test]
fn the_systems_authorities_are_not_trusted_for_any_host() {
    for checks in [(false, true), (true, false), (false, false)] {
        let home = tempfile::tempdir().unwrap();
        let mut settings = member(home.path());
        let mut peers = stores("server.jks", "trust.jks");
        peers.trust_store = None;
        (peers.check_server_name, peers.check_peer_host) = checks;
        settings.encryption.peers = Some(PeerEncryption::new(peers).unwrap());
        let error = settings.recover().err().unwrap().to_string();
        let cures = ["trust_store", "check_server_name"];
        assert!(cures.iter().all(|cure| error.contains(cure)), "{error}");
    }
}

#[test]
fn the_version_and_the_directories_are_derived_unless_they_are_set() {
    for version in ["", "3.9.5-mine"] {
        let home = tempfile::tempdir().unwrap();
        let mut settings = member(home.path());
        settings.replica.config.facts.version = version.to_owned();
        let recovered = settings.recover().unwrap();
        let facts = &recovered.replica.replica().config().facts;
        let derived = shell_core::version::apache_form();
        assert_eq!(
            facts.version,
            if version.is_empty() {
                &derived
            } else {
                version
            }
        );
        let in_envi = ("zookeeper.version".to_owned(), facts.version.clone());
        assert_eq!(facts.environment[0], in_envi);
        assert_eq!(Path::new(&facts.data_log_dir), home.path());
        assert_eq!((facts.quorum_port, facts.election_port), (1, 2));
    }
}
