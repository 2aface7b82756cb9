//! A state machine and a cluster for the tests.

use futures::future::try_join_all;
use serde::{Deserialize, Serialize};
use std::cell::Cell;
use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::Mutex;
use std::time::{Duration, Instant};
use tempfile::TempDir;
use tokio::net::TcpSocket;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use zab_tokio::{Builder, Handle, MemberAddress, Members, Notice, ServerId, StateMachine};

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct List(pub(crate) Vec<u64>);

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Command {
    Push(u64),
    Padded(u64, String),
    Panic,
}

impl StateMachine for List {
    type Command = Command;
    /// The new length.
    type Reply = usize;

    fn apply(&mut self, command: Command) -> usize {
        match command {
            Command::Push(value) | Command::Padded(value, _) => self.0.push(value),
            Command::Panic => panic!("a bad command"),
        }
        self.0.len()
    }
}

pub(crate) type Node = Handle<List>;

/// Directories and ports for the voters and one spare node. Ids start at 0.
pub(crate) struct Cluster {
    pub(crate) home: TempDir,
    pub(crate) members: Members,
    ports: Vec<[Port; 2]>,
}

impl Cluster {
    pub(crate) fn new(voters: usize) -> Cluster {
        // Tests run at once, one for each core, and need more files than the usual limit.
        rlimit::increase_nofile_limit(u64::MAX).unwrap();
        Cluster::within_the_limit(voters)
    }

    /// Leaves the limit on open files as it is.
    pub(crate) fn within_the_limit(voters: usize) -> Cluster {
        let reserve = |_| [Port::reserve(), Port::reserve()];
        let ports: Vec<_> = (0..=voters).map(reserve).collect();
        let members = (0..voters).map(|node| (id(node), address_of(&ports[node])));
        let cluster = Cluster {
            home: tempfile::tempdir().unwrap(),
            members: members.collect(),
            ports,
        };
        if voters == 1 {
            cluster.builder(0).found().unwrap();
        }
        cluster
    }

    pub(crate) fn address(&self, node: usize) -> MemberAddress {
        address_of(&self.ports[node])
    }

    pub(crate) fn builder(&self, node: usize) -> Builder {
        let directory = self.home.path().join(node.to_string());
        Builder::new(id(node), directory, &self.members)
            .settings(|it| it.segment_bytes = 256 << 10)
            .on_notice(move |notice| println!("node {node}: {notice}"))
    }

    pub(crate) async fn start(&self, node: usize) -> Node {
        self.builder(node).start().await.unwrap()
    }

    pub(crate) async fn start_all(&self, change: impl Fn(Builder) -> Builder) -> Vec<Node> {
        let nodes = (0..self.members.len()).map(|node| change(self.builder(node)).start());
        let nodes: Vec<Node> = try_join_all(nodes).await.unwrap();
        for node in &nodes {
            values(node).await;
        }
        nodes
    }
}

/// A port that no other test gets.
struct Port {
    number: u16,
    /// Bound but not listening, so that the system gives the port to nobody else while its node is
    /// down. `None` where the node could not bind it too, as on macOS.
    _held: Option<TcpSocket>,
}

impl Port {
    fn reserve() -> Port {
        static RELEASED: Mutex<BTreeSet<u16>> = Mutex::new(BTreeSet::new());
        let bind = |port: u16| {
            let socket = TcpSocket::new_v4().unwrap();
            socket.set_reuseaddr(true).unwrap();
            socket.bind(([127, 0, 0, 1], port).into()).map(|()| socket)
        };
        loop {
            let socket = bind(0).unwrap();
            let number = socket.local_addr().unwrap().port();
            let _held = bind(number).is_ok().then_some(socket);
            if _held.is_some() || RELEASED.lock().unwrap().insert(number) {
                return Port { number, _held };
            }
        }
    }
}

fn address_of([quorum, election]: &[Port; 2]) -> MemberAddress {
    MemberAddress {
        host: "127.0.0.1".into(),
        quorum_port: quorum.number,
        election_port: election.number,
    }
}

pub(crate) fn id(node: usize) -> ServerId {
    ServerId(node as u64)
}

pub(crate) async fn values(node: &Node) -> Vec<u64> {
    node.read(|list| list.0.clone()).await.unwrap()
}

/// Pushes 0, 1, 2 and so on, and runs `work` once 50 are acknowledged. Returns how many were by then
/// and by the end.
pub(crate) async fn under_load(node: &Node, work: impl Future<Output = ()>) -> RangeInclusive<u64> {
    let (written, is_done) = (Cell::new(0), Cell::new(false));
    let push = async || {
        node.submit(Command::Push(written.get())).await.unwrap();
        written.update(|it| it + 1);
    };
    for _ in 0..50 {
        push().await;
    }
    let load = async {
        while !is_done.get() {
            push().await;
        }
    };
    tokio::join!(load, async {
        work.await;
        is_done.set(true);
    });
    50..=written.get()
}

pub(crate) async fn leader(node: &Node) -> usize {
    let mut status = node.status();
    let status = status.wait_for(|it| it.leader.is_some()).await.unwrap();
    status.leader.unwrap().0.try_into().unwrap()
}

/// The notices of the nodes that were built with [`Notices::watch`].
pub(crate) struct Notices(UnboundedSender<Notice>, UnboundedReceiver<Notice>);

impl Notices {
    pub(crate) fn new() -> Notices {
        let (sender, receiver) = unbounded_channel();
        Notices(sender, receiver)
    }

    pub(crate) fn watch(&self, builder: Builder) -> Builder {
        let sender = self.0.clone();
        builder.on_notice(move |notice| {
            println!("{notice}");
            drop(sender.send(notice));
        })
    }

    /// Skips the notices before the wanted one.
    pub(crate) async fn wait_for(&mut self, is_wanted: fn(&Notice) -> bool) -> Notice {
        loop {
            if let Some(notice) = self.1.recv().await.filter(is_wanted) {
                return notice;
            }
        }
    }
}

/// Leaves node 0 without a leader.
pub(crate) async fn stop_all_but_the_first(nodes: &[Node]) {
    for node in &nodes[1..] {
        node.shutdown().await.unwrap();
    }
    let mut status = nodes[0].status();
    status.wait_for(|it| it.leader.is_none()).await.unwrap();
}

/// Returns when the node has taken up the calls polled so far. It sends them before any later read.
#[expect(
    clippy::disallowed_methods,
    reason = "the node times its turns by the real clock"
)]
pub(crate) async fn pass_a_batch(node: &Node) {
    // Quick reads could all run in one batch, so each uses up its batch's turn. The first batch may
    // have postponed the calls.
    let use_up_the_turn = |_: &List| {
        let end = Instant::now() + Duration::from_millis(6);
        while Instant::now() < end {}
    };
    for _ in 0..2 {
        node.read_stale(use_up_the_turn).await.unwrap();
    }
}

/// Runs a test, and fails it if it hangs.
pub(crate) fn run<T>(test: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    let limited = async { tokio::time::timeout(Duration::from_secs(60), test).await };
    runtime.unwrap().block_on(limited).expect("the test hangs")
}
