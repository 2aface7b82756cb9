//! Handles ZAB's outputs: applies committed transactions, replies to their clients, and reacts to role changes.

use super::Replica;
use super::digests::reliable_learners;
use super::relaying::Relay;
use crate::digests;
use crate::envelope;
use crate::leader::{Context, Submission};
use crate::messages::{FromLeader, ToLeader, decode};
use crate::notice::{HoldFailure, Notice};
use crate::report::Mode;
use crate::status;
use zab_core::Role;
use zab_core::io::{Note, Output as ZabOutput};
use zk_types::{Bytes, ErrorCode, Record, RecordBody, ServerId, Txn, mutant};

impl Replica {
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "all other outputs are for the disk"
    )]
    pub(super) fn on_zab_output(&mut self, output: ZabOutput) {
        if let ZabOutput::Append { ticket, record } = &output {
            let time = envelope::time_of(record);
            self.report.pipeline.on_append(*ticket, record.zxid, time);
            if self.has_observer_masters {
                self.expedite_observer_commit(record);
            }
        }
        match output {
            ZabOutput::Members { members, pending } => {
                self.links.set_members(&members, pending.as_ref());
            }
            ZabOutput::Notify { to, notification } => {
                self.links.notify(self.now, to, notification);
            }
            ZabOutput::Dial { link, peer } => self.links.dial_quorum(link, peer),
            ZabOutput::Close { link, why: _ } => {
                self.roster.mark_urgent();
                self.report.pipeline.on_link_closed(link);
                self.links.close_quorum(link);
            }
            ZabOutput::Send { link, message } => self.links.send(link, message),
            ZabOutput::Deliver(record) => self.deliver(&record),
            ZabOutput::Role(role) => self.on_role(role),
            ZabOutput::SyncDone { tag } => self.on_sync_done(tag),
            ZabOutput::App { from, bytes } => self.on_app(from, &bytes),
            ZabOutput::Note(note) => {
                self.report.on_note(&note, &|| self.zab.summary());
                // A server with a stalled disk will not have a leader soon, so disconnect its clients instead of keeping them
                // waiting.
                let dismisses = note == Note::DiskStalled && self.holds_connections;
                self.notify(Notice::Note(note));
                if dismisses {
                    self.end_service();
                }
            }
            ZabOutput::SetAside { .. } => {
                // The tree has diverged, and the files are being quarantined. Disconnect the clients, which may have read wrong
                // data.
                self.end_service();
                self.state.on_zab_output(self.now, output);
            }
            _ => self.state.on_zab_output(self.now, output),
        }
    }

    /// Passes a submission to `leader`, if this server leads. ZAB's outputs are drained at this point, so the next zxid is known.
    /// `round` is that of its readiness check, if it had one.
    pub(super) fn submit(&mut self, submission: Submission, round: Option<u64>) {
        let Some(next) = self.zab.next_zxid() else {
            return;
        };
        let (zab, clients, routes) = (&self.zab, &self.clients, &self.routes);
        let context = Context {
            now: self.now,
            wall: self.wall,
            next,
            last: zab.last_zxid(),
            tree: self.state.tree(),
            applied: self.state.applied(),
            data_limit: self.data_limit().map(|(limit, _)| limit),
            members: self.zab.members(),
            is_changing: self.zab.pending_members().is_some(),
            learners: &|| reliable_learners(routes, zab, &self.digests, round.unwrap_or(0)),
            is_readiness_checked: round.is_some(),
            local_sessions: clients.local_sessions(),
            is_local: &|session| clients.knows_local(session),
        };
        self.leader.submit(submission, &context);
    }

    /// A record is committed. This server's disk may not have it yet.
    fn deliver(&mut self, record: &Record) {
        if let RecordBody::Marker = record.body {
            self.order.on_marker(record.zxid.epoch());
        }
        let (order, mut view) = self.order();
        order.on_commit(record.zxid, &mut view);
        self.route_effects();
        if self.order.is_holding() {
            self.answer_skipped(record);
        }
        self.state.on_record(record);
        match &record.body {
            RecordBody::Txn(payload) => self.apply(record, payload),
            RecordBody::Config(body) => self.apply_members(body),
            RecordBody::Marker => {
                let (order, mut view) = self.order();
                order.deliver_deferred(&mut view);
            }
        }
        self.send_digest_if_asked();
    }

    /// Updates the tree, sends watch events, and replies to the client, in this order.
    fn apply(&mut self, record: &Record, payload: &Bytes) {
        let own = self.leader.take_proposed(self.now, record.zxid, payload);
        let (origin, header, txn) = own.unwrap_or_else(|| {
            envelope::decode(payload).expect("a committed record was encoded by this version")
        });
        let clients = &self.clients;
        let applied = self
            .state
            .apply(&header, &txn, |conn| clients.identities(conn));
        if mutant!("watch-after-reply", true, false) {
            self.send_events();
        }
        self.report.pipeline.on_applied(self.wall, &header, &txn);
        self.clients.on_applied(&header, &txn);
        self.leader.on_applied(&header, &txn);
        let is_own = origin.server == self.config.me;
        self.audit
            .on_applied(is_own.then_some(origin.tag), &header, &txn);
        if is_own {
            self.finish_restore(origin.tag, Ok(record.zxid));
            if let Txn::CloseSession { .. } = txn {
                self.finish_eviction(origin.tag, Ok(()));
            }
        }
        let (order, mut view) = self.order();
        order.deliver_deferred(&mut view);
        if is_own {
            order.on_applied(origin.tag, &txn, &applied, &mut view);
        }
        self.send_events();
        self.order.close_overrun();
        if let Txn::CloseSession { .. } = txn
            && let Some(conn) = self.clients.of_session(header.session)
        {
            self.order.on_session_closed(conn);
        } else if let Txn::Error(ErrorCode::SessionMoved) = txn
            && !is_own
            && let Some(conn) = self.clients.of_session(header.session)
        {
            self.order.on_session_moved(conn);
        }
    }

    pub(super) fn send_events(&mut self) {
        while let Some(event) = self.state.poll_event() {
            self.order.send_event(&event.frame, &event.watchers);
        }
    }

    pub(super) fn on_role(&mut self, role: Role) {
        if self.is_bootstrapping() {
            return self.on_first_role(role);
        }
        self.finish_removal();
        self.role = role;
        self.record_role(role);
        self.suspend_service();
        self.leader.end_term();
        self.readiness.clear();
        self.abandon_restore();
        self.abandon_evictions();
        if let Role::Leading { .. } = role {
            self.begin_term();
        }
        self.state.on_role(role);
        self.clients.on_role(self.now, role);
        self.end_joining();
        if !self.may_serve() {
            self.order.close_held(HoldFailure::NotServing);
            self.clients.stop_serving();
        }
        self.notify(Notice::Role(role));
        self.routes.clear();
        self.offer_to_relay();
        self.join_comparisons();
        self.rejoin();
    }

    /// A partitioned former leader may still serve its clients, and their sessions must not expire before it disconnects them. This only affects
    /// session timeouts shorter than the wait. Source: `zab.md` §10.1.
    pub(super) fn delay_expiry_after_failover(&mut self) {
        if let Some(timeout) = self.zab_settings.failover_timeout_in_effect()
            && self.members.voters().count() > 1
            && !self.state.sessions().is_empty()
        {
            self.leader.postpone_expiry(
                self.now + zk_types::mutant!("previous-leader-not-outwaited", timeout * 4, timeout),
            );
        }
    }

    /// Closes the connections that are being served or held.
    pub(super) fn end_service(&mut self) {
        self.order.close_held(HoldFailure::NotServing);
        if self.clients.mode() != Mode::Closed {
            self.order.end_term();
            self.audit_abandoned();
            self.route_effects();
        }
        if self.clients.mode() == Mode::Open {
            self.links.on_service_ended(self.now);
        }
    }

    /// A learner's message to this server as the leader, direct or relayed.
    pub(super) fn on_learner_bytes(&mut self, from: ServerId, bytes: &[u8]) {
        if let Ok(message) = decode::<ToLeader>(bytes) {
            self.on_learner_request(from, message);
        } else if let Some(message) = digests::Message::decode(bytes) {
            self.on_digest_from_learner(from, &message);
        }
    }

    fn on_app(&mut self, from: ServerId, bytes: &[u8]) {
        if bytes.first() == Some(&status::FIRST_BYTE) && self.monitor.shares_status {
            return self.roster.on_message(from, bytes);
        }
        if let Some(relay) = Relay::decode(bytes) {
            return self.on_relay(from, relay);
        }
        match self.role {
            Role::Leading { .. } => {
                self.routes.forget(from);
                self.on_learner_bytes(from, bytes);
            }
            Role::Following { leader, .. } if leader == from => {
                if let Ok(answer) = decode::<FromLeader>(bytes) {
                    self.on_leader_reply(answer);
                } else if let Some(message) = digests::Message::decode(bytes) {
                    self.on_digest_from_leader(message);
                }
            }
            Role::Following { .. } => self.relay(from, bytes),
            Role::Looking | Role::LeadingPrepare { .. } | Role::FollowingPrepare { .. } => {}
        }
    }
}
