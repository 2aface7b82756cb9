//! Mutual TLS.

use crate::cluster::{Cluster, Command, List, Node, run, values};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use std::fs;
use std::path::PathBuf;
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use zab_tokio::{Builder, Notice, StartError};

struct Ca {
    path: PathBuf,
    issuer: Issuer<'static, KeyPair>,
}

impl Ca {
    fn new(cluster: &Cluster, name: &str) -> Ca {
        let (mut params, key) = (CertificateParams::default(), KeyPair::generate().unwrap());
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name.push(DnType::CommonName, name);
        let path = cluster.home.path().join(name);
        fs::write(&path, params.self_signed(&key).unwrap().pem()).unwrap();
        let issuer = Issuer::new(params, key);
        Ca { path, issuer }
    }

    /// Gives a node a certificate from this CA for `host`.
    fn issue(&self, builder: Builder, host: &str, trusted: &Ca) -> Builder {
        let key = KeyPair::generate().unwrap();
        let params = CertificateParams::new([host.to_owned()]).unwrap();
        let certificate = params.signed_by(&key, &self.issuer).unwrap();
        let name = rand::random::<u64>();
        let [pem, private] =
            ["pem", "key"].map(|it| self.path.with_extension(format!("{name}.{it}")));
        fs::write(&pem, certificate.pem()).unwrap();
        fs::write(&private, key.serialize_pem()).unwrap();
        builder.tls(&trusted.path, pem, private)
    }
}

/// Starts a node, and returns the messages of its failed connections.
async fn start(builder: Builder) -> (Node, mpsc::UnboundedReceiver<String>) {
    let (sender, failures) = mpsc::unbounded_channel();
    let builder = builder.on_notice(move |notice| {
        println!("{notice}");
        if matches!(
            notice,
            Notice::ConnectionFailed { .. } | Notice::Omitted { .. }
        ) {
            let _ = sender.send(notice.to_string());
        }
    });
    (builder.start().await.unwrap(), failures)
}

async fn wait_for(failures: &mut mpsc::UnboundedReceiver<String>, text: &str) {
    while !failures.recv().await.unwrap().contains(text) {}
}

#[test]
fn nodes_replicate_over_tls_despite_silent_connections() {
    run(async {
        let cluster = Cluster::new(3);
        let ca = Ca::new(&cluster, "ca");
        let (mut nodes, mut silent) = (Vec::new(), Vec::new());
        for node in 0..3 {
            nodes.push(
                start(ca.issue(cluster.builder(node), "127.0.0.1", &ca))
                    .await
                    .0,
            );
            let address = ("127.0.0.1", cluster.address(node).election_port);
            for _ in 0..70 {
                silent.push(TcpStream::connect(address).await.unwrap());
            }
        }
        for (value, node) in (0..).zip(&nodes) {
            node.submit(Command::Padded(value, "x".repeat(900_000)))
                .await
                .unwrap();
        }
        for node in &nodes {
            assert_eq!(values(node).await, [0, 1, 2]);
        }
    });
}

#[test]
fn a_certificate_of_another_ca_is_refused_in_both_directions() {
    run(async {
        let cluster = Cluster::new(2);
        let (ca, other) = (Ca::new(&cluster, "ca"), Ca::new(&cluster, "other"));
        let (node, mut failures) = start(ca.issue(cluster.builder(0), "127.0.0.1", &ca)).await;
        let _impostor = start(other.issue(cluster.builder(1), "127.0.0.1", &ca)).await;
        for side in ["client", "server"] {
            let text = format!("the certificate of the {side} comes from an authority that is not");
            wait_for(&mut failures, &text).await;
        }
        assert_eq!(node.status().borrow().leader, None);
    });
}

#[test]
fn a_dialled_certificate_must_name_its_host() {
    run(async {
        let cluster = Cluster::new(2);
        let ca = Ca::new(&cluster, "ca");
        let (_node, mut failures) = start(ca.issue(cluster.builder(0), "127.0.0.1", &ca)).await;
        let _misnamed = start(ca.issue(cluster.builder(1), "other.example", &ca)).await;
        wait_for(&mut failures, "not for 127.0.0.1").await;
    });
}

#[test]
fn a_plain_text_peer_is_refused() {
    run(async {
        let cluster = Cluster::new(2);
        let ca = Ca::new(&cluster, "ca");
        let (node, mut failures) = start(ca.issue(cluster.builder(0), "127.0.0.1", &ca)).await;
        let _plain = cluster.start(1).await;
        wait_for(&mut failures, "the client does not speak TLS").await;
        wait_for(&mut failures, "incoming connections that were not reported").await;
        assert_eq!(node.status().borrow().leader, None);
    });
}

#[test]
fn a_missing_certificate_fails_the_start() {
    run(async {
        let cluster = Cluster::new(1);
        let missing = cluster.home.path().join("missing.pem");
        let builder = cluster.builder(0).tls(&missing, &missing, &missing);
        let error = builder.start::<List>().await.unwrap_err();
        assert!(matches!(error, StartError::Tls(_)) && error.to_string().contains("missing.pem"));
    });
}
