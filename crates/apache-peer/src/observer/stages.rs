//! Handles the leader's packets in each stage.
//!
//! Source: `operations.md` §12.4; Apache `Learner.java` and `LearnerHandler.java`.

use super::{Fault, Observer, Output, Stage, Transaction, write_session};
use crate::loading::{Loading, Progress};
use crate::packet::{Kind, Packet};
use alloc::boxed::Box;
use alloc::vec::Vec;
use apache_files::{Order, read_transaction};
use jute::{Reader, Writer};
use session::Sessions;
use zk_types::{Instant, SessionId, Zxid};
use znode_tree::Tree;

/// The version of the protocol since release 3.4.
const VERSION: i32 = 0x1_0000;

/// Sent in place of an epoch in `ACKEPOCH`, so that the leader does not compare its history with
/// this learner's.
const NO_EPOCH: i32 = -1;

impl Observer {
    /// Called once connected. Only a leader accepts connections on the quorum port.
    pub(super) fn send_handshake(&mut self, now: Instant) {
        if !matches!(self.stage, Stage::Dialling) {
            return;
        }
        let mut data = Vec::new();
        let mut writer = Writer::new(&mut data);
        writer.long(self.settings.id);
        writer.int(VERSION);
        writer.long(0); // configVersion
        self.stage = Stage::Handshake;
        self.deadline = now + self.settings.begin_within;
        self.send(&Packet::new(Kind::ObserverInfo, Zxid::ZERO, Some(&data)));
    }

    pub(super) fn on_bytes(&mut self, now: Instant, bytes: &[u8]) -> Result<(), Fault> {
        if matches!(self.stage, Stage::Waiting | Stage::Dialling) {
            return Ok(());
        }
        let mut receive_buffer = core::mem::take(&mut self.receive_buffer);
        receive_buffer.extend_from_slice(bytes);
        let mut rest = &receive_buffer[..];
        loop {
            if let Stage::Loading(loading) = &mut self.stage {
                let progress = match &mut self.lookup {
                    Some(lookup) => lookup.consume(&mut rest)?,
                    None => loading.consume(&mut rest)?,
                };
                if progress == Progress::Incomplete {
                    break;
                }
                let Stage::Loading(loading) =
                    core::mem::replace(&mut self.stage, Stage::EpochAcked)
                else {
                    unreachable!("it was loading");
                };
                self.stage = Stage::Synchronising(self.lookup.is_none().then_some(loading));
            }
            let Some(packet) = Packet::read(&mut rest)? else {
                break;
            };
            self.on_packet(&packet)?;
        }
        let read = receive_buffer.len() - rest.len();
        receive_buffer.drain(..read);
        self.receive_buffer = receive_buffer;
        self.deadline = now
            + if self.is_serving() {
                self.settings.silence_max
            } else {
                self.settings.begin_within
            };
        Ok(())
    }

    fn on_packet(&mut self, packet: &Packet<'_>) -> Result<(), Fault> {
        let data = packet.data.unwrap_or_default();
        match (packet.kind, &self.stage) {
            (Kind::LeaderInfo, Stage::Handshake) => self.on_leader_info(data),
            (Kind::Diff, Stage::EpochAcked) => {
                self.begin_without_snapshot();
                Ok(())
            }
            (Kind::Trunc, Stage::EpochAcked) => Err(Fault::Behind),
            (Kind::Snap, Stage::EpochAcked) => {
                let config = self.settings.tree.clone();
                self.stage = Stage::Loading(Loading::begin(config, packet.zxid));
                self.order = Order::behind(packet.zxid);
                Ok(())
            }
            (Kind::NewLeader, Stage::Synchronising(_)) => {
                // Since release 3.5, `NEWLEADER` carries the configuration.
                self.knows_containers = packet.data.is_some();
                self.on_new_leader(packet.zxid);
                Ok(())
            }
            (Kind::UpToDate, Stage::Acknowledged(_)) => self.on_up_to_date(),
            (Kind::Proposal, Stage::Synchronising(_) | Stage::Acknowledged(_) | Stage::Serving) => {
                let proposed = read(data)?;
                self.proposed.push_back(proposed);
                Ok(())
            }
            (
                Kind::Commit | Kind::CommitAndActivate,
                Stage::Synchronising(_) | Stage::Acknowledged(_) | Stage::Serving,
            ) => match self.proposed.pop_front() {
                Some(proposed) if proposed.header.zxid == packet.zxid => self.commit(proposed),
                Some(_) | None => Err(Fault::OutOfTurn(packet.kind)),
            },
            (Kind::Inform, Stage::Synchronising(_) | Stage::Acknowledged(_) | Stage::Serving) => {
                self.commit(read(data)?)
            }
            (
                Kind::InformAndActivate,
                Stage::Synchronising(_) | Stage::Acknowledged(_) | Stage::Serving,
            ) => {
                let reader = &mut Reader::new(data, data.len());
                reader.long("designated leader")?;
                self.commit(read(reader.rest())?)
            }
            (
                Kind::Ping,
                Stage::EpochAcked
                | Stage::Synchronising(_)
                | Stage::Acknowledged(_)
                | Stage::Serving,
            ) => {
                let mut data = Vec::new();
                for (session, timeout_ms) in core::mem::take(&mut self.touched) {
                    write_session(session, timeout_ms, &mut data);
                }
                self.send(&Packet::new(Kind::Ping, packet.zxid, Some(&data)));
                Ok(())
            }
            (Kind::Revalidate, Stage::Serving) => {
                let reader = &mut Reader::new(data, data.len());
                let session = SessionId(reader.long("session")?);
                let is_valid = reader.boolean("valid")?;
                let revalidated = Output::Revalidated { session, is_valid };
                self.outputs.push_back(revalidated);
                Ok(())
            }
            (Kind::Sync, Stage::Serving) => {
                self.outputs.push_back(Output::Synced);
                Ok(())
            }
            (kind, _) => Err(Fault::OutOfTurn(kind)),
        }
    }

    fn on_leader_info(&mut self, data: &[u8]) -> Result<(), Fault> {
        let version = Reader::new(data, data.len()).int("version")?;
        if version < VERSION {
            return Err(Fault::Version(version));
        }
        self.stage = Stage::EpochAcked;
        let epoch = NO_EPOCH.to_be_bytes();
        let last = self.order.last();
        self.send(&Packet::new(Kind::AckEpoch, last, Some(&epoch)));
        Ok(())
    }

    /// Starts a `DIFF` sync. An observer without a state starts from the empty tree.
    fn begin_without_snapshot(&mut self) {
        if self.order.last() == Zxid::ZERO && self.lookup.is_none() {
            let state = crate::State {
                tree: Tree::new(self.settings.tree.clone()),
                sessions: Sessions::new(),
                last: Zxid::ZERO,
            };
            self.outputs.push_back(Output::State(Box::new(state)));
        }
        self.stage = Stage::Synchronising(None);
    }

    fn on_new_leader(&mut self, zxid: Zxid) {
        let stage = core::mem::replace(&mut self.stage, Stage::Acknowledged(None));
        if let Stage::Synchronising(loading) = stage {
            self.stage = Stage::Acknowledged(loading);
        }
        self.epoch = zxid.epoch();
        self.send(&Packet::new(Kind::Ack, zxid, None));
    }

    /// The state is now consistent, and a quorum has every transaction received so far.
    fn on_up_to_date(&mut self) -> Result<(), Fault> {
        let stage = core::mem::replace(&mut self.stage, Stage::Acknowledged(None));
        if let Stage::Acknowledged(Some(loading)) = stage {
            // If `finish` fails, the last zxid stays zero, so that the next leader sends the full
            // state.
            let order = core::mem::replace(&mut self.order, Order::behind(Zxid::ZERO));
            let state = loading.finish()?;
            self.order = order;
            self.outputs.push_back(Output::State(Box::new(state)));
        }
        self.stage = Stage::Serving;
        self.failures = 0;
        for committed in core::mem::take(&mut self.held) {
            self.commit(committed)?;
        }
        let epoch = self.epoch;
        self.send(&Packet::new(Kind::Ack, Zxid::marker(epoch), None));
        self.outputs.push_back(Output::Serving { epoch });
        Ok(())
    }

    /// Holds a transaction back during a `DIFF` sync, replays it onto a snapshot that is loading,
    /// or else outputs it.
    fn commit(&mut self, committed: Transaction) -> Result<(), Fault> {
        if let Some(lookup) = &mut self.lookup {
            lookup.replay(&committed.txn);
            return Ok(());
        }
        if let Stage::Synchronising(None) | Stage::Acknowledged(None) = self.stage {
            self.held.push(committed);
            return Ok(());
        }
        if !self.order.admit(committed.header.zxid)? {
            return Ok(());
        }
        if let Stage::Synchronising(Some(loading)) | Stage::Acknowledged(Some(loading)) =
            &mut self.stage
        {
            return loading.replay(&committed.header, &committed.txn);
        }
        self.outputs.push_back(Output::Transaction(committed));
        Ok(())
    }
}

fn read(payload: &[u8]) -> Result<Transaction, Fault> {
    let (header, txn, digest) = read_transaction(payload)?;
    Ok(Transaction {
        header,
        txn,
        digest,
    })
}
