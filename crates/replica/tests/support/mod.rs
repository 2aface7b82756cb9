//! Test fixtures. This file has a standalone server on an in-memory disk.
#![allow(dead_code, unused_imports, reason = "each test file uses its part")]

mod client;
mod disk;
mod ensemble;
mod raw;
mod requests;

pub(crate) use client::*;
pub(crate) use disk::*;
pub(crate) use ensemble::*;
pub(crate) use raw::*;
pub(crate) use requests::*;

use replica::io::{Input, Output};
use replica::{Config, ConnId, Facts, FourLetterWords, Notice, Replica, Settings};
use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;
use std::time::Duration;
use wal::{Disk, DiskTask};
use zab_core::LinkId;
use zk_proto::Request;
use zk_types::{Instant, ServerId, SessionId, WallTime};

/// A standalone server with its disk and its sent bytes.
pub(crate) struct Standalone {
    pub(crate) replica: Replica,
    pub(crate) disk: MemoryDisk,
    tasks: VecDeque<DiskTask>,
    /// How long each sync takes, and how many there have been.
    pub(crate) sync_time: Duration,
    pub(crate) syncs: usize,
    pub(crate) now: Instant,
    pub(crate) sent: BTreeMap<ConnId, Vec<u8>>,
    pub(crate) closed: Vec<ConnId>,
    pub(crate) notices: Vec<Notice>,
    pub(crate) evicted: Vec<Result<(), replica::io::EvictError>>,
    /// Kerberos tokens of clients.
    pub(crate) tokens: VecDeque<replica::KerberosToken>,
    /// The last dialled link, and the bytes sent to peers. Only a migrating server has any.
    pub(crate) dialled: Option<LinkId>,
    pub(crate) to_peers: Vec<u8>,
    next_conn: u64,
}

pub(crate) fn config() -> Config {
    Config {
        tick: Duration::from_millis(2_000),
        sync_limit: 5,
        session_timeout_min: Duration::from_millis(4_000),
        session_timeout_max: Duration::from_millis(40_000),
        snapshot_txns: 100_000,
        snapshot_nodes_per_txn: 0,
        fetch_nodes_min: 0,
        snapshot_log_bytes: 0,
        segment_bytes: 1 << 20,
        window_bytes_max: 1 << 20,
        backlog_bytes_max: 16 << 20,
        chunk_bytes: 1 << 16,
        four_letter_words: FourLetterWords::All,
        extended_types: true,
        facts: Facts {
            version: "3.9.5-test, built on 01/01/2026 00:00 UTC".into(),
            ..Facts::default()
        },
        seed: [7; 32],
        ..Config::new(ServerId(1))
    }
}

impl Standalone {
    pub(crate) fn start() -> Self {
        Standalone::start_on(MemoryDisk::default(), config())
    }

    pub(crate) fn start_on(disk: MemoryDisk, config: impl Into<Settings>) -> Self {
        Standalone::start_at(Instant::from_millis(1_000), disk, config)
    }

    pub(crate) fn start_at(
        now: Instant,
        mut disk: MemoryDisk,
        config: impl Into<Settings>,
    ) -> Self {
        let replica = Replica::start(config, &mut disk, now, wall(now)).expect("it starts");
        let mut server = Standalone {
            replica,
            disk,
            tasks: VecDeque::new(),
            sync_time: Duration::ZERO,
            syncs: 0,
            now,
            sent: BTreeMap::new(),
            closed: Vec::new(),
            notices: Vec::new(),
            evicted: Vec::new(),
            tokens: VecDeque::new(),
            dialled: None,
            to_peers: Vec::new(),
            next_conn: 0,
        };
        server.poll_outputs();
        server.run();
        server
    }

    /// The disk of a server that is killed now.
    pub(crate) fn into_disk(self) -> MemoryDisk {
        self.disk
    }

    /// Crashes, and restarts from the disk.
    pub(crate) fn restart(self, config: Config) -> Self {
        Standalone::start_on(self.disk, config)
    }

    pub(crate) fn input(&mut self, input: Input<'_>) {
        self.replica.step(self.now, wall(self.now), input);
        self.poll_outputs();
    }

    /// The next notice, apart from those about the role and the protocol.
    pub(crate) fn next_notice(&mut self) -> Option<Notice> {
        let index = self.notices.iter().position(|notice| !is_routine(notice))?;
        Some(self.notices.remove(index))
    }

    /// Ends the batch and runs the disk until nothing is left to do.
    pub(crate) fn run(&mut self) {
        let mut rounds = 0..1_000_000;
        loop {
            assert!(
                rounds.next().is_some(),
                "the server never runs out of disk tasks"
            );
            let due = self.replica.next_deadline();
            if due.is_some_and(|due| due <= self.now) {
                self.input(Input::Timeout);
            }
            self.input(Input::BatchEnd);
            let Some(task) = self.tasks.pop_front() else {
                return;
            };
            let Ok(bytes) = self.disk.run(&task.op);
            if matches!(task.op, wal::DiskOp::Sync { .. }) {
                self.now += self.sync_time;
                self.syncs += 1;
            }
            if let Some(id) = task.id {
                self.input(Input::DiskDone { id, bytes });
            }
        }
    }

    /// Advances the clock, and fires every timeout on the way.
    pub(crate) fn advance(&mut self, time: Duration) {
        let until = self.now + time;
        let mut rounds = 0..1_000_000;
        while let Some(at) = self.replica.next_deadline().filter(|at| *at <= until) {
            assert!(rounds.next().is_some(), "the deadline never moves on");
            self.now = self.now.max(at);
            self.input(Input::Timeout);
            self.run();
        }
        self.now = until;
    }

    pub(crate) fn connect_raw(&mut self) -> ConnId {
        self.next_conn += 1;
        let conn = ConnId(self.next_conn);
        self.input(Input::ClientConnected {
            conn,
            ip: IpAddr::from([127, 0, 0, 1]),
            port: 4711,
        });
        conn
    }

    pub(crate) fn connect(&mut self) -> Client {
        self.connect_as(SessionId::NONE, &[0; 16])
            .expect("a new session is granted")
    }

    /// Sends a connect request, and returns the response. It is empty if the server just closes the
    /// connection.
    pub(crate) fn handshake(&mut self, session: SessionId, password: &[u8]) -> (ConnId, Vec<u8>) {
        let conn = self.connect_raw();
        let bytes = connect_request(session, password);
        (conn, self.send(conn, &bytes))
    }

    /// A client with a session, or `None` when the session was refused.
    pub(crate) fn connect_as(&mut self, session: SessionId, password: &[u8]) -> Option<Client> {
        let (conn, sent) = self.handshake(session, password);
        Client::from_response(conn, &sent)
    }

    /// Delivers a client's bytes, without ending the batch.
    pub(crate) fn deliver(&mut self, conn: ConnId, bytes: &[u8]) {
        self.input(Input::ClientBytes { conn, bytes });
    }

    /// Reports that a client's socket has accepted this many bytes.
    pub(crate) fn report_sent(&mut self, conn: ConnId, bytes: usize) {
        self.input(Input::ClientSent { conn, bytes });
    }

    /// Delivers bytes as one batch, runs until idle, and returns the server's output.
    pub(crate) fn send(&mut self, conn: ConnId, bytes: &[u8]) -> Vec<u8> {
        self.input(Input::ClientBytes { conn, bytes });
        self.run();
        self.sent.remove(&conn).unwrap_or_default()
    }

    /// Sends one request, runs until idle, and returns the received frames.
    pub(crate) fn ask(&mut self, client: &mut Client, request: &Request<'_>) -> Vec<Received> {
        let bytes = client.encode(request);
        let sent = self.send(client.conn, &bytes);
        client.decode(&sent)
    }

    #[track_caller]
    pub(crate) fn assert_ok(&mut self, client: &mut Client, request: &Request<'_>) {
        self.assert_code(client, request, 0);
    }

    /// Sends a request, and asserts that the first frame received is a reply with this error code.
    #[track_caller]
    pub(crate) fn assert_code(&mut self, client: &mut Client, request: &Request<'_>, code: i32) {
        assert_eq!(self.ask(client, request)[0].err(), code);
    }

    /// The error codes of the replies since the last call.
    pub(crate) fn receive_codes(&mut self, client: &mut Client) -> Vec<i32> {
        self.receive(client).iter().map(Received::err).collect()
    }

    pub(crate) fn four_letters(&mut self, word: &str) -> String {
        let conn = self.connect_raw();
        String::from_utf8(self.send(conn, word.as_bytes())).expect("text")
    }

    /// The frames sent to the client since the last call.
    pub(crate) fn receive(&mut self, client: &mut Client) -> Vec<Received> {
        let sent = self.sent.remove(&client.conn).unwrap_or_default();
        client.decode(&sent)
    }

    fn poll_outputs(&mut self) {
        let mut rounds = 0..1_000_000;
        while let Some(output) = self.replica.poll() {
            assert!(rounds.next().is_some(), "the outputs never end");
            match output {
                Output::ClientSend { conn, bytes } => {
                    self.sent.entry(conn).or_default().extend_from_slice(&bytes);
                }
                Output::ClientClose { conn } | Output::ClientCut { conn } => {
                    self.closed.push(conn);
                }
                Output::Disk(task) => self.tasks.push_back(task),
                Output::Notice(notice) => self.notices.push(notice),
                Output::Evicted { outcome, .. } => self.evicted.push(outcome),
                Output::PeerDial { link, .. } => self.dialled = Some(link),
                Output::PeerSend { bytes, .. } => self.to_peers.extend_from_slice(&bytes),
                Output::ClientKerberos(token) => self.tokens.push_back(token),
                Output::ClientReading { .. } | Output::PeerClose { .. } | _ => {}
            }
        }
    }
}

pub(crate) fn is_history_conflict(notice: &Notice) -> bool {
    matches!(notice, Notice::PeerRejected { why, .. } if why.contains("has history"))
}

fn is_routine(notice: &Notice) -> bool {
    !is_history_conflict(notice)
        && matches!(
            notice,
            Notice::Role(_)
                | Notice::Note(_)
                | Notice::SnapshotTaken { .. }
                | Notice::PeerRejected { .. }
        )
}

pub(crate) fn wall(now: Instant) -> WallTime {
    WallTime(1_700_000_000_000 + i64::try_from(now.as_millis()).expect("it fits"))
}
