//! In-memory handshakes, with stores written by `keytool` and OpenSSL.

mod support;

use rcgen::{CertificateParams, DistinguishedName, DnType, Issuer, KeyPair};
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, ClientConnection, NamedGroup, RootCertStore};
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use support::{Socket, Wire, advance, handshake};
use tls::{Acceptor, Connector, Session, TlsOptions, is_tls, subject_of};

fn store(name: &str) -> String {
    let folder = PathBuf::from(env!("CARGO_MANIFEST_DIR"));
    folder.join("tests/stores").join(name).display().to_string()
}

fn options(settings: &[(&str, &str)]) -> TlsOptions {
    let read = TlsOptions::read(|key| {
        let (_, value) = settings.iter().find(|(name, _)| *name == key)?;
        Some(if key.ends_with(".location") {
            store(value)
        } else {
            (*value).to_owned()
        })
    });
    read.expect("valid settings")
}

const SERVER: [(&str, &str); 4] = [
    ("keyStore.location", "server.jks"),
    ("keyStore.password", "changeit"),
    ("trustStore.location", "trust.p12"),
    ("trustStore.password", "changeit"),
];

const CLIENT: [(&str, &str); 4] = [
    ("keyStore.location", "client.p12"),
    ("keyStore.password", "changeit"),
    ("trustStore.location", "trust.jks"),
    ("trustStore.password", "changeit"),
];

fn sessions(client: &[(&str, &str)], server: &[(&str, &str)], host: &str) -> (Session, Session) {
    let client = Connector::new(&options(client)).expect("a client's stores");
    let server = Acceptor::new(&options(server)).expect("a server's stores");
    (client.session(host).expect("a host"), server.session())
}

#[test]
fn no_client_can_ask_for_a_key_exchange_that_takes_long() {
    let acceptor = Acceptor::new(&options(&SERVER)).unwrap();
    let config = acceptor.config();
    let exchanges = config.crypto_provider().kx_groups.iter();
    let names: Vec<_> = exchanges.map(|exchange| exchange.name()).collect();
    assert_eq!(names, [NamedGroup::X25519, NamedGroup::secp256r1]);
}

#[test]
fn a_client_without_a_key_exchange_in_common_is_refused_with_their_names() {
    let acceptor = Acceptor::new(&options(&SERVER)).unwrap();
    let mut provider = CryptoProvider::clone(acceptor.config().crypto_provider());
    provider.kx_groups = vec![ring::kx_group::SECP384R1];
    let config = ClientConfig::builder_with_provider(Arc::new(provider))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(RootCertStore::empty())
        .with_no_client_auth();
    let host = ServerName::try_from("localhost").unwrap();
    let mut client = ClientConnection::new(Arc::new(config), host).unwrap();
    let (mut up, mut down) = (Wire::default(), Wire::default());
    client.write_tls(&mut up.bytes).unwrap();
    let error = advance(&mut acceptor.session(), &mut up, &mut down).unwrap_err();
    let expected = "the client exchanges keys neither over X25519 nor over P-256";
    assert!(error.to_string().contains(expected), "{error}");
}

#[test]
fn both_sides_authenticate_and_data_arrives_intact() {
    for protocol in ["TLSv1.2", "TLSv1.3"] {
        let client = [&CLIENT[..], &[("enabledProtocols", protocol)]].concat();
        let (mut client, mut server) = sessions(&client, &SERVER, "localhost");
        let (mut up, mut down) = handshake(&mut client, &mut server).unwrap();
        let name = r"CN=app\, one \#1,OU=A\+B,O=Example,C=DE";
        assert_eq!(server.peer().as_deref(), Some(name));
        assert_eq!(client.peer().as_deref(), Some("CN=zk1,O=Vivarium"));

        let payload: Vec<u8> = (0..100_000_u32).flat_map(u32::to_be_bytes).collect();
        let (mut sent, mut received) = (0, Vec::<u8>::new());
        while received.len() < payload.len() {
            if sent < payload.len() {
                let mut socket = Socket {
                    from: &mut down,
                    to: &mut up,
                };
                sent += client.write(&mut socket, &payload[sent..]).unwrap();
            }
            let mut buffer = [0; 10_000];
            let mut socket = Socket {
                from: &mut up,
                to: &mut down,
            };
            match server.read(&mut socket, &mut buffer) {
                Ok(read) => received.extend(&buffer[..read]),
                Err(error) => assert_eq!(error.kind(), io::ErrorKind::WouldBlock),
            }
        }
        assert!(received == payload);
    }
}

#[test]
fn the_first_client_hello_is_accepted() {
    let (mut client, mut server) = sessions(&CLIENT, &SERVER, "localhost");
    let (mut up, mut down) = (Wire::default(), Wire::default());
    advance(&mut client, &mut down, &mut up).unwrap();
    advance(&mut server, &mut up, &mut down).unwrap();
    advance(&mut client, &mut down, &mut up).unwrap();
    assert!(!client.is_handshaking(), "got a HelloRetryRequest");
}

#[test]
fn an_encrypted_key_in_a_pem_file_is_read_with_its_password() {
    let client = [
        ("keyStore.location", "client.pem"),
        ("keyStore.password", "changeit"),
        ("trustStore.location", "authority.pem"),
    ];
    let (mut client, mut server) = sessions(&client, &SERVER, "127.0.0.1");
    handshake(&mut client, &mut server).unwrap();
    assert!(server.peer().is_some());
}

#[test]
fn a_store_is_read_by_its_content_whatever_wrote_and_named_it() {
    for (name, kind) in [
        // RC2 and triple DES, as Java 8 and OpenSSL 1 encrypt.
        ("java-8.p12", "PKCS12"),
        ("sha-512.p12", "PKCS12"),
        // `keytool` writes PKCS #12 into files that end in .jks, and Java reads it as JKS.
        ("client.p12", "JKS"),
    ] {
        let client = [
            &[("keyStore.location", name), ("keyStore.type", kind)],
            &CLIENT[1..],
        ]
        .concat();
        let (mut client, mut server) = sessions(&client, &SERVER, "localhost");
        handshake(&mut client, &mut server).unwrap();
        assert!(server.peer().is_some(), "{name}");
    }
}

/// Connects with this key store, and with the other settings of `CLIENT`.
fn assert_identifies(name: &str, password: &str) {
    let own = [("keyStore.location", name), ("keyStore.password", password)];
    let (mut client, mut server) = sessions(&[&own, &CLIENT[2..]].concat(), &SERVER, "localhost");
    handshake(&mut client, &mut server).expect("a handshake");
    assert!(server.peer().is_some());
}

/// cert-manager writes its stores with the library `keystore-go`, and spells the type `X509`.
#[test]
fn a_store_of_cert_manager_gives_a_key_and_trust() {
    assert_identifies("keystore-go.jks", "changeit");
    let trust = [("trustStore.location", "keystore-go.jks")];
    let server = [&trust[..], &SERVER].concat();
    let (mut client, mut server) = sessions(&CLIENT, &server, "localhost");
    handshake(&mut client, &mut server).unwrap();
}

/// The profile `Modern2026` of the library `go-pkcs12` wrote the store.
#[test]
fn a_store_with_pbmac1_opens_with_its_password_alone() {
    assert_identifies("pbmac1.p12", "changeit");
    let wrong = [
        ("keyStore.location", "pbmac1.p12"),
        ("keyStore.password", "wrong"),
    ];
    let error = Acceptor::new(&options(&wrong)).err().unwrap().to_string();
    assert!(error.contains("its password is wrong"), "{error}");
}

/// Its keys are derived from no bytes at all, and not from a terminator, as for an empty password.
#[test]
fn a_store_with_an_absent_password_opens_with_an_empty_one() {
    assert_identifies("absent-password.p12", "");
}

#[test]
fn a_client_without_a_certificate_is_refused_only_where_one_is_needed() {
    let client = &CLIENT[2..];
    let (mut one, mut server) = sessions(client, &SERVER, "localhost");
    assert!(handshake(&mut one, &mut server).is_err());
    for auth in ["want", "none"] {
        let server = [&SERVER[..], &[("clientAuth", auth)]].concat();
        let (mut one, mut server) = sessions(client, &server, "localhost");
        handshake(&mut one, &mut server).unwrap();
        assert_eq!(server.peer(), None);
    }
}

#[test]
fn a_server_of_another_name_is_refused_unless_names_are_not_checked() {
    // The common name counts only where there is no alternative name.
    for host in ["zk1", "10.0.0.1"] {
        let (mut client, mut server) = sessions(&CLIENT, &SERVER, host);
        let error = handshake(&mut client, &mut server)
            .err()
            .expect("a refusal");
        let expected = format!("is for localhost, 127.0.0.1, not for {host}");
        assert!(error.to_string().contains(&expected), "{error}");
        let unchecked = [&CLIENT[..], &[("hostnameVerification", "false")]].concat();
        let (mut client, mut server) = sessions(&unchecked, &SERVER, host);
        handshake(&mut client, &mut server).unwrap();
    }
}

#[test]
fn a_certificate_from_an_unknown_ca_is_rejected() {
    let client = [&CLIENT[..2], &[("trustStore.location", "odd.pem")]].concat();
    let (mut client, mut server) = sessions(&client, &SERVER, "localhost");
    let error = handshake(&mut client, &mut server)
        .err()
        .expect("a refusal");
    let expected =
        "the certificate of the server comes from an authority that is not in the trust store";
    assert!(error.to_string().contains(expected), "{error}");
}

#[test]
fn every_authority_of_a_file_is_trusted_wherever_its_lines_end() {
    let folder = tempfile::tempdir().unwrap();
    let [odd, own] =
        ["odd.pem", "authority.pem"].map(|name| std::fs::read_to_string(store(name)).unwrap());
    for (name, text) in [
        ("together.pem", format!("{}{own}", odd.trim_end())),
        ("windows.pem", format!("{odd}{own}").replace('\n', "\r\n")),
    ] {
        let path = folder.path().join(name);
        std::fs::write(&path, text).unwrap();
        let trusted = path.display().to_string();
        let server = [SERVER[0], SERVER[1], ("trustStore.location", &*trusted)];
        let (mut client, mut server) = sessions(&CLIENT, &server, "localhost");
        handshake(&mut client, &mut server).unwrap();
    }
}

#[test]
fn a_trusted_leaf_cannot_sign_other_certificates() {
    let folder = tempfile::tempdir().unwrap();
    let file = |name: &str, text: String| {
        let path = folder.path().join(name);
        std::fs::write(&path, text).unwrap();
        path.display().to_string()
    };
    let named = |name: &str| {
        let mut params = CertificateParams::default();
        params.distinguished_name = DistinguishedName::new();
        params.distinguished_name.push(DnType::CommonName, name);
        params
    };
    let (own_key, other_key) = (KeyPair::generate().unwrap(), KeyPair::generate().unwrap());
    let app = named("app");
    let own = app.self_signed(&own_key).unwrap().pem();
    let issuer = Issuer::from_params(&app, &own_key);
    let forged = named("admin").signed_by(&other_key, &issuer).unwrap().pem();
    let trusted = file("trusted.pem", own.clone());
    let own = file("own.pem", own_key.serialize_pem() + &own);
    let forged = file("forged.pem", other_key.serialize_pem() + &forged);

    let server = [SERVER[0], SERVER[1], ("trustStore.location", &*trusted)];
    let connect_with = |certificate: &str| {
        let client = [
            ("keyStore.location", certificate),
            ("trustStore.location", "authority.pem"),
        ];
        let (mut client, mut server) = sessions(&client, &server, "localhost");
        handshake(&mut client, &mut server).map(|_| server.peer())
    };
    assert_eq!(connect_with(&own).unwrap().as_deref(), Some("CN=app"));
    let error = connect_with(&forged).unwrap_err().to_string();
    assert!(
        error.contains("from an authority that is not in the trust store"),
        "{error}"
    );
}

#[test]
fn version_1_certificates_need_a_trusted_ca() {
    let old = |settings: &[(&'static str, &'static str)]| {
        let stores = [
            ("keyStore.location", "version-1.pem"),
            ("trustStore.location", "version-1-authority.pem"),
        ];
        [&stores, settings].concat()
    };
    for protocol in ["TLSv1.2", "TLSv1.3"] {
        let client = old(&[("enabledProtocols", protocol)]);
        let (mut client, mut server) = sessions(&client, &old(&[]), "localhost");
        handshake(&mut client, &mut server).unwrap();
        assert_eq!(server.peer().as_deref(), Some("CN=localhost,O=Vivarium"));
    }

    let refused = |server: &[(&str, &str)], expected: &str| {
        let (mut client, mut server) = sessions(&old(&[]), server, "localhost");
        let error = handshake(&mut client, &mut server)
            .err()
            .expect("a refusal");
        assert!(error.to_string().contains(expected), "{error}");
    };
    let other_authority = [old(&[])[0], ("trustStore.location", "authority.pem")];
    refused(
        &other_authority,
        "from an authority that is not in the trust store",
    );
    refused(
        &old(&[("crl.location", "version-1-revoked.pem")]),
        "revoked",
    );
}

#[test]
fn a_store_that_cannot_be_used_names_itself_and_the_reason() {
    let broken = [
        (
            ("keyStore.password", "wrong"),
            "server.jks: its password is wrong",
        ),
        (("keyStore.location", "gone.jks"), "gone.jks: No such file"),
        (
            ("keyStore.location", "authority.pem"),
            "it holds no private key",
        ),
        (
            ("trustStore.password", "wrong"),
            "trust.p12: its password is wrong",
        ),
        (
            ("ciphersuites", "TLS_RSA_WITH_NULL_MD5"),
            "leave ciphersuites out",
        ),
        (("enabledProtocols", "TLSv1.1"), "TLSv1.1 is not supported"),
    ];
    for (setting, expected) in broken {
        let settings = [&[setting], &SERVER[..]].concat();
        let error = Acceptor::new(&options(&settings)).expect_err(expected);
        assert!(error.to_string().contains(expected), "{error}");
    }
}

#[test]
fn a_damaged_store_is_an_error_wherever_it_is_cut_or_changed() {
    let folder = tempfile::tempdir().unwrap();
    for name in ["server.jks", "client.p12"] {
        let whole = std::fs::read(store(name)).unwrap();
        let path = folder.path().join(name);
        let read = |bytes: &[u8]| {
            std::fs::write(&path, bytes).unwrap();
            let location = path.display().to_string();
            let options = TlsOptions::read(|key| match key {
                "keyStore.location" => Some(location.clone()),
                "keyStore.password" => Some("changeit".to_owned()),
                "clientAuth" => Some("none".to_owned()),
                _ => None,
            });
            Acceptor::new(&options.unwrap()).is_ok()
        };
        assert!(read(&whole));
        for at in (0..whole.len()).step_by(37) {
            assert!(!read(&whole[..at]), "{name} cut at {at}");
            let mut changed = whole.clone();
            changed[at] ^= 0x55;
            // The changed byte may be insignificant, so only check that nothing panics.
            let _ = read(&changed);
        }
    }
}

#[test]
fn a_subject_is_written_as_java_writes_it() {
    let certificate = CertificateDer::from_pem_file(store("odd.pem")).unwrap();
    let expected = "DC=example,1.2.840.113549.1.9.1=#160d61406578616d706c652e6f7267,\
                    CN=x\\;y\\\"z\\\\,OU=a+UID=u1,O=\\ Läden\\=Co\\ ,C=DE";
    assert_eq!(subject_of(&certificate).as_deref(), Some(expected));
    assert_eq!(subject_of(b"no certificate"), None);
}

#[test]
fn no_client_or_server_of_zookeeper_begins_like_tls() {
    assert!(is_tls(0x16));
    // A 45-byte connect request, the command `srvr`, and the election port's handshake.
    for first in [0, b's', 0xff] {
        assert!(!is_tls(first));
    }
}

#[test]
fn the_cas_of_the_system_vouch_for_servers_and_only_on_request_for_clients() {
    // The system's CAs come from the environment, which a test cannot change for itself.
    let system = store("authority.pem");
    if std::env::var("SSL_CERT_FILE").ok().as_ref() != Some(&system) {
        let mut again = std::process::Command::new(std::env::current_exe().unwrap());
        let again = again
            .arg("the_cas_of_the_system")
            .env("SSL_CERT_FILE", system);
        let printed = String::from_utf8(again.output().unwrap().stdout).unwrap();
        assert!(printed.contains("ok. 1 passed"), "{printed}");
        return;
    }
    let connects = |client: &[(&str, &str)], server: &[(&str, &str)]| {
        let (mut client, mut server) = sessions(client, server, "localhost");
        handshake(&mut client, &mut server).is_ok()
    };
    assert!(connects(&CLIENT[..2], &SERVER));
    assert!(!connects(&CLIENT, &SERVER[..2]));
    let on_request = [
        SERVER[0],
        SERVER[1],
        ("trustStore.location", "authority.pem"),
    ];
    assert!(connects(&CLIENT, &on_request));
}
