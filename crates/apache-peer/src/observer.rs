//! The observer's machine. `stages.rs` has what the leader may say when.
//!
//! ```text
//! Waiting --time--> Dialling --link-> Handshake --LEADERINFO--> Planned --DIFF--> Synchronising --+
//!    ^                                                             |                    ^         |
//!    +-- any error, silence, or the end of the link                +--SNAP--> Loading --+     NEWLEADER
//!                                                                                                 |
//!                                                              Serving <--UPTODATE-- Acknowledged <+
//! ```
//!
//! What was committed while the leader wrote a snapshot, and may be in it, comes before `NEWLEADER` since release 3.5.5 and
//! behind it before. So the state is whole at `UPTODATE`. A new leader also sends transactions that no quorum has yet, and
//! that may be lost with this leader. `UPTODATE` comes once a quorum has them, so nothing is given out before.

mod stages;

use crate::loading::{Loading, State};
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
    /// The number it states. No member of the ensemble may have it.
    pub id: i64,
    /// How many addresses there are to try.
    pub servers: usize,
    /// How long a dial may take.
    pub dial_within: Duration,
    /// How long the leader may be silent before the observer serves.
    pub begin_within: Duration,
    /// How long the leader may be silent afterwards.
    pub silence_max: Duration,
    /// How trees behave that the leader sends.
    pub tree: TreeConfig,
}

/// Everything the world can tell an observer.
#[derive(Clone, Copy, Debug)]
pub enum Input<'a> {
    /// The server that was dialled last accepted.
    Connected,
    /// Bytes came, cut anywhere.
    Bytes(&'a [u8]),
    /// The connection ended, or the dial failed.
    Disconnected,
    /// [`Observer::next_deadline`] is due. Harmless when it is not.
    Timeout,
}

/// Everything an observer asks of the world, in the order it must happen.
#[derive(Clone, Debug)]
#[must_use]
pub enum Output {
    /// Dial a server, by its place among the addresses; answered by `Connected` or `Disconnected`.
    Dial {
        /// Which.
        server: usize,
    },
    /// Send to the server.
    Send(Vec<u8>),
    /// Close the connection, or give the dial up. Not answered by `Disconnected`.
    Close,
    /// This state takes the place of the present one.
    State(Box<State>),
    /// The next committed transaction.
    Transaction(Transaction),
    /// Everything committed is here: clients may be served.
    Serving {
        /// The leader's epoch.
        epoch: Epoch,
    },
    /// The leader is gone. Open requests will not be answered.
    Lost(Option<Fault>),
    /// Whether a session may go on here.
    Revalidated {
        /// The session.
        session: SessionId,
        /// Whether it may.
        is_valid: bool,
    },
    /// Everything before the oldest open sync has been given out.
    Synced,
}

/// A committed transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Transaction {
    /// Session, zxid and time.
    pub header: TxnHeader,
    /// The transaction; an error for a refused request.
    pub txn: Txn,
    /// The digest of the tree behind it, if the leader states one.
    pub digest: Option<u64>,
}

/// Why the observer left its leader.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Fault {
    /// Bytes that are no packet.
    #[error("it sent a packet that cannot be understood ({0})")]
    Packet(#[from] DecodeError),
    /// A snapshot or a transaction that is not one of Apache's.
    #[error("it sent data that cannot be understood ({0})")]
    Data(#[from] apache_files::Fault),
    /// Nodes and transactions that make no tree.
    #[error("it sent nodes that make no tree ({0})")]
    Tree(#[from] Misfit),
    /// Transactions are missing.
    #[error("it left transactions out: {0}")]
    Missing(#[from] Gap),
    /// A packet out of turn.
    #[error("it sent an unexpected packet of type {}", .0.code())]
    OutOfTurn(Kind),
    /// A release before 3.4.
    #[error("it speaks version {0:#x} of the protocol; version 0x10000 is needed")]
    Version(i32),
    /// Nothing was heard for too long.
    #[error("it was silent for too long")]
    Silence,
    /// The leader's history lacks this observer's last transactions.
    #[error("it does not have transactions that were committed")]
    Behind,
}

/// An observer of an ensemble of Apache's.
#[derive(Clone, Debug)]
pub struct Observer {
    settings: Settings,
    stage: Stage,
    /// The server that is dialled next.
    next: usize,
    /// Connections in a row that came to nothing.
    failures: usize,
    /// When the present stage is over, whatever the leader does.
    until: Instant,
    /// What came and is not read yet.
    unread: Vec<u8>,
    /// The epoch of the leader.
    epoch: Epoch,
    /// Whether the leader knows containers, and nodes with a time to live: release 3.4 does not.
    knows_containers: bool,
    /// The last transaction of the state that was given out.
    order: Order,
    /// Transactions that are not committed yet.
    proposed: VecDeque<Transaction>,
    /// Transactions that are given out once the leader certainly leads.
    held: Vec<Transaction>,
    /// Sessions that were heard from since the last ping, with their timeouts.
    touched: BTreeMap<SessionId, i32>,
    outputs: VecDeque<Output>,
}

#[derive(Clone, Debug)]
enum Stage {
    /// Pauses before the next dial.
    Waiting,
    Dialling,
    /// `OBSERVERINFO` was sent.
    Handshake,
    /// `ACKEPOCH` was sent.
    Planned,
    /// A snapshot comes.
    Loading(Box<Loading>),
    /// Missing transactions come, behind a snapshot if the leader sent one.
    Synchronising(Option<Box<Loading>>),
    /// `NEWLEADER` is acknowledged. More of what came while the leader wrote the snapshot may follow.
    Acknowledged(Option<Box<Loading>>),
    Serving,
}

/// First and longest pause after no server of the list led. Clients wait for their writes meanwhile, and a server that does
/// not lead refuses a dial at once.
const PAUSE: (Duration, Duration) = (Duration::from_millis(50), Duration::from_millis(200));

const SYNC: i32 = 9;

impl Observer {
    /// An observer without a state. It dials at the first [`Input::Timeout`].
    pub fn new(settings: Settings, now: Instant) -> Observer {
        assert!(settings.servers > 0, "there is a server to dial");
        Observer {
            settings,
            stage: Stage::Waiting,
            next: 0,
            failures: 0,
            until: now,
            unread: Vec::new(),
            epoch: Epoch(0),
            knows_containers: true,
            order: Order::behind(Zxid::ZERO),
            proposed: VecDeque::new(),
            held: Vec::new(),
            touched: BTreeMap::new(),
            outputs: VecDeque::new(),
        }
    }

    /// Takes one input. The caller drains [`Observer::poll_output`] before the next.
    pub fn handle(&mut self, now: Instant, input: Input<'_>) {
        match input {
            Input::Connected => self.send_handshake(now),
            Input::Bytes(bytes) => {
                if let Err(fault) = self.take(now, bytes) {
                    if fault == Fault::Behind {
                        self.order = Order::behind(Zxid::ZERO);
                    }
                    self.leave(now, Some(fault));
                }
            }
            Input::Disconnected => self.fail(now, None),
            Input::Timeout if now < self.until => {}
            Input::Timeout => match self.stage {
                Stage::Waiting => self.dial(now),
                Stage::Dialling => self.leave(now, None),
                Stage::Handshake
                | Stage::Planned
                | Stage::Loading(_)
                | Stage::Synchronising(_)
                | Stage::Acknowledged(_)
                | Stage::Serving => self.leave(now, Some(Fault::Silence)),
            },
        }
    }

    /// The next output, if there is one.
    pub fn poll_output(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }

    /// When [`Input::Timeout`] is due.
    pub fn next_deadline(&self) -> Instant {
        self.until
    }

    /// Whether the leader takes requests.
    pub fn is_serving(&self) -> bool {
        matches!(self.stage, Stage::Serving)
    }

    /// Whether the leader knows requests for containers and for nodes with a time to live. Another leader would end the
    /// connection of an observer that forwards one.
    pub fn knows_containers(&self) -> bool {
        self.knows_containers
    }

    /// The last transaction that was given out.
    pub fn last(&self) -> Zxid {
        self.order.last()
    }

    /// Leaves the leader, and takes a whole state from the next one. Outputs that were not taken are dropped.
    pub fn start_over(&mut self, now: Instant) {
        self.outputs.clear();
        self.order = Order::behind(Zxid::ZERO);
        self.leave(now, None);
    }

    /// Forwards a client's request, whose outcome is a transaction with the same session and `cxid`. A request
    /// is lost unless [`Observer::is_serving`].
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
        self.ask(&Packet::new(Kind::Request, NOTHING, Some(&data)).of(identities));
    }

    /// Asks whether a session may go on here, with this timeout.
    pub fn revalidate(&mut self, session: SessionId, timeout_ms: i32) {
        let mut data = Vec::new();
        write_session(session, timeout_ms, &mut data);
        self.ask(&Packet::new(Kind::Revalidate, NOTHING, Some(&data)));
    }

    /// Asks for [`Output::Synced`].
    pub fn sync(&mut self) {
        let mut path = Vec::new();
        Writer::new(&mut path).ustring(Some("/"));
        self.request((SessionId::NONE, 0), SYNC, &path, &[]);
    }

    /// The client of a session was heard from; the leader is told with the next ping.
    pub fn touch(&mut self, session: SessionId, timeout_ms: i32) {
        self.touched.insert(session, timeout_ms);
    }

    fn ask(&mut self, packet: &Packet<'_>) {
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
        self.until = now + self.settings.dial_within;
        self.outputs.push_back(Output::Dial { server: self.next });
    }

    /// Ends the connection from this side.
    fn leave(&mut self, now: Instant, why: Option<Fault>) {
        if !matches!(self.stage, Stage::Waiting) {
            self.outputs.push_back(Output::Close);
        }
        self.fail(now, why);
    }

    /// The connection is over: another server may lead.
    fn fail(&mut self, now: Instant, why: Option<Fault>) {
        let was_serving = self.is_serving();
        if matches!(
            self.stage,
            Stage::Loading(_) | Stage::Synchronising(Some(_)) | Stage::Acknowledged(Some(_))
        ) {
            // The snapshot was not given out.
            self.order = Order::behind(Zxid::ZERO);
        }
        self.stage = Stage::Waiting;
        self.unread = Vec::new();
        self.proposed.clear();
        mutant!("lost-old-proposals-applied", self.held.clear(), ());
        self.touched.clear();
        self.next = (self.next + 1) % self.settings.servers;
        self.failures = if was_serving { 1 } else { self.failures + 1 };
        let rounds = self.failures / self.settings.servers;
        let pause = if self.failures.is_multiple_of(self.settings.servers) {
            let doubled = u32::try_from(rounds.saturating_sub(1)).map_or(5, |rounds| rounds.min(5));
            (PAUSE.0 * (1 << doubled)).min(PAUSE.1)
        } else {
            Duration::ZERO
        };
        self.until = now + pause;
        if was_serving || why.is_some() {
            self.outputs.push_back(Output::Lost(why));
        }
    }
}

/// The zxid of packets that concern no transaction.
const NOTHING: Zxid = Zxid(u64::MAX);

fn write_session(session: SessionId, timeout_ms: i32, out: &mut Vec<u8>) {
    let mut writer = Writer::new(out);
    writer.long(session.0);
    writer.int(timeout_ms);
}
