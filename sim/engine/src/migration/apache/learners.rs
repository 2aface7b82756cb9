//! The quorum port of the simulated Apache leader. In a migration the new servers connect to it as
//! observers, to synchronise, receive commits and forward requests.

use super::{Apache, Phase};
use crate::host::Context;
use crate::migration::apache::pipeline::Work;
use crate::migration::apache::state::Logged;
use apache_peer::{Kind, Packet};
use jute::{Reader, Writer};
use ops_core::finish::CUTOVER_ZNODE;
use sim_environment::{ConnNumber, Micros, Side};
use sim_oracles::service::ActivityReports;
use sim_oracles::violation::Violation;
use zk_proto::{OpCode, decode_op};
use zk_types::{SessionId, Zxid};

/// The transactions that a leader keeps for a DIFF.
const DIFF_TXNS_MAX: usize = 40;

/// The most transactions that a fuzzy snapshot contains beyond its stated zxid.
const FUZZ_MAX: usize = 3;

/// The zxid of packets that concern no transaction.
const NO_ZXID: Zxid = Zxid(u64::MAX);

#[derive(Clone)]
pub(super) struct Learner {
    unread: Vec<u8>,
    stage: Stage,
    last_seen: Micros,
    pub(super) reports: ActivityReports,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    Connected,
    /// `LEADERINFO` was sent.
    Informed,
    /// `NEWLEADER` was sent.
    Syncing,
    /// `NEWLEADER` was acknowledged, and the leader has no quorum yet.
    Synced,
    Serving,
}

impl Learner {
    pub(super) fn new(now: Micros) -> Learner {
        Learner {
            unread: Vec::new(),
            stage: Stage::Connected,
            last_seen: now,
            reports: ActivityReports::default(),
        }
    }
}

impl Apache {
    pub(super) fn on_learner_bytes(
        &mut self,
        conn: ConnNumber,
        bytes: &[u8],
        cx: &mut Context<'_>,
    ) -> Result<(), Violation> {
        let learner = self.learner(conn);
        learner.last_seen = cx.queue.now();
        let mut unread = std::mem::take(&mut learner.unread);
        unread.extend_from_slice(bytes);
        let mut rest = &unread[..];
        while let Some(packet) = Packet::read(&mut rest).expect("a learner sends packets") {
            self.on_packet(conn, &packet, cx)?;
        }
        self.learner(conn).unread = rest.to_vec();
        Ok(())
    }

    fn on_packet(
        &mut self,
        conn: ConnNumber,
        packet: &Packet<'_>,
        cx: &mut Context<'_>,
    ) -> Result<(), Violation> {
        let data = packet.data.unwrap_or_default();
        let reader = &mut Reader::new(data, data.len());
        let epoch = Zxid::marker(self.epoch);
        match (packet.kind, self.learner(conn).stage) {
            (Kind::ObserverInfo, Stage::Connected) => {
                let version = 0x1_0000_i32.to_be_bytes();
                send(conn, Kind::LeaderInfo, epoch, Some(&version), cx);
                self.learner(conn).stage = Stage::Informed;
            }
            (Kind::AckEpoch, Stage::Informed) => {
                self.synchronise(conn, packet.zxid, cx);
                // Releases after 3.4, which added containers, also send a configuration with
                // NEWLEADER.
                let members = self.knows_containers().then_some(&b""[..]);
                send(conn, Kind::NewLeader, epoch, members, cx);
                self.learner(conn).stage = Stage::Syncing;
            }
            (Kind::Ack, Stage::Syncing) => {
                assert_eq!(packet.zxid, epoch, "a learner acknowledges NEWLEADER");
                self.learner(conn).stage = Stage::Synced;
                self.activate_learners(cx);
            }
            (Kind::Ack, Stage::Serving) => {}
            (Kind::Ping, Stage::Serving) => {
                let (now, mut sessions) = (cx.queue.now(), Vec::new());
                while reader.remaining() > 0 {
                    let (session, timeout_ms) = read_session(reader);
                    self.touch(session, timeout_ms, now);
                    sessions.push((session.0, timeout_ms));
                }
                let cutover = self.committed.tree.stat(CUTOVER_ZNODE);
                let reports = &mut self.learner(conn).reports;
                if cutover.is_some_and(|stat| stat.version % 2 == 0) {
                    reports.on_cutover();
                }
                if let Some((server, ..)) = cx.net.ends(conn) {
                    let service = &cx.oracles.service;
                    service.check_activity_report(server, reports, &sessions, now)?;
                }
            }
            (Kind::Revalidate, Stage::Serving) => {
                let (session, timeout_ms) = read_session(reader);
                self.resume(conn, session, timeout_ms, cx);
            }
            (Kind::Request, Stage::Serving) => {
                let (session, cxid) = read_session(reader);
                let opcode = reader.int("type").ok().and_then(OpCode::from_code);
                let opcode = opcode.expect("a learner forwards known requests");
                if opcode == OpCode::Sync {
                    self.enqueue(Work::Sync(conn), cx);
                    return Ok(());
                }
                let op = decode_op(opcode, reader.rest(), usize::MAX);
                let op = op.expect("a learner forwards well-formed requests");
                self.propose(Some(conn), session, cxid, &op, cx);
            }
            (kind, stage) => panic!("a learner sent {kind:?} in the stage {stage:?}"),
        }
        Ok(())
    }

    /// Sends a learner what it lacks of the leader's log. A leader without a quorum sends its
    /// uncommitted proposals as if they were committed, as Apache's does.
    fn synchronise(&mut self, conn: ConnNumber, last: Zxid, cx: &mut Context<'_>) {
        let adopted = if self.phase == Phase::Syncing {
            self.adopted
        } else {
            0
        };
        let state = if adopted > 0 {
            &self.proposed
        } else {
            &self.committed
        };
        let log: Vec<&Logged> = self.log.iter().chain(&self.orphans[..adopted]).collect();
        let shared = log.partition_point(|logged| logged.header.zxid <= last);
        let zxid_after = |count: usize| log[..count].last().map_or(Zxid::ZERO, |at| at.header.zxid);
        let first = if zxid_after(shared) != last {
            send(conn, Kind::Trunc, zxid_after(shared), None, cx);
            shared
        } else if log.len() - shared <= DIFF_TXNS_MAX && (shared > 0 || log.is_empty()) {
            send(conn, Kind::Diff, zxid_after(log.len()), None, cx);
            shared
        } else {
            let stated = log.len() - self.rng.index(log.len().min(FUZZ_MAX + 1));
            if let Some((server, ..)) = cx.net.ends(conn) {
                cx.oracles.service.on_old_snapshot(server);
            }
            send(conn, Kind::Snap, zxid_after(stated), None, cx);
            cx.net.send(conn, Side::Accepter, state.snapshot());
            stated
        };
        for logged in &log[first..] {
            let zxid = logged.header.zxid;
            send(conn, Kind::Proposal, zxid, Some(&logged.payload()), cx);
            send(conn, Kind::Commit, zxid, None, cx);
        }
    }

    /// Lets the synchronised learners serve, if the leader has its quorum.
    pub(super) fn activate_learners(&mut self, cx: &mut Context<'_>) {
        for (conn, learner) in &mut self.learners {
            if learner.stage == Stage::Synced && self.phase == Phase::Serving {
                send(*conn, Kind::UpToDate, NO_ZXID, None, cx);
                learner.stage = Stage::Serving;
            }
        }
    }

    pub(super) fn inform_learners(&mut self, logged: &Logged, cx: &mut Context<'_>) {
        for (conn, learner) in &self.learners {
            if learner.stage >= Stage::Syncing {
                let mut logged = logged.clone();
                // Injects a wrong digest, so that the learner believes that its tree has diverged.
                if self.has_faults && self.rng.chance(2_500) {
                    logged.digest = logged.digest.map(|digest| !digest);
                }
                let (zxid, payload) = (logged.header.zxid, logged.payload());
                send(*conn, Kind::Inform, zxid, Some(&payload), cx);
            }
        }
    }

    pub(super) fn ping_learners(&mut self, cx: &mut Context<'_>) {
        let timeout = cx.settings.tick * u64::from(cx.settings.init_limit);
        for conn in self.learners.keys().copied().collect::<Vec<_>>() {
            let learner = &self.learners[&conn];
            if cx.queue.now() > learner.last_seen + timeout {
                self.close(conn, cx);
            } else if learner.stage == Stage::Serving {
                send(conn, Kind::Ping, self.committed.tree.last_zxid(), None, cx);
                self.learner(conn).reports.on_ping(cx.queue.now());
            }
        }
    }

    pub(super) fn reply_to_revalidation(
        &self,
        conn: ConnNumber,
        session: SessionId,
        cx: &mut Context<'_>,
    ) {
        let mut data = Vec::new();
        let mut writer = Writer::new(&mut data);
        writer.long(session.0);
        writer.boolean(self.committed.sessions.contains_key(&session));
        send(conn, Kind::Revalidate, NO_ZXID, Some(&data), cx);
    }

    pub(super) fn reply_to_sync(&self, conn: ConnNumber, cx: &mut Context<'_>) {
        send(conn, Kind::Sync, Zxid::ZERO, None, cx);
    }

    fn learner(&mut self, conn: ConnNumber) -> &mut Learner {
        self.learners.get_mut(&conn).expect("it is connected")
    }
}

/// A session id and the number after it: a timeout, or a request's cxid.
fn read_session(reader: &mut Reader<'_>) -> (SessionId, i32) {
    let session = reader
        .long("session")
        .expect("a learner sends whole records");
    let number = reader.int("number").expect("a learner sends whole records");
    (SessionId(session), number)
}

fn send(conn: ConnNumber, kind: Kind, zxid: Zxid, data: Option<&[u8]>, cx: &mut Context<'_>) {
    let mut bytes = Vec::new();
    Packet::new(kind, zxid, data).write(&mut bytes);
    cx.net.send(conn, Side::Accepter, bytes);
}
