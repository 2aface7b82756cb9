//! Runs an observer against a scripted leader.

use crate::{Fault, Input, Kind, Observer, Output, Packet, Settings};
use apache_files::{SnapshotWriter, write_transaction};
use core::assert_matches;
use core::time::Duration;
use std::vec::Vec;
use zk_types::{
    Acl, CreateTxn, Epoch, Instant, NodeKind, SessionId, StoredStat, Txn, TxnHeader, WallTime, Zxid,
};
use znode_tree::TreeConfig;

const EPOCH: Zxid = Zxid(5 << 32);

fn at(counter: u32) -> Zxid {
    Zxid::new(Epoch(5), counter)
}

struct Harness {
    observer: Observer,
    now: Instant,
    /// The outputs for the last input, except packets, which are in `sent`.
    outputs: Vec<Output>,
    sent: Vec<Sent>,
}

struct Sent {
    kind: Kind,
    zxid: Zxid,
    data: Vec<u8>,
}

impl Harness {
    /// An observer that has connected to the second of two servers, after the first refused.
    fn connected() -> Harness {
        let settings = Settings {
            id: 77,
            servers: 2,
            dial_within: Duration::from_secs(1),
            begin_within: Duration::from_secs(10),
            silence_max: Duration::from_secs(5),
            tree: TreeConfig::new([1, 2]),
        };
        let now = Instant::from_millis(1_000);
        let mut harness = Harness {
            observer: Observer::new(settings, now),
            now,
            outputs: Vec::new(),
            sent: Vec::new(),
        };
        harness.handle(Input::Timeout);
        assert_matches!(harness.outputs[..], [Output::Dial { server: 0 }]);
        harness.handle(Input::Disconnected);
        harness.handle(Input::Timeout);
        assert_matches!(harness.outputs[..], [Output::Dial { server: 1 }]);
        harness.handle(Input::Connected);
        harness
    }

    fn handle(&mut self, input: Input<'_>) {
        self.outputs.clear();
        self.sent.clear();
        self.observer.handle(self.now, input);
        let mut rounds = 0..10_000;
        while let Some(output) = self.observer.poll_output() {
            assert!(rounds.next().is_some(), "the outputs never end");
            if let Output::Send(bytes) = &output {
                let mut rest = &bytes[..];
                while let Some(packet) = Packet::read(&mut rest).unwrap() {
                    let data = packet.data.unwrap_or_default().to_vec();
                    let Packet { kind, zxid, .. } = packet;
                    self.sent.push(Sent { kind, zxid, data });
                }
            } else {
                self.outputs.push(output);
            }
        }
    }

    fn receive(&mut self, packets: &[(Kind, Zxid, &[u8])]) {
        let mut bytes = Vec::new();
        for (kind, zxid, data) in packets {
            Packet::new(*kind, *zxid, Some(data)).write(&mut bytes);
        }
        self.handle(Input::Bytes(&bytes));
    }

    /// Receives a fuzzy snapshot that was begun at the first transaction and already reflects the
    /// second.
    fn load(&mut self) {
        let version = 0x1_0000_i32.to_be_bytes();
        self.receive(&[(Kind::LeaderInfo, EPOCH, &version)]);
        assert_eq!(self.sent[0].kind, Kind::AckEpoch);
        let mut writer = SnapshotWriter::new([(SessionId(7), 4_000)].into_iter(), [].into_iter());
        for path in ["/", "/a"] {
            writer.node(path, None, -1, &StoredStat::default());
        }
        let mut bytes = Vec::new();
        Packet::new(Kind::Snap, at(1), None).write(&mut bytes);
        bytes.extend(writer.finish_for_learner());
        self.handle(Input::Bytes(&bytes));
        assert!(self.outputs.is_empty(), "the state is not whole yet");
    }

    fn serve(&mut self) {
        self.load();
        let second = delete("/gone", 2);
        self.receive(&[
            (Kind::Proposal, at(2), &second),
            (Kind::Commit, at(2), b""),
            (Kind::NewLeader, EPOCH, b""),
            (Kind::UpToDate, EPOCH, b""),
        ]);
    }
}

fn delete(path: &str, counter: u32) -> Vec<u8> {
    transaction(&Txn::Delete { path: path.into() }, counter)
}

fn transaction(txn: &Txn, counter: u32) -> Vec<u8> {
    let header = TxnHeader {
        session: SessionId(7),
        cxid: 1,
        zxid: at(counter),
        time: WallTime(1),
    };
    write_transaction(&header, txn, None)
}

#[test]
fn a_snapshot_sync_outputs_a_state_and_then_transactions() {
    let mut harness = Harness::connected();
    assert_eq!(harness.sent[0].kind, Kind::ObserverInfo);
    assert_eq!(harness.sent[0].data[..8], 77_i64.to_be_bytes());
    harness.serve();
    let [Output::State(state), Output::Serving { epoch: Epoch(5) }] = &harness.outputs[..] else {
        panic!("{:?}", harness.outputs);
    };
    assert_eq!(state.last, at(2));
    assert!(state.tree.stat("/a").is_some() && state.sessions.contains(SessionId(7)));
    assert_eq!(harness.sent.len(), 2, "both are acknowledged");
    harness.receive(&[(Kind::Inform, at(3), &delete("/a", 3))]);
    assert_matches!(&harness.outputs[..], [Output::Transaction(third)] if third.header.zxid == at(3));
}

#[test]
fn before_3_5_5_transactions_in_the_snapshot_may_follow_newleader() {
    let mut harness = Harness::connected();
    harness.load();
    let mut bytes = Vec::new();
    // Release 3.4 sends no configuration.
    Packet::new(Kind::NewLeader, EPOCH, None).write(&mut bytes);
    harness.handle(Input::Bytes(&bytes));
    assert!(harness.outputs.is_empty() && !harness.observer.knows_containers());
    let created = Txn::Create(CreateTxn {
        path: "/a".into(),
        data: None,
        acl: Acl::open().to_vec(),
        kind: NodeKind::Persistent,
        parent_cversion: 1,
        with_stat: false,
    });
    harness.receive(&[
        (Kind::Inform, at(2), &transaction(&created, 2)),
        (Kind::UpToDate, EPOCH, b""),
    ]);
    let [Output::State(state), Output::Serving { .. }] = &harness.outputs[..] else {
        panic!("{:?}", harness.outputs);
    };
    assert_eq!(state.last, at(2));
}

#[test]
fn touched_sessions_are_in_the_next_ping_reply() {
    let mut harness = Harness::connected();
    harness.serve();
    harness.observer.touch(SessionId(7), 4_000);
    harness.receive(&[(Kind::Ping, at(2), b"")]);
    assert_eq!(
        harness.sent[0].data,
        [0, 0, 0, 0, 0, 0, 0, 7, 0, 0, 15, 160]
    );
    harness.receive(&[(Kind::Ping, at(2), b"")]);
    assert_eq!(harness.sent[0].data, []);
}

#[test]
fn a_missing_transaction_ends_the_connection() {
    let mut harness = Harness::connected();
    harness.serve();
    harness.receive(&[(Kind::Inform, at(4), &delete("/a", 4))]);
    let [Output::Close, Output::Lost(Some(Fault::Missing(_)))] = &harness.outputs[..] else {
        panic!("{:?}", harness.outputs);
    };
    assert_eq!(harness.observer.last(), at(2));
}

#[test]
fn an_interrupted_snapshot_is_requested_again() {
    let mut harness = Harness::connected();
    harness.load();
    harness.handle(Input::Disconnected);
    assert_eq!(harness.observer.last(), Zxid::ZERO);
}

#[test]
fn a_trunc_makes_the_observer_request_the_full_state() {
    let mut harness = Harness::connected();
    harness.serve();
    harness.handle(Input::Disconnected);
    assert_matches!(&harness.outputs[..], [Output::Lost(None)]);
    harness.now += Duration::from_secs(1);
    harness.handle(Input::Timeout);
    harness.handle(Input::Connected);
    harness.receive(&[(Kind::LeaderInfo, EPOCH, &0x1_0000_i32.to_be_bytes())]);
    assert_eq!(harness.sent[0].kind, Kind::AckEpoch);
    assert_eq!(harness.sent[0].zxid, at(2));
    harness.receive(&[(Kind::Trunc, at(1), b"")]);
    assert_eq!(harness.observer.last(), Zxid::ZERO);
}

#[test]
fn transactions_from_a_new_leader_are_held_until_uptodate() {
    let mut harness = Harness::connected();
    harness.serve();
    // The first leader alone has the third transaction, and fails before any other server has it.
    for _ in 0..2 {
        harness.handle(Input::Disconnected);
        harness.now += Duration::from_secs(1);
        harness.handle(Input::Timeout);
        harness.handle(Input::Connected);
        harness.receive(&[(Kind::LeaderInfo, EPOCH, &0x1_0000_i32.to_be_bytes())]);
        assert_eq!(harness.sent[0].kind, Kind::AckEpoch);
        assert_eq!(harness.sent[0].zxid, at(2));
        harness.receive(&[
            (Kind::Diff, at(3), b""),
            (Kind::Proposal, at(3), &delete("/a", 3)),
            (Kind::Commit, at(3), b""),
            (Kind::NewLeader, EPOCH, b""),
        ]);
        assert!(harness.outputs.is_empty(), "{:?}", harness.outputs);
    }
    harness.receive(&[(Kind::UpToDate, EPOCH, b"")]);
    let [Output::Transaction(third), Output::Serving { .. }] = &harness.outputs[..] else {
        panic!("{:?}", harness.outputs);
    };
    assert_eq!(third.header.zxid, at(3));
}

#[test]
fn a_silent_leader_times_out() {
    let mut harness = Harness::connected();
    harness.serve();
    harness.now = harness.observer.next_deadline();
    harness.handle(Input::Timeout);
    let [Output::Close, Output::Lost(Some(Fault::Silence))] = &harness.outputs[..] else {
        panic!("{:?}", harness.outputs);
    };
}
