//! Superseded methods of [`Replica`], as adapters onto `step` and `poll`.
#![expect(deprecated, reason = "this module defines the deprecated API")]

use super::Replica;
use super::restoring::Restoring;
use crate::api::ConnId;
use crate::command::Command;
use crate::compat::{Input, Output, Restored};
use crate::endpoints::dialable;
use crate::io::{self, RestoreError};
use crate::kerberos::{KerberosAnswer, KerberosToken};
use crate::migration::is_old_server;
use crate::notice::Notice;
use alloc::collections::VecDeque;
use alloc::vec::Vec;
use auth::PeerKerberosAnswer;
use wal::Directory;
use zab_core::LinkId;
use zab_node::links::PeerKerberosToken;
use zk_types::{
    ClientAddress, ErrorCode, Instant, MemberAddress, Membership, Record, ServerId, WallTime,
};
use znode_tree::RestoreStep;

/// A shell may never take its notices, so their queues drop the oldest entries at these lengths.
const NOTICES_MAX: usize = 64;
const AUDIT_ENTRIES_MAX: usize = 100_000;

/// Outputs, sorted by the deprecated method that returns them. Empty unless those methods are used.
#[derive(Clone, Default)]
pub(super) struct Queues {
    outputs: VecDeque<Output>,
    client_tokens: VecDeque<KerberosToken>,
    peer_tokens: VecDeque<PeerKerberosToken>,
    notices: VecDeque<Notice>,
    audit_entries: VecDeque<Notice>,
    audit_entries_lost: u64,
}

impl Queues {
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the deprecated API never grows"
    )]
    fn push(&mut self, output: io::Output) {
        match Output::try_from(output) {
            Ok(output) => self.outputs.push_back(output),
            Err(other) => match other {
                io::Output::ClientKerberos(token) => self.client_tokens.push_back(token),
                io::Output::PeerKerberos(token) => self.peer_tokens.push_back(token),
                io::Output::Notice(entry @ Notice::Audit(_)) => {
                    if self.audit_entries.len() == AUDIT_ENTRIES_MAX {
                        self.audit_entries.pop_front();
                        self.audit_entries_lost += 1;
                    }
                    self.audit_entries.push_back(entry);
                }
                io::Output::Notice(notice) => {
                    if self.notices.len() == NOTICES_MAX {
                        self.notices.pop_front();
                    }
                    self.notices.push_back(notice);
                }
                // These shells learn the rest from getters.
                _ => {}
            },
        }
    }

    fn pop_notice(&mut self) -> Option<Notice> {
        self.notices
            .pop_front()
            .or_else(|| match core::mem::take(&mut self.audit_entries_lost) {
                0 => self.audit_entries.pop_front(),
                entries => Some(Notice::AuditLost { entries }),
            })
    }
}

impl Replica {
    fn queues(&mut self) -> &mut Queues {
        while let Some(output) = self.poll() {
            self.compat.push(output);
        }
        &mut self.compat
    }

    fn assert_drained(&mut self) {
        assert!(
            self.queues().outputs.is_empty(),
            "outputs are drained between inputs"
        );
    }

    /// Handles one input.
    ///
    /// # Panics
    /// If outputs of the previous input are left.
    #[deprecated(note = "use `step`")]
    #[doc(hidden)]
    pub fn handle(&mut self, now: Instant, wall: WallTime, input: Input<'_>) {
        self.assert_drained();
        self.step(now, wall, input.into());
    }

    /// Returns the next output.
    #[deprecated(note = "use `poll`")]
    #[doc(hidden)]
    pub fn poll_output(&mut self) -> Option<Output> {
        self.queues().outputs.pop_front()
    }

    /// Returns the next notice.
    #[deprecated(note = "use `io::Output::Notice`")]
    #[doc(hidden)]
    pub fn poll_notice(&mut self) -> Option<Notice> {
        self.queues().pop_notice()
    }

    /// Returns a client's next Kerberos token.
    #[deprecated(note = "use `io::Output::ClientKerberos`")]
    #[doc(hidden)]
    pub fn poll_kerberos(&mut self) -> Option<KerberosToken> {
        self.queues().client_tokens.pop_front()
    }

    /// Returns another server's next Kerberos token.
    #[deprecated(note = "use `io::Output::PeerKerberos`")]
    #[doc(hidden)]
    pub fn poll_peer_kerberos(&mut self) -> Option<PeerKerberosToken> {
        self.queues().peer_tokens.pop_front()
    }

    /// Reports the subject of the certificate of a client that just connected.
    #[deprecated(note = "use `io::Input::ClientCertificate`")]
    #[doc(hidden)]
    pub fn client_certified(&mut self, conn: ConnId, subject: &str) {
        self.dispatch(io::Input::ClientCertificate { conn, subject });
    }

    /// Reports that a client that just connected uses TLS.
    #[deprecated(note = "use `io::Input::ClientEncrypted`")]
    #[doc(hidden)]
    pub fn client_encrypted(&mut self, conn: ConnId) {
        self.dispatch(io::Input::ClientEncrypted { conn });
    }

    /// Answers a client's Kerberos token. Outputs follow the next input.
    #[deprecated(note = "use `io::Input::ClientKerberos`")]
    #[doc(hidden)]
    pub fn kerberos_answered(&mut self, conn: ConnId, answer: &KerberosAnswer) {
        let answer = answer.clone();
        self.dispatch(io::Input::ClientKerberos { conn, answer });
    }

    /// Answers another server's Kerberos token. Outputs follow the next input.
    #[deprecated(note = "use `io::Input::PeerKerberos`")]
    #[doc(hidden)]
    pub fn peer_kerberos_answered(&mut self, link: LinkId, answer: PeerKerberosAnswer) {
        self.dispatch(io::Input::PeerKerberos { link, answer });
    }

    /// Runs an operator's command. Outputs follow the next input.
    #[deprecated(note = "use `io::Input::Command`")]
    #[doc(hidden)]
    pub fn command(&mut self, command: Command) {
        self.dispatch(io::Input::Command(command));
    }

    /// Proposes one batch of restore operations. Outputs follow the next input.
    #[deprecated(note = "use `io::Input::Restore`")]
    #[doc(hidden)]
    pub fn restore(&mut self, steps: &[RestoreStep]) {
        self.dispatch(io::Input::Restore(steps.to_vec()));
    }

    /// Returns the outcome of the last batch of restore operations.
    #[deprecated(note = "use `io::Output::Restored`")]
    #[doc(hidden)]
    pub fn restored(&self) -> Restored {
        match self.restoring {
            Restoring::Proposed(_) => Restored::UnderWay,
            Restoring::Finished(Ok(zxid)) => Restored::Applied(zxid),
            Restoring::Finished(Err(RestoreError::Rejected(code))) => Restored::Refused(code),
            Restoring::Finished(Err(RestoreError::Unknown)) => Restored::Unknown,
        }
    }

    /// The version of the applied members if they are in force, and their client address for this
    /// server.
    #[deprecated(note = "use `io::Output::Listen`")]
    #[doc(hidden)]
    pub fn place_for_clients(&self) -> (u64, Option<&ClientAddress>) {
        let in_force = self.zab.members().version();
        let is_in_force = |members: &&Membership| members.version() == in_force;
        let members = self.state.members().filter(is_in_force);
        let members = members.filter(|_| !self.members.is_empty());
        let version = members.map_or(0, Membership::version);
        let own = members.and_then(|members| members.get(self.config.me));
        (version, own.and_then(|own| own.client.as_ref()))
    }

    /// This server's peer address in the applied members if they are in force, and in each list
    /// that peers may use.
    #[deprecated(note = "use `io::Output::Listen`")]
    #[doc(hidden)]
    pub fn places_for_servers(&self) -> (Option<&MemberAddress>, [Option<&MemberAddress>; 3]) {
        let stated = self.state.members().filter(|_| !self.zab.is_founding());
        let lists = [stated, Some(self.zab.members()), self.zab.pending_members()];
        let places = lists.map(|members| {
            let members = members.filter(|members| members.version() != 0)?;
            dialable(members.get(self.config.me)?)?.first()
        });
        let is_in_force = stated.map(Membership::version) == Some(self.zab.members().version());
        (places[0].filter(|_| is_in_force), places)
    }

    /// The address of another server, unless only the config file has one.
    #[deprecated(note = "use `io::Output::PeerDial`")]
    #[doc(hidden)]
    pub fn address_of(&self, server: ServerId) -> Option<&MemberAddress> {
        if is_old_server(server) {
            return self.migrator.as_ref()?.address_of(server);
        }
        self.endpoints.learnt_addresses(server)?.first()
    }

    /// The accepted link on which another server sends its votes.
    #[deprecated(note = "use `DialAddress::fallback`")]
    #[doc(hidden)]
    pub fn election_link_from(&self, server: ServerId) -> Option<LinkId> {
        self.links.election_link_from(server)
    }

    /// Whether the server should stop while this directory is full.
    #[deprecated(note = "use `io::Output::OutOfSpace`")]
    #[doc(hidden)]
    pub fn is_stuck_without_space(&self, full: Directory) -> bool {
        self.must_stop_without_space(full)
    }

    /// Whether a new connection above a limit is waiting for another to end.
    #[deprecated(note = "use `io::Output::ClientsWaiting`")]
    #[doc(hidden)]
    pub fn awaits_place(&self) -> bool {
        self.clients.has_waiting()
    }

    /// Test hook.
    #[doc(hidden)]
    #[deprecated(note = "a test hook")]
    pub fn client_digest(&mut self, conn: ConnId, id: &str) {
        self.hooks().client_digest(conn, id);
    }

    /// Test hook.
    #[doc(hidden)]
    #[deprecated(note = "a test hook")]
    pub fn suggest(&mut self, now: Instant, leader: ServerId) {
        self.assert_drained();
        self.hooks().suggest_leader(now, leader);
    }

    /// Test hook.
    #[doc(hidden)]
    #[deprecated(note = "a test hook")]
    pub fn suggest_members(
        &mut self,
        now: Instant,
        wall: WallTime,
        list: &str,
    ) -> Result<(), ErrorCode> {
        self.assert_drained();
        self.hooks().suggest_members(now, wall, list)
    }

    /// Test hook.
    #[doc(hidden)]
    #[deprecated(note = "a test hook")]
    pub fn record_applied(&mut self) {
        self.hooks().record_applied();
    }

    /// Test hook.
    #[doc(hidden)]
    #[deprecated(note = "a test hook")]
    pub fn take_applied(&mut self) -> Vec<Record> {
        self.hooks().take_applied()
    }
}
