//! A sans-IO observer that replicates an Apache ZooKeeper ensemble. `stages.rs` handles the
//! leader's packets.
//!
//! ```text
//! Waiting --time--> Dialling --link-> Handshake -LEADERINFO-> EpochAcked -DIFF--> Synchronising --+
//!    ^                                                             |                    ^         |
//!    +-- any error, silence, or the end of the link                +--SNAP--> Loading --+     NEWLEADER
//!                                                                                                 |
//!                                                              Serving <--UPTODATE-- Acknowledged <+
//! ```
//!
//! Transactions committed during a fuzzy snapshot arrive before `NEWLEADER` since release 3.5.5,
//! and after it in older releases, so the state is consistent only at `UPTODATE`. A new leader also
//! sends transactions that no quorum has yet, and that may still be lost. `UPTODATE` confirms them,
//! so none is output before it.

mod stages;

use crate::loading::{Loading, State};
use crate::lookup::Lookup;
use crate::packet::{Kind, Packet};
use alloc::boxed::Box;
use alloc::collections::{BTreeMap, VecDeque};
use alloc::vec::Vec;
use apache_files::{Gap, Order};
use core::time::Duration;
use jute::{DecodeError, Writer};
use zk_types::{Epoch, Identity, Instant, SessionId, Txn, TxnHeader, Zxid, mutant};
use znode_tree::{Misfit, TreeConfig};

/// The settings of an observer.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Its server ID, which must differ from that of every member.
    pub id: i64,
    /// How many addresses there are to try.
    pub servers: usize,
    /// The connect timeout.
    pub dial_within: Duration,
    /// The read timeout until the observer is serving.
    pub begin_within: Duration,
    /// The read timeout while it is serving.
    pub silence_max: Duration,
    /// The configuration for the trees that it builds.
    pub tree: TreeConfig,
}

/// An event for the observer.
#[derive(Clone, Copy, Debug)]
pub enum Input<'a> {
    /// The last dial succeeded.
    Connected,
    /// Bytes were received. They may be split at any offset.
    Bytes(&'a [u8]),
    /// The connection ended, or the dial failed.
    Disconnected,
    /// [`Observer::next_deadline`] is due. Harmless when it is not.
    Timeout,
}

/// An action or event for the caller, which must handle them in order.
#[derive(Clone, Debug)]
#[must_use]
pub enum Output {
    /// Connect to a server, then report `Connected` or `Disconnected`.
    Dial {
        /// The index into the list of addresses.
        server: usize,
    },
    /// Send to the server.
    Send(Vec<u8>),
    /// Close the connection or cancel the dial. Do not report `Disconnected`.
    Close,
    /// Replace the current state with this one.
    State(Box<State>),
    /// The next committed transaction.
    Transaction(Transaction),
    /// The observer is up to date, and clients may be served.
    Serving {
        /// The leader's epoch.
        epoch: Epoch,
    },
    /// The connection to the leader is lost. Outstanding requests will not be answered.
    Lost(Option<Fault>),
    /// The leader's reply to [`Observer::revalidate`].
    Revalidated {
        /// The session.
        session: SessionId,
        /// Whether the session may be resumed.
        is_valid: bool,
    },
    /// The oldest outstanding sync is complete: all earlier transactions have been output.
    Synced,
    /// The answer for [`Observer::looking_up`]: the znode's version, or `None` if it does not exist.
    Found(Option<i32>),
}

/// A committed transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Transaction {
    /// Session, zxid and time.
    pub header: TxnHeader,
    /// The transaction; an error for a refused request.
    pub txn: Txn,
    /// The tree's digest after the transaction, if the leader sent one.
    pub digest: Option<u64>,
}

/// Why the observer disconnected from its leader.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Fault {
    /// A malformed packet.
    #[error("it sent a packet that cannot be understood ({0})")]
    Packet(#[from] DecodeError),
    /// A malformed snapshot or transaction.
    #[error("it sent data that cannot be understood ({0})")]
    Data(#[from] apache_files::Fault),
    /// The nodes and transactions do not form a valid tree.
    #[error("it sent nodes that make no tree ({0})")]
    Tree(#[from] Misfit),
    /// Transactions are missing.
    #[error("it left transactions out: {0}")]
    Missing(#[from] Gap),
    /// A packet that is not valid in the current stage.
    #[error("it sent an unexpected packet of type {}", .0.code())]
    OutOfTurn(Kind),
    /// A release before 3.4.
    #[error("it speaks version {0:#x} of the protocol; version 0x10000 is needed")]
    Version(i32),
    /// The read timeout expired.
    #[error("it was silent for too long")]
    Silence,
    /// The leader's history lacks this observer's last transactions.
    #[error("it does not have transactions that were committed")]
    Behind,
}

/// An observer of an Apache ZooKeeper ensemble.
#[derive(Clone, Debug)]
pub struct Observer {
    settings: Settings,
    stage: Stage,
    next_server: usize,
    /// The number of consecutive failed connections.
    failures: usize,
    /// The deadline of the current stage.
    deadline: Instant,
    /// Received bytes that are not parsed yet.
    receive_buffer: Vec<u8>,
    epoch: Epoch,
    /// Whether the leader supports containers and TTL nodes. Release 3.4 does not.
    knows_containers: bool,
    /// Tracks the last accepted zxid. Resetting it to zero makes the next leader send the full
    /// state.
    order: Order,
    /// Transactions that are not committed yet.
    proposed: VecDeque<Transaction>,
    /// Transactions that are held back until `UPTODATE`.
    held: Vec<Transaction>,
    /// The sessions that were active since the last ping, with their timeouts.
    touched: BTreeMap<SessionId, i32>,
    lookup: Option<Lookup>,
    outputs: VecDeque<Output>,
}

#[derive(Clone, Debug)]
enum Stage {
    /// Pauses before the next dial.
    Waiting,
    Dialling,
    /// `OBSERVERINFO` was sent.
    Handshake,
    /// `ACKEPOCH` was sent. Waits for `DIFF`, `TRUNC` or `SNAP`.
    EpochAcked,
    /// Receives a snapshot.
    Loading(Box<Loading>),
    /// Receives the missing transactions, after the snapshot if there was one.
    Synchronising(Option<Box<Loading>>),
    /// `NEWLEADER` was acknowledged. More transactions from the time of the snapshot may follow.
    Acknowledged(Option<Box<Loading>>),
    Serving,
}

/// The initial and maximum backoff after a round of dials found no leader. Both are short, because
/// clients wait for their writes meanwhile, and a non-leader refuses the connection at once.
const BACKOFF_MIN: Duration = Duration::from_millis(50);
const BACKOFF_MAX: Duration = Duration::from_millis(200);

const SYNC_OPCODE: i32 = 9;

impl Observer {
    /// An observer without a state. It dials at the first [`Input::Timeout`].
    pub fn new(settings: Settings, now: Instant) -> Observer {
        assert!(settings.servers > 0, "there is a server to dial");
        Observer {
            settings,
            stage: Stage::Waiting,
            next_server: 0,
            failures: 0,
            deadline: now,
            receive_buffer: Vec::new(),
            epoch: Epoch(0),
            knows_containers: true,
            order: Order::behind(Zxid::ZERO),
            proposed: VecDeque::new(),
            held: Vec::new(),
            touched: BTreeMap::new(),
            lookup: None,
            outputs: VecDeque::new(),
        }
    }

    /// An observer that keeps no state, and only reports [`Output::Found`] for this znode. It
    /// then disconnects.
    pub fn looking_up(path: &'static str, settings: Settings, now: Instant) -> Observer {
        Observer {
            lookup: Some(Lookup::new(path)),
            ..Observer::new(settings, now)
        }
    }

    /// Handles one input. Drain [`Observer::poll_output`] before the next.
    pub fn handle(&mut self, now: Instant, input: Input<'_>) {
        match input {
            Input::Connected => self.send_handshake(now),
            Input::Bytes(bytes) => {
                if let Err(fault) = self.on_bytes(now, bytes) {
                    if fault == Fault::Behind {
                        self.order = Order::behind(Zxid::ZERO);
                    }
                    self.disconnect(now, Some(fault));
                } else if self.is_serving()
                    && let Some(lookup) = &self.lookup
                {
                    self.outputs.push_back(Output::Found(lookup.version));
                    self.disconnect(now, None);
                }
            }
            Input::Disconnected => self.on_disconnected(now, None),
            Input::Timeout if now < self.deadline => {}
            Input::Timeout => match self.stage {
                Stage::Waiting => self.dial(now),
                Stage::Dialling => self.disconnect(now, None),
                Stage::Handshake
                | Stage::EpochAcked
                | Stage::Loading(_)
                | Stage::Synchronising(_)
                | Stage::Acknowledged(_)
                | Stage::Serving => self.disconnect(now, Some(Fault::Silence)),
            },
        }
    }

    /// The next output, if there is one.
    pub fn poll_output(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }

    /// When [`Input::Timeout`] is due.
    pub fn next_deadline(&self) -> Instant {
        self.deadline
    }

    /// Whether requests can be forwarded to the leader.
    pub fn is_serving(&self) -> bool {
        matches!(self.stage, Stage::Serving)
    }

    /// Whether the leader supports containers and TTL nodes. An older leader closes the connection
    /// of an observer that forwards such a request.
    pub fn knows_containers(&self) -> bool {
        self.knows_containers
    }

    /// The last transaction that was output.
    pub fn last(&self) -> Zxid {
        self.order.last()
    }

    /// Disconnects, and requests the full state on the next connection. Drops any pending outputs.
    pub fn start_over(&mut self, now: Instant) {
        self.outputs.clear();
        self.order = Order::behind(Zxid::ZERO);
        self.disconnect(now, None);
    }

    /// Forwards a client's request, whose outcome is a transaction with the same session and
    /// `cxid`. A request is lost unless [`Observer::is_serving`].
    pub fn request(
        &mut self,
        (session, cxid): (SessionId, i32),
        opcode: i32,
        body: &[u8],
        identities: &[Identity],
    ) {
        let mut data = Vec::with_capacity(16 + body.len());
        let mut writer = Writer::new(&mut data);
        writer.long(session.0);
        writer.int(cxid);
        writer.int(opcode);
        writer.raw(body);
        self.send_if_serving(&Packet::new(Kind::Request, NO_ZXID, Some(&data)).of(identities));
    }

    /// Asks the leader whether a session may be resumed here, with this timeout.
    pub fn revalidate(&mut self, session: SessionId, timeout_ms: i32) {
        let mut data = Vec::new();
        write_session(session, timeout_ms, &mut data);
        self.send_if_serving(&Packet::new(Kind::Revalidate, NO_ZXID, Some(&data)));
    }

    /// Asks for [`Output::Synced`].
    pub fn sync(&mut self) {
        let mut path = Vec::new();
        Writer::new(&mut path).ustring(Some("/"));
        self.request((SessionId::NONE, 0), SYNC_OPCODE, &path, &[]);
    }

    /// Records activity on a session, to be reported in the next ping reply.
    pub fn touch(&mut self, session: SessionId, timeout_ms: i32) {
        self.touched.insert(session, timeout_ms);
    }

    fn send_if_serving(&mut self, packet: &Packet<'_>) {
        if self.is_serving() {
            self.send(packet);
        }
    }

    fn send(&mut self, packet: &Packet<'_>) {
        if let Some(Output::Send(bytes)) = self.outputs.back_mut() {
            return packet.write(bytes);
        }
        let mut bytes = Vec::new();
        packet.write(&mut bytes);
        self.outputs.push_back(Output::Send(bytes));
    }

    fn dial(&mut self, now: Instant) {
        self.stage = Stage::Dialling;
        self.deadline = now + self.settings.dial_within;
        self.outputs.push_back(Output::Dial {
            server: self.next_server,
        });
    }

    /// Ends the connection from this side.
    fn disconnect(&mut self, now: Instant, fault: Option<Fault>) {
        if !matches!(self.stage, Stage::Waiting) {
            self.outputs.push_back(Output::Close);
        }
        self.on_disconnected(now, fault);
    }

    /// Resets the connection's state, and schedules a dial to the next server.
    fn on_disconnected(&mut self, now: Instant, fault: Option<Fault>) {
        let was_serving = self.is_serving();
        if matches!(
            self.stage,
            Stage::Loading(_) | Stage::Synchronising(Some(_)) | Stage::Acknowledged(Some(_))
        ) {
            // The snapshot is discarded, so the next leader must send the full state.
            self.order = Order::behind(Zxid::ZERO);
        }
        if let Some(lookup) = &mut self.lookup {
            lookup.start_over();
            self.order = Order::behind(Zxid::ZERO);
        }
        self.stage = Stage::Waiting;
        self.receive_buffer = Vec::new();
        self.drop_proposals();
        self.touched.clear();
        self.next_server = (self.next_server + 1) % self.settings.servers;
        self.failures = if was_serving { 1 } else { self.failures + 1 };
        let rounds = self.failures / self.settings.servers;
        let pause = if self.failures.is_multiple_of(self.settings.servers) {
            let doubled = u32::try_from(rounds.saturating_sub(1)).map_or(5, |rounds| rounds.min(5));
            (BACKOFF_MIN * (1 << doubled)).min(BACKOFF_MAX)
        } else {
            Duration::ZERO
        };
        self.deadline = now + pause;
        if was_serving || fault.is_some() {
            self.outputs.push_back(Output::Lost(fault));
        }
    }

    fn drop_proposals(&mut self) {
        self.proposed.clear();
        mutant!("lost-old-proposals-applied", return);
        self.held.clear();
    }
}

/// The zxid of packets that concern no transaction.
const NO_ZXID: Zxid = Zxid(u64::MAX);

fn write_session(session: SessionId, timeout_ms: i32, out: &mut Vec<u8>) {
    let mut writer = Writer::new(out);
    writer.long(session.0);
    writer.int(timeout_ms);
}
