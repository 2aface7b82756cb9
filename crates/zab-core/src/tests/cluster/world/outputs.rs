//! Carries out the servers' outputs, and checks what each one claims.

use super::{RareRule, World};
use crate::history::Conflict;
use crate::interface::{LinkId, Role};
use crate::io::{Input, Note, Output};
use crate::message::Message;
use std::format;
use std::rc::Rc;
use zk_types::{ServerId, Standing};

impl World {
    pub(super) fn execute(&mut self, id: ServerId, output: Output) {
        self.count(|| name_of(&output));
        if let Output::AppendBatch { records, .. } = &output {
            records.iter().for_each(|record| self.on_append(id, record));
        } else if let Output::Truncate { to, .. } = &output {
            self.check_truncation(id, *to);
        }
        let Some(output) = self.node(id).disk.queue(output) else {
            return;
        };
        match output {
            Output::Notify { to, notification } => {
                assert_ne!(to, id);
                self.drop_old_notifications(id, to);
                self.mesh.push((id, to, notification));
            }
            Output::Members { members, pending } => {
                let is_silent = self.setup.caller.has_only_a_rule && !self.setup.reconfigures;
                assert!(!is_silent, "fixed voters do not change");
                let zab = self.nodes[&id].zab.as_ref().unwrap();
                assert_eq!(
                    (&members, pending.as_ref()),
                    (zab.members(), zab.pending_members())
                );
            }
            Output::Dial { link, peer } => self.dials.push((id, link, peer)),
            Output::Close { link, why } => {
                self.count(|| format!("Close {why:?}"));
                if let Some((index, side)) = self.find((id, link)) {
                    let connection = &mut self.connections[index];
                    connection.open[side] = false;
                    connection.queues[side].clear();
                    connection.peer_closed[1 - side] = true;
                }
                self.dials.retain(|dial| (dial.0, dial.1) != (id, link));
                self.remember(id, &Input::Disconnected { link });
            }
            Output::Send { link, message } => {
                self.count(|| message.name().into());
                self.check_send(id, link, &message);
                if let Some((index, side)) = self.find((id, link)) {
                    let connection = &mut self.connections[index];
                    if connection.open[1 - side] && !connection.peer_closed[1 - side] {
                        connection.queues[1 - side].push_back(message);
                    }
                }
            }
            Output::WritePromise { .. }
            | Output::WriteHistory { .. }
            | Output::AppendBatch { .. }
            | Output::Truncate { .. } => unreachable!("the disk has taken it"),
            Output::SetAside { ticket } => self.node(id).disk.set_aside = Some(ticket),
            Output::KeepReplacedFiles => self.keeps_files = true,
            Output::TakeSnapshot => self.node(id).snapshot_wanted = true,
            Output::ReadSnapshot {
                ticket,
                id: file,
                offset,
                bytes_max,
            } => {
                assert!(bytes_max > 0);
                let queue = &mut self.node(id).disk.reads;
                queue.push_back((ticket, file, offset, bytes_max));
            }
            Output::StageSnapshot {
                id: file,
                offset,
                bytes,
            } => {
                self.node(id).disk.stage(file, offset, &bytes);
            }
            Output::Install {
                ticket,
                id: file,
                meta,
            } => {
                let meta = self.with_segments(meta);
                if !core::mem::take(&mut self.keeps_files) {
                    self.check_install(id, meta.zxid);
                }
                self.node(id).disk.install = Some((ticket, file, meta));
            }
            Output::DeliverBatch(records) => records.iter().for_each(|it| self.deliver(id, it)),
            Output::Role(role) => {
                let node = self.node(id);
                node.role = role;
                node.feeds = false;
                if !matches!(role, Role::Leading { .. } | Role::Following { .. }) {
                    node.syncs.clear();
                }
            }
            Output::SyncDone { tag } => {
                let node = self.node(id);
                let (oldest, seen) = node.syncs.pop_front().expect("a sync is answered once");
                assert_eq!(tag, oldest, "syncs are answered in order");
                assert!(
                    node.app.zxid >= seen,
                    "a sync missed what was finished before it"
                );
            }
            Output::App { from, .. } => self.app_messages.push((from, id)),
            Output::Note(Note::Conflict { .. } | Note::Contradiction { .. })
                if self.oracle.has_two_histories() => {}
            Output::Note(Note::WritesLost { leader, .. }) => {
                assert!(self.oracle.has_two_histories(), "{id:?} gives up writes");
                self.check_set_aside(id, "rejoins", leader);
                self.executed.insert(RareRule::RejoinAfterLostWrites);
            }
            Output::Note(Note::Standing(Standing::Fresh)) => {
                self.executed.insert(RareRule::AmnesiacBecomesFresh);
            }
            Output::Note(note @ (Note::IllegalMessage { .. } | Note::Contradiction { .. })) => {
                panic!("{id:?} notes {note:?}")
            }
            // A leader that has been replaced may not have noticed yet.
            Output::Note(Note::Conflict { with, conflict })
                if conflict != Conflict::AheadOfLeader =>
            {
                panic!("{id:?} and {with:?} have one history, and find {conflict:?}")
            }
            Output::Note(Note::Synchronising { plan, .. }) => {
                self.count(|| format!("Synchronising {plan}"));
            }
            Output::Note(Note::LockedOut { learner }) => {
                let is_foreign = self
                    .oracle
                    .has_foreign_write(&self.nodes[&learner].disk.image);
                let serves = matches!(self.role(id), Role::Leading { .. });
                assert!(
                    !(is_foreign && serves),
                    "{id:?} ends its term for another history"
                );
                self.count(|| "LockedOut".into());
            }
            Output::Note(note) => self.count(|| name_of(&note)),
        }
    }

    fn on_append(&mut self, id: ServerId, record: &zk_types::Record) {
        self.oracle.on_append(record);
        assert!(
            record.zxid.counter() <= self.setup.counter_max,
            "the counter exceeds counter_max"
        );
        let node = &self.nodes[&id];
        if matches!(node.role, Role::LeadingPrepare { .. }) && record.zxid.is_marker() {
            let epoch = record.zxid.epoch();
            assert!(
                node.disk.image.promise.accepted >= epoch,
                "{id:?} begins {epoch:?} before its own promise is durable"
            );
            let edited = node.list.is_some().then(|| self.voters_listed_by(id));
            self.oracle.lists.extend(edited.map(|it| (epoch, it)));
            self.oracle.on_marker(epoch, self.incarnation(id));
        }
    }

    /// Only the newest notifications between two servers are kept: one without faults, a few with.
    fn drop_old_notifications(&mut self, from: ServerId, to: ServerId) {
        let kept = if self.healed { 0 } else { self.random.below(3) };
        let mut same = self
            .mesh
            .iter()
            .filter(|(f, t, _)| (*f, *t) == (from, to))
            .count();
        self.mesh.retain(|(f, t, _)| {
            let drop = (*f, *t) == (from, to) && same > kept;
            same -= usize::from(drop);
            !drop
        });
    }

    /// Checks that a message claims only what the sender's disk holds (the simulator's rules
    /// S18 and S20).
    fn check_send(&mut self, id: ServerId, link: LinkId, message: &Message) {
        let image = &self.nodes[&id].disk.image;
        match message {
            Message::Ack { zxid } => {
                assert!(
                    image.holds(*zxid, self.oracle.chain(*zxid)),
                    "{id:?} acknowledges {zxid:?}, which is not on its disk"
                );
                assert!(
                    zxid.is_marker() || image.promise.standing != Standing::Fresh,
                    "{id:?} acknowledges {zxid:?}, and is no member"
                );
            }
            Message::AckEpoch { counted, .. } => {
                let accepted = image.promise.accepted;
                let zab = self.nodes[&id].zab.as_ref().unwrap().summary();
                assert!(
                    accepted >= zab.accepted,
                    "{id:?} sent a promise that is not durable"
                );
                if *counted && let Some((index, _)) = self.find((id, link)) {
                    let disk = (id, self.nodes[&id].wipes);
                    let leader = self.connections[index].acceptor;
                    self.oracle.on_counted(disk, accepted, leader);
                }
            }
            Message::Proposal { record } => self.check_proposal(id, link, record),
            Message::Proposals { records } => self.check_proposal(id, link, records.last_record()),
            Message::FollowerInfo { accepted, standing } => {
                assert_eq!(image.promise.accepted, *accepted);
                let may_be_fresh_again = image.history.has_standalone_run() || self.is_growing(id);
                assert!(image.promise.standing == *standing || may_be_fresh_again);
            }
            Message::LeaderInfo { .. } => self.check_offer(id, link),
            Message::Diff
            | Message::Trunc { .. }
            | Message::SnapAllowance { .. }
            | Message::Snap { .. }
            | Message::SnapWant { .. }
            | Message::SnapChunk { .. }
            | Message::SnapDone { .. }
            | Message::Commit { .. }
            | Message::NewLeader { .. }
            | Message::UpToDate { .. }
            | Message::Readmitted
            | Message::Ping { .. }
            | Message::Pong { .. }
            | Message::Sync { .. }
            | Message::SyncDone { .. }
            | Message::App { .. }
            | Message::Heartbeat { .. }
            | Message::HeartbeatAck
            | Message::History { .. } => {}
        }
    }

    /// Observers take no part in discovery, so nothing that they log may need truncating.
    fn check_proposal(&self, id: ServerId, link: LinkId, record: &zk_types::Record) {
        let cx = &self.nodes[&id].zab.as_ref().unwrap().cx;
        if let Some((index, side)) = self.find((id, link)) {
            let (to, _) = self.connections[index].ends[1 - side];
            assert!(
                cx.votes(to) || record.zxid <= cx.store.committed(),
                "the observer {to:?} is sent {:?}, which is not committed",
                record.zxid
            );
        }
    }

    fn deliver(&mut self, id: ServerId, record: &zk_types::Record) {
        let node = Rc::make_mut(self.nodes.get_mut(&id).unwrap());
        assert!(
            self.setup.delivers_ahead_of_disk || node.disk.image.holds(record.zxid, record.chain),
            "applied before durable"
        );
        assert!(
            node.app.zxid.is_followed_by(record.zxid),
            "{id:?} applies in order"
        );
        let known = self.oracle.ledger.len();
        if node.role == Role::Looking && self.oracle.is_foreign(record) {
            node.app.foreign.push(record.clone());
        } else {
            for record in core::mem::take(&mut node.app.foreign)
                .iter()
                .chain([record])
            {
                node.app.applied = self.oracle.on_deliver(node.app.applied, record);
            }
        }
        node.app.zxid = record.zxid;
        node.app.chain = record.chain;
        node.app.segments.push(record.zxid);
        if self.oracle.ledger.len() > known {
            if !self.oracle.lists.is_empty() {
                self.oracle.committed_in = node.zab.as_ref().unwrap().cx.store.committed().epoch();
            }
            self.check_disks();
        }
    }
}

/// The name of a variant.
fn name_of(value: &impl core::fmt::Debug) -> std::string::String {
    let text = format!("{value:?}");
    text.chars().take_while(|c| c.is_alphanumeric()).collect()
}
