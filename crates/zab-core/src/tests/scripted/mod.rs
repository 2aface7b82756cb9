//! Tests of a single server, in which the test plays its peers and its disk.

mod allowance;
mod amnesiacs;
mod at_follower;
mod at_leader;
mod batches;
mod changing_members;
mod contract;
mod embedding;
mod heartbeats;
mod history;
mod masters;
mod observers;
mod roles;
mod startup;
mod timeouts;
mod timers;
mod voter_states;
mod voters;

use crate::handshake::Handshake;
use crate::history::History;
use crate::interface::{CloseReason, LinkId, Recovered, Ticket};
use crate::io::{Input, Output};
use crate::message::Message;
use crate::quorum::QuorumRule;
use crate::settings::{Ensemble, Settings};
use crate::tests::{bound, select};
use crate::zab::Zab;
use core::time::Duration;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;
use std::vec::Vec;
use zk_types::{
    Bytes, Chain, Epoch, EpochSegments, Instant, Membership, Promise, Record, RecordBody, ServerId,
    Standing, Zxid,
};

const TICK: Duration = Duration::from_millis(100);

fn z(epoch: u32, counter: u32) -> Zxid {
    Zxid::new(Epoch(epoch), counter)
}

fn config(me: u64, voters: u64) -> Settings {
    let voters = QuorumRule::majority((1..=voters).map(ServerId));
    Settings {
        tick: TICK,
        init_limit: 10,
        sync_limit: 5,
        finalize_wait: Duration::from_millis(20),
        notification_interval: (Duration::from_millis(20), Duration::from_millis(200)),
        window_bytes_max: 1 << 20,
        chunk_bytes: 16,
        learner_backlog_bytes_max: 1 << 20,
        counter_max: 1000,
        ..Settings::recommended(ServerId(me), Ensemble::Voters(voters), History::default())
    }
}

fn member_of(me: u64, members: &Membership) -> Settings {
    Settings {
        ensemble: Ensemble::Members(members.clone()),
        ..config(me, 1)
    }
}

/// A log of these records, and the chain at its end.
fn records(zxids: &[Zxid]) -> (Vec<Record>, Chain) {
    let mut chain = Chain::default();
    let mut records = Vec::new();
    for zxid in zxids {
        let record = record(chain, *zxid);
        chain = record.chain;
        records.push(record);
    }
    (records, chain)
}

fn record(chain: Chain, zxid: Zxid) -> Record {
    let body = if zxid.is_marker() {
        RecordBody::Marker
    } else {
        RecordBody::Txn(Bytes::from([1; 8]))
    };
    Record::new(chain, zxid, Zxid::ZERO, body)
}

fn segments_of(zxids: &[Zxid]) -> EpochSegments {
    let mut segments = EpochSegments::new();
    zxids.iter().for_each(|zxid| segments.push(*zxid));
    segments
}

fn promise(epoch: u32, standing: Standing) -> Promise {
    Promise {
        accepted: Epoch(epoch),
        standing,
    }
}

fn recovered(zxids: &[Zxid], promise: Promise) -> Recovered {
    Recovered {
        promise,
        base: None,
        records: records(zxids).0,
        committed: Zxid::ZERO,
    }
}

/// Whether writes complete at once, or wait for the test.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Disk {
    Works,
    Hangs,
}

#[derive(Clone)]
struct Machine {
    zab: Zab,
    now: Instant,
    disk: Disk,
    /// The number of writes removed by `pop_write`.
    writes: usize,
    /// The outputs that the test has not consumed.
    outputs: Vec<Output>,
}

impl Machine {
    fn new(config: Settings, recovered: Recovered) -> Self {
        let now = Instant::from_millis(1000);
        let rng = ChaCha8Rng::seed_from_u64(1);
        let mut machine = Machine {
            zab: Zab::start(config, recovered, rng, now),
            now,
            disk: Disk::Works,
            writes: 0,
            outputs: Vec::new(),
        };
        machine.drain();
        machine
    }

    fn step(&mut self, input: Input) {
        self.zab.step(self.now, input);
        self.drain();
    }

    /// Proposes a transaction in a batch of its own.
    fn propose(&mut self, payload: &[u8]) {
        let payload = payload.into();
        self.step(Input::Propose { payload });
        self.step(Input::BatchEnd);
    }

    fn recv(&mut self, link: LinkId, message: Message) {
        self.step(Input::Message { link, message });
    }

    /// Makes the server act as if it had elected `leader`.
    fn suggest(&mut self, leader: u64) {
        let leader = ServerId(leader);
        self.step(Input::Suggest { leader });
    }

    /// Elects server 1, and completes the first dial to it.
    fn connect_to_leader(&mut self) -> LinkId {
        self.suggest(1);
        let (link, peer) = (LinkId(1), ServerId(1));
        self.step(Input::Connected { link, peer });
        link
    }

    fn wait(&mut self, time: Duration) {
        self.now += time;
    }

    fn drain(&mut self) {
        let mut turn = bound("the outputs or the writes never end");
        loop {
            turn();
            if let Some(output) = self.zab.poll() {
                if !matches!(output, Output::Members { .. }) {
                    self.outputs.push(output);
                }
            } else if self.disk == Disk::Works
                && let Some(ticket) = self.pop_write()
            {
                self.zab.step(self.now, Input::Persisted { ticket });
            } else {
                return;
            }
        }
    }

    /// Removes the oldest pending write from the outputs, and returns its ticket.
    fn pop_write(&mut self) -> Option<Ticket> {
        let write = |output: &Output| {
            if let Output::WritePromise { ticket, .. }
            | Output::WriteHistory { ticket, .. }
            | Output::AppendBatch { ticket, .. }
            | Output::Truncate { ticket, .. } = output
            {
                Some(*ticket)
            } else {
                None
            }
        };
        let at = self
            .outputs
            .iter()
            .position(|output| write(output).is_some())?;
        self.writes += 1;
        write(&self.outputs.remove(at))
    }

    fn take_outputs(&mut self) -> Vec<Output> {
        core::mem::take(&mut self.outputs)
    }

    /// Consumes all outputs, and returns the messages among them.
    fn messages(&mut self) -> Vec<Message> {
        select!(self.take_outputs(), Output::Send { message, .. } => message)
    }

    fn closed(&mut self) -> Vec<(LinkId, CloseReason)> {
        select!(self.take_outputs(), Output::Close { link, why } => (link, why))
    }

    /// Delivers `message` to a copy of the server, and returns the reason if that closes the link.
    fn close_reason(&self, link: LinkId, message: Message) -> Option<CloseReason> {
        let mut copy = self.clone();
        copy.take_outputs();
        copy.recv(link, message);
        let closed = copy.closed();
        closed.iter().find(|(l, _)| *l == link).map(|(_, why)| *why)
    }
}
