//! Real nodes on compio, with mutual TLS.

use std::assert_matches;
use compio::runtime::Runtime;
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use std::net::TcpListener;
use std::time::Duration;
use std::{fs, future, process};
use tempfile::TempDir;
use zab_compio::Builder;
use zab_driver::serde::{Deserialize, Serialize};
use zab_driver::{Handle, Members, ServerId, StateMachine, StopReason, timeout};

#[derive(Default, Serialize, Deserialize)]
#[serde(crate = "zab_driver::serde")]
struct Length(usize);

impl StateMachine for Length {
    type Command = String;
    type Reply = usize;

    fn apply(&mut self, text: String) -> usize {
        self.0 += text.len();
        self.0
    }
}

struct Cluster {
    home: TempDir,
    members: Members,
}

impl Cluster {
    fn new() -> Cluster {
        let home = tempfile::tempdir().unwrap();
        let write = |name, text: String| fs::write(home.path().join(name), text).unwrap();
        let (mut ca, ca_key) = (CertificateParams::default(), KeyPair::generate().unwrap());
        ca.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        ca.distinguished_name.push(DnType::CommonName, "ca");
        write("ca.pem", ca.self_signed(&ca_key).unwrap().pem());
        let (issuer, key) = (Issuer::new(ca, ca_key), KeyPair::generate().unwrap());
        let node = CertificateParams::new(["localhost".to_owned()]).unwrap();
        write("node.pem", node.signed_by(&key, &issuer).unwrap().pem());
        write("node.key", key.serialize_pem());

        let held = [(); 6].map(|()| TcpListener::bind("localhost:0").unwrap());
        let port = |index: usize| held[index].local_addr().unwrap().port();
        let members = [0, 1, 2].map(|id| format!("{id}=localhost:{}:{}", port(id), port(id + 3)));
        let members = members.join(",").parse().unwrap();
        Cluster { home, members }
    }

    fn builder(&self, node: usize) -> Builder {
        let path = |name: &str| self.home.path().join(name);
        Builder::new(
            ServerId(node as u64),
            path(&node.to_string()),
            &self.members,
        )
        .settings(|it| it.segment_bytes = 1 << 20)
        .tls(path("ca.pem"), path("node.pem"), path("node.key"))
    }

    async fn start(&self, node: usize) -> Handle<Length> {
        self.builder(node).start().await.unwrap()
    }

    async fn start_all(&self) -> [Handle<Length>; 3] {
        [
            self.start(0).await,
            self.start(1).await,
            self.start(2).await,
        ]
    }
}

fn run<T>(test: impl Future<Output = T>) -> T {
    let limited = timeout(Duration::from_secs(60), test);
    let result = Runtime::new().unwrap().block_on(limited);
    result.expect("the test hangs")
}

async fn length(node: &Handle<Length>) -> usize {
    node.read(|it| it.0).await.unwrap()
}

#[test]
fn three_nodes_fail_over_with_tls() {
    let cluster = Cluster::new();
    run(async {
        let mut nodes = cluster.start_all().await;
        for node in &nodes {
            node.submit("x".repeat(500_000)).await.unwrap();
        }
        let old = nodes[2].status().borrow().leader.unwrap().0 as usize;
        nodes[old].shutdown().await.unwrap();
        let survivor = &nodes[(old + 1) % 3];
        assert_eq!(survivor.submit("x".into()).await.unwrap(), 1_500_001);
        nodes[old] = cluster.start(old).await;
        assert_eq!(length(&nodes[old]).await, 1_500_001);
    });
}

#[test]
fn a_backup_restores_a_cluster_that_stopped_with_its_runtime() {
    let cluster = Cluster::new();
    let path = |name| cluster.home.path().join(name);
    let nodes = run(async {
        let nodes = cluster.start_all().await;
        nodes[0].submit("kept".into()).await.unwrap();
        let mut status = nodes[0].status();
        status.wait_for(|it| it.need.is_none()).await.unwrap();
        nodes[0].shutdown().await.unwrap();
        let mut copy = process::Command::new("cp");
        let copied = copy.arg("-a").args([path("0"), path("backup")]).status();
        assert!(copied.unwrap().success());
        nodes[1].submit("lost".into()).await.unwrap();
        nodes
    });
    assert_matches!(run(nodes[1].stopped()), StopReason::RuntimeGone);

    for node in ["0", "1", "2"] {
        fs::remove_dir_all(path(node)).unwrap();
    }
    fs::rename(path("backup"), path("0")).unwrap();
    cluster.builder(0).refound().unwrap();
    run(async {
        for node in &cluster.start_all().await {
            assert_eq!(length(node).await, 4);
        }
    });
}

#[test]
fn a_timeout_needs_no_tokio_runtime() {
    let never = timeout(Duration::from_millis(1), future::pending::<()>());
    assert_eq!(run(never), None);
}
