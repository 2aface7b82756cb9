//! Which certificates are accepted: of many kinds, from dialling servers, after a revocation, after
//! a reload, and after an earlier connection.

mod support;
#[path = "certificates/unreadable.rs"]
mod unreadable;

use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, CustomExtension, DnType,
    ExtendedKeyUsagePurpose, IsCa, Issuer, KeyIdMethod, KeyPair, RevokedCertParams, date_time_ymd,
};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use rustls::server::ServerSessionMemoryCache;
use rustls::time_provider::TimeProvider;
use rustls::version::{TLS12, TLS13};
use rustls::{
    ClientConfig, ClientConnection, HandshakeKind, RootCertStore, ServerConfig, ServerConnection,
};
use std::assert_matches;
use std::error::Error;
use std::fs;
use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use support::{Socket, Wire, advance, handshake};
use tempfile::TempDir;
use tls::{Acceptor, Connector, HostLookup, Password, Store, Stores, TlsError, TlsOptions};

const LOOPBACK: [u8; 4] = [127, 0, 0, 1];

/// The error of a handshake, or the client's subject.
fn connect(client: &Connector, server: &Acceptor) -> Result<String, Box<dyn Error>> {
    let (mut client, mut server) = (client.session("localhost")?, server.session());
    handshake(&mut client, &mut server)?;
    Ok(server.peer().unwrap_or_default())
}

#[track_caller]
fn assert_refused<T>(outcome: Result<T, impl ToString>, expected: &str) {
    let error = outcome.err().map(|error| error.to_string());
    let error = error.unwrap_or_else(|| panic!("accepted; expected: {expected}"));
    assert!(error.contains(expected), "{error}");
}

/// The suite `certificates` of `cargo xtask interop` runs all cases, and checks Apache's verdicts
/// too.
// The script needs OpenSSL 3 and Bash 4.4.
#[test]
#[cfg(target_os = "linux")]
fn openssl_certificates_get_the_expected_verdict() {
    let folder = tempfile::tempdir().unwrap();
    let mut script =
        std::process::Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/matrix.sh"));
    let made = script.arg(folder.path()).arg("quick").output().unwrap();
    assert!(
        made.status.success(),
        "{}",
        String::from_utf8_lossy(&made.stderr)
    );
    let cases = String::from_utf8(made.stdout).unwrap();
    assert!(cases.lines().count() > 30);
    for case in cases.lines() {
        let [name, own, trusted, _, expected] = case.split('\t').collect::<Vec<_>>()[..] else {
            panic!("{case}");
        };
        for protocol in ["TLSv1.2", "TLSv1.3"] {
            let mut options = options(own.as_ref(), trusted.as_ref());
            options.key_store.as_mut().unwrap().password = Password::Given("changeit".into());
            options.protocols = vec![protocol.to_owned()];
            let run = || {
                connect(
                    &Connector::for_peers(&options)?,
                    &Acceptor::for_peers(&options)?,
                )
            };
            let verdict = run().map_or_else(|error| error.to_string(), |_| "accepts".to_owned());
            assert!(verdict.contains(expected), "{name}, {protocol}: {verdict}");
        }
    }
}

/// The first key in the store is for code signing only.
#[test]
fn a_server_picks_the_key_that_may_serve() {
    let stores = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/stores");
    let trusted = stores.join("two-keys-authority.pem");
    let mut options = options(&stores.join("two-keys.p12"), &trusted);
    options.key_store.as_mut().unwrap().password = Password::Given("changeit".into());
    let (client, server) = (
        Connector::for_peers(&options),
        Acceptor::for_peers(&options),
    );
    connect(&client.unwrap(), &server.unwrap()).unwrap();
}

#[test]
fn a_server_knows_whether_peers_accept_its_key_usage() {
    use ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
    let pki = Pki::new();
    for usages in [
        &[][..],
        &[ServerAuth],
        &[ClientAuth],
        &[ServerAuth, ClientAuth],
    ] {
        let mut params = leaf("localhost", 2);
        params.extended_key_usages = usages.to_vec();
        let own = pki.issue(params);
        for trusted in [&pki.root.chain, &own.chain] {
            let trusted = pki.write("trusted.pem", trusted);
            let options = options(&pki.write("own.pem", own.store()), &trusted);
            let server = Acceptor::for_peers(&options).unwrap();
            let outcome = connect(&Connector::for_peers(&options).unwrap(), &server);
            assert_eq!(server.has_usage_for_peers(), outcome.is_ok(), "{usages:?}");
        }
    }
}

fn options(own: &Path, trusted: &Path) -> TlsOptions {
    let mut options = TlsOptions::default();
    options.key_store = Some(Store::new(own));
    options.trust_store = Some(Store::new(trusted));
    options
}

struct CertAndKey {
    issuer: Issuer<'static, KeyPair>,
    /// The certificate and the intermediates above it.
    chain: String,
    is_root: bool,
}

/// A leaf for `host`, valid until the year 4096.
fn leaf(host: &str, serial: u64) -> CertificateParams {
    let mut params = CertificateParams::new([host.to_owned()]).expect("a host");
    params
        .distinguished_name
        .push(DnType::CommonName, format!("{host} {serial}"));
    params.serial_number = Some(serial.into());
    params
}

fn authority(serial: u64) -> CertificateParams {
    let mut params = leaf("ca", serial);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params
}

impl CertAndKey {
    fn new(params: CertificateParams, parent: Option<&CertAndKey>) -> CertAndKey {
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).expect("a key");
        let certificate = match parent {
            Some(parent) => params.signed_by(&key, &parent.issuer),
            None => params.self_signed(&key),
        };
        let above = parent.filter(|it| !it.is_root).map_or("", |it| &it.chain);
        CertAndKey {
            chain: certificate.expect("a certificate").pem() + above,
            issuer: Issuer::new(params, key),
            is_root: parent.is_none(),
        }
    }

    fn store(&self) -> String {
        self.issuer.key().serialize_pem() + &self.chain
    }

    fn revoke(&self, serials: &[u64]) -> rcgen::CertificateRevocationList {
        let revoked = |serial: &u64| RevokedCertParams {
            serial_number: (*serial).into(),
            revocation_time: date_time_ymd(2020, 1, 1),
            reason_code: None,
            invalidity_date: None,
        };
        let list = CertificateRevocationListParams {
            this_update: date_time_ymd(2020, 1, 1),
            next_update: date_time_ymd(2020, 1, 2),
            crl_number: 1.into(),
            issuing_distribution_point: None,
            revoked_certs: serials.iter().map(revoked).collect(),
            key_identifier_method: KeyIdMethod::Sha256,
        };
        list.signed_by(&self.issuer).expect("a list")
    }

    fn revoke_as_pem(&self, serials: &[u64]) -> String {
        self.revoke(serials).pem().expect("a list")
    }
}

/// A root CA, and a directory for stores.
struct Pki {
    root: CertAndKey,
    folder: TempDir,
}

impl Pki {
    fn new() -> Pki {
        Pki {
            root: CertAndKey::new(authority(1), None),
            folder: tempfile::tempdir().expect("a directory"),
        }
    }

    fn issue(&self, params: CertificateParams) -> CertAndKey {
        CertAndKey::new(params, Some(&self.root))
    }

    fn write(&self, name: &str, content: impl AsRef<[u8]>) -> std::path::PathBuf {
        let path = self.folder.path().join(name);
        fs::write(&path, content).expect("a writable directory");
        path
    }

    /// Options that trust the root, with a key store of this name.
    fn options(&self, name: &str, own: &CertAndKey) -> TlsOptions {
        options(
            &self.write(name, own.store()),
            &self.write("root.pem", &self.root.chain),
        )
    }

    fn client(&self, own: &CertAndKey) -> Connector {
        Connector::new(&self.options("client.pem", own)).expect("good stores")
    }
}

#[test]
fn a_revoked_certificate_is_refused_wherever_it_and_its_list_are() {
    let pki = Pki::new();
    let intermediate = pki.issue(authority(2));
    let [good, revoked] = [3, 4].map(|serial| pki.issue(leaf("localhost", serial)));
    let below = CertAndKey::new(leaf("localhost", 4), Some(&intermediate));
    let (root, list) = (&pki.root, |serials| pki.root.revoke_as_pem(serials));
    let verdict = |lists: &[u8], also_trusted: &str, client: &CertAndKey| {
        let mut options = pki.options("server.pem", &good);
        let trusted = pki.write("more.pem", root.chain.clone() + also_trusted);
        options.trust_store = Some(Store::new(trusted));
        options.revocation_lists = Some(pki.write("lists", lists));
        let server = Acceptor::new(&options).unwrap();
        assert!(connect(&pki.client(&good), &server).is_ok());
        let chain: Vec<_> = CertificateDer::pem_slice_iter(client.chain.as_bytes())
            .flatten()
            .collect();
        let outcome = connect(&pki.client(client), &server);
        let subject = server.subject_of_trusted(&chain, LOOPBACK.into());
        assert_eq!(subject.as_ref(), outcome.as_ref().ok());
        outcome
    };
    for lists in [list(&[]) + &list(&[4]), list(&[4]) + &list(&[9])] {
        assert_refused(verdict(lists.as_bytes(), "", &revoked), "revoked");
    }
    assert_refused(verdict(root.revoke(&[4]).der(), "", &revoked), "revoked");
    assert_refused(
        verdict(list(&[4]).as_bytes(), &revoked.chain, &revoked),
        "revoked",
    );
    for also_trusted in ["", &intermediate.chain] {
        assert_refused(
            verdict(list(&[2]).as_bytes(), also_trusted, &below),
            "revoked",
        );
    }
    // The same serial number from another issuer.
    assert!(verdict(list(&[4]).as_bytes(), "", &below).is_ok());
}

#[test]
fn a_clients_certificate_never_passes_for_a_dialling_server() {
    let pki = Pki::new();
    let mut params = leaf("localhost", 2);
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
    let (client, server) = (pki.issue(params), pki.issue(leaf("localhost", 3)));
    let mut options = pki.options("server.pem", &server);
    options.check_peer_host = false;
    for trusted in [&pki.root.chain, &client.chain] {
        options.trust_store = Some(Store::new(pki.write("trusted.pem", trusted)));
        let client = pki.client(&client);
        assert!(connect(&client, &Acceptor::new(&options).unwrap()).is_ok());
        let refusal = connect(&client, &Acceptor::for_peers(&options).unwrap());
        assert_refused(refusal, "between servers (subject \"CN=localhost 2\")");
    }
}

#[test]
fn peer_hosts_are_checked_if_configured_or_the_own_certificate_names_a_member() {
    let pki = Pki::new();
    let members = ["127.0.0.2".to_owned(), "127.0.0.3".to_owned()];
    let admits = |own, other, change: fn(&mut TlsOptions)| {
        let mut options = pki.options("server.pem", &pki.issue(leaf(own, 2)));
        (options.check_server_name, options.admits_new_peers) = (false, false);
        change(&mut options);
        let acceptor = Acceptor::for_peers(&options).unwrap();
        let mut dialler = pki.options("client.pem", &pki.issue(leaf(other, 3)));
        dialler.check_server_name = false;
        let mut client = Connector::for_peers(&dialler)
            .unwrap()
            .session(own)
            .unwrap();
        let mut server = acceptor.session();
        handshake(&mut client, &mut server).unwrap();
        let lookup = acceptor.check_host(&server, IpAddr::from(LOOPBACK), &members);
        lookup.unwrap().map_or(Ok(()), HostLookup::run)
    };
    let refusal = "is for 127.0.0.1, not for a member's host";
    assert!(admits("127.0.0.2", "127.0.0.3", |_| {}).is_ok());
    assert_refused(admits("127.0.0.2", "127.0.0.1", |_| {}), refusal);
    assert!(admits("127.0.0.2", "127.0.0.1", |it| it.admits_new_peers = true).is_ok());
    assert_refused(
        admits("127.0.0.2", "127.0.0.9", |it| it.admits_new_peers = true),
        "or its address",
    );
    assert!(admits("127.0.0.2", "127.0.0.1", |it| it.check_peer_host = false).is_ok());
    // An ensemble whose certificates name no hosts.
    assert!(admits("zookeeper", "127.0.0.1", |_| {}).is_ok());
    assert_refused(
        admits("zookeeper", "127.0.0.1", |it| it.check_server_name = true),
        refusal,
    );
}

#[test]
fn a_reload_keeps_a_valid_certificate_and_still_takes_a_new_revocation_list() {
    let pki = Pki::new();
    let dated = |serial, from, until| {
        let mut params = leaf("localhost", serial);
        (params.not_before, params.not_after) =
            (date_time_ymd(from, 1, 1), date_time_ymd(until, 1, 1));
        params
    };
    let mut options = pki.options("server.pem", &pki.issue(dated(2, 2000, 2100)));
    options.revocation_lists = Some(pki.write("lists", pki.root.revoke_as_pem(&[])));
    let mut server = Acceptor::new(&options).unwrap();
    let [client, revoked] = [8, 9].map(|serial| pki.client(&pki.issue(leaf("app", serial))));
    let year_2100 = Some(4_102_444_800);
    assert_eq!(options.expiry.get(), year_2100);

    pki.write("server.pem", pki.issue(dated(3, 2000, 2001)).store());
    pki.write("lists", pki.root.revoke_as_pem(&[9]));
    assert_refused(
        server.reload(),
        "its certificate expired on 2001-01-01T00:00:00Z",
    );
    assert_refused(connect(&revoked, &server), "revoked");

    let mut expired = authority(4);
    expired.not_after = date_time_ymd(2002, 1, 1);
    let below = CertAndKey::new(leaf("localhost", 5), Some(&pki.issue(expired)));
    pki.write("server.pem", below.store());
    assert_refused(server.reload(), "expired on 2002");

    let mut stores = Stores::new(options.clone());
    pki.write("server.pem", pki.issue(dated(6, 2200, 2300)).store());
    let outcome = stores.changed(|_| server.reload());
    assert_matches!(outcome, Some(Err(TlsError::NotYetValid { .. })));
    assert!(stores.changed(|_| Ok(())).is_some(), "it is tried again");
    assert!(connect(&client, &server).is_ok());
    assert_eq!(options.expiry.get(), year_2100);

    pki.write("server.pem", pki.issue(dated(7, 2000, 2200)).store());
    server.reload().unwrap();
    assert_eq!(options.expiry.get(), Some(7_258_118_400));
}

#[test]
fn a_tls_13_server_rejects_tls_12_with_a_clear_message() {
    let pki = Pki::new();
    let mut options = pki.options("own.pem", &pki.issue(leaf("localhost", 2)));
    options.protocols = vec!["TLSv1.3".to_owned()];
    let server = Acceptor::new(&options).unwrap();
    options.protocols = vec!["TLSv1.2".to_owned()];
    let refusal = connect(&Connector::new(&options).unwrap(), &server);
    assert_refused(
        refusal,
        "the client has no TLS version in common with this side",
    );
}

#[test]
fn a_copied_certificate_is_useless_without_its_key() {
    let pki = Pki::new();
    let [own, victim] = [2, 3].map(|serial| pki.issue(leaf("localhost", serial)));
    let mixed = pki.write(
        "mixed.pem",
        own.issuer.key().serialize_pem() + &victim.chain,
    );
    let mut options = pki.options("own.pem", &own);
    let server = Acceptor::new(&options).unwrap();
    options.key_store = Some(Store::new(&mixed));
    assert_refused(
        Connector::new(&options),
        "does not belong to its certificate",
    );

    // Only a server that skips that check can show the certificate.
    let provider = server.config().crypto_provider().clone();
    let key = rustls::pki_types::PrivateKeyDer::from_pem_file(&mixed).unwrap();
    let key = provider.key_provider.load_private_key(key).unwrap();
    let chain = vec![CertificateDer::from_pem_file(&mixed).unwrap()];
    let shown = rustls::sign::SingleCertAndKey::from(rustls::sign::CertifiedKey::new(chain, key));
    let mut config = rustls::ServerConfig::clone(&server.config());
    config.cert_resolver = std::sync::Arc::new(shown);
    let config = std::sync::Arc::new(config);
    for protocol in ["TLSv1.2", "TLSv1.3"] {
        let mut options = pki.options("own.pem", &own);
        options.protocols = vec![protocol.to_owned()];
        let mut client = Connector::new(&options)
            .unwrap()
            .session("localhost")
            .unwrap();
        let mut impostor = rustls::ServerConnection::new(config.clone()).unwrap();
        let (mut up, mut down) = (support::Wire::default(), support::Wire::default());
        support::advance(&mut client, &mut down, &mut up).unwrap();
        impostor.read_tls(&mut up.bytes).unwrap();
        impostor.process_new_packets().unwrap();
        while impostor.wants_write() {
            impostor.write_tls(&mut down.bytes).unwrap();
        }
        let refusal = support::advance(&mut client, &mut down, &mut up);
        assert_refused(refusal, "the handshake was not signed with its key");
    }
}

#[test]
fn paths_get_the_verdicts_of_rfc_5280() {
    let pki = Pki::new();
    let server =
        Acceptor::new(&pki.options("server.pem", &pki.issue(leaf("localhost", 2)))).unwrap();
    let verdict = |params, parent: &CertAndKey| {
        connect(&pki.client(&CertAndKey::new(params, Some(parent))), &server)
    };
    let with = |mut params: CertificateParams, id: u64, value: &[u8]| {
        let extension = CustomExtension::from_oid_content(&[2, 5, 29, id], value.to_vec());
        params.custom_extensions.push(extension);
        params
    };

    let mut old = leaf("client", 3);
    old.not_before = date_time_ymd(1969, 12, 31);
    verdict(old, &pki.root).unwrap();

    // A CA that renews its key does not count towards a path length.
    let mut last = authority(4);
    last.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    let last = pki.issue(last);
    let below = |serial| CertAndKey::new(authority(serial), Some(&last));
    verdict(leaf("client", 5), &below(4)).unwrap();
    assert_refused(
        verdict(leaf("client", 5), &below(6)),
        "longer than a CA in it allows",
    );

    let (require_explicit_policy, policy) = ([0x30, 3, 0x80, 1, 0], |arc| {
        [0x30, 6, 0x30, 4, 6, 2, 0x2a, arc]
    });
    let strict = pki.issue(with(
        with(authority(7), 36, &require_explicit_policy),
        32,
        &policy(1),
    ));
    verdict(with(leaf("client", 8), 32, &policy(1)), &strict).unwrap();
    for params in [leaf("client", 8), with(leaf("client", 8), 32, &policy(2))] {
        assert_refused(verdict(params, &strict), "requires a certificate policy");
    }
}

/// A clock at which every certificate of these tests has expired.
#[derive(Debug)]
struct FarFuture;

impl TimeProvider for FarFuture {
    fn current_time(&self) -> Option<UnixTime> {
        Some(UnixTime::since_unix_epoch(Duration::from_secs(1 << 37)))
    }
}

/// Connects a client that resumes sessions, and lets it read any session tickets.
fn connect_resuming(client: &ClientConfig, server: &ServerConfig) -> Result<(), Box<dyn Error>> {
    let mut client = ClientConnection::new(Arc::new(client.clone()), "localhost".try_into()?)?;
    let mut server = ServerConnection::new(Arc::new(server.clone()))?;
    while client.wants_write() {
        let mut wire = Wire::default();
        client.write_tls(&mut wire.bytes)?;
        answer(&mut server, &mut wire)?;
        while !wire.bytes.is_empty() {
            client.read_tls(&mut wire.bytes)?;
            client.process_new_packets()?;
        }
    }
    assert!(!server.is_handshaking());
    Ok(())
}

/// Replaces the client's bytes on the wire with the server's answer.
fn answer(server: &mut ServerConnection, wire: &mut Wire) -> Result<(), Box<dyn Error>> {
    while !wire.bytes.is_empty() {
        server.read_tls(&mut wire.bytes)?;
        server.process_new_packets()?;
    }
    while server.wants_write() {
        server.write_tls(&mut wire.bytes)?;
    }
    Ok(())
}

#[test]
fn an_earlier_connection_does_not_admit_a_certificate_that_has_expired_since() {
    let pki = Pki::new();
    let own = pki.issue(leaf("localhost", 2));
    let options = pki.options("own.pem", &own);
    let certificate = |pem: &str| CertificateDer::from_pem_slice(pem.as_bytes()).unwrap();
    let mut roots = RootCertStore::empty();
    roots.add(certificate(&pki.root.chain)).unwrap();
    for acceptor in [Acceptor::new(&options), Acceptor::for_peers(&options)] {
        let today = acceptor.unwrap().config();
        // The copy shares whatever the acceptor remembers.
        let mut later = ServerConfig::clone(&today);
        later.time_provider = Arc::new(FarFuture);
        for version in [&TLS12, &TLS13] {
            let key = PrivateKeyDer::from_pem_slice(own.store().as_bytes()).unwrap();
            let client = ClientConfig::builder_with_provider(today.crypto_provider().clone())
                .with_protocol_versions(&[version])
                .unwrap()
                .with_root_certificates(roots.clone())
                .with_client_auth_cert(vec![certificate(&own.chain)], key)
                .unwrap();
            connect_resuming(&client, &today).unwrap();
            assert_refused(connect_resuming(&client, &later), "xpired");
        }
    }
}

#[test]
fn a_connector_verifies_a_server_again_although_it_offers_resumption() {
    let pki = Pki::new();
    let mut options = pki.options("own.pem", &pki.issue(leaf("localhost", 2)));
    let mut config = ServerConfig::clone(&Acceptor::new(&options).unwrap().config());
    config.session_storage = ServerSessionMemoryCache::new(8);
    config.send_tls13_tickets = 2;
    for protocol in ["TLSv1.2", "TLSv1.3"] {
        options.protocols = vec![protocol.to_owned()];
        let connectors = [Connector::new(&options), Connector::for_peers(&options)];
        let connectors = connectors.map(Result::unwrap);
        for connector in connectors.iter().flat_map(|it| [it, it]) {
            let mut client = connector.session("localhost").unwrap();
            let mut server = ServerConnection::new(Arc::new(config.clone())).unwrap();
            let (mut up, mut down) = (Wire::default(), Wire::default());
            while server.is_handshaking() {
                advance(&mut client, &mut down, &mut up).unwrap();
                answer(&mut server, &mut up).unwrap();
                down.bytes.append(&mut up.bytes);
            }
            // Any session tickets arrive now.
            let (from, to) = (&mut down, &mut up);
            let read = client.read(&mut Socket { from, to }, &mut [0]);
            assert_eq!(read.unwrap_err().kind(), std::io::ErrorKind::WouldBlock);
            let kind = server.handshake_kind();
            assert_eq!(kind, Some(HandshakeKind::Full), "{protocol}");
        }
    }
}
