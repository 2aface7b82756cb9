//! Keeps a typo in the leader's config file out of the first member list in the log. See ADR 0017.

use super::Links;
use super::routes::{CHECKSUMS_MAX, Entry, erase, stated_addresses, update};
use alloc::string::ToString;
use quorum_proto::Process;
use zab_core::io::Input as ZabInput;
use zk_types::{Membership, ServerId, mutant};

impl Links {
    /// The input that brings the protocol's list up to date, if it may have changed.
    pub(super) fn poll_first_members(&mut self) -> Option<ZabInput> {
        if !core::mem::take(&mut self.are_first_members_stale) {
            return None;
        }
        let members = self.first_members();
        mutant!("first-list-has-the-leaders-typo", members = None);
        Some(ZabInput::FirstMembers { members })
    }

    /// The configured members, with each disputed address replaced by the one that its server
    /// states, or else erased.
    ///
    /// Without this:
    ///
    /// 1. The leader's file has a typo in a peer's address. The peer dials the leader, so the
    ///    ensemble works and nobody notices.
    /// 2. The first reconfiguration starts from the leader's file, and commits the typo.
    /// 3. The other servers adopt it, although their own files were right.
    ///
    /// Scenario: `typo-in-the-first-reconfiguration-with-a-member-down`.
    #[cold]
    fn first_members(&self) -> Option<Membership> {
        let mut list = self
            .has_configured_members()
            .then(|| self.members.clone())?;
        let ids = self.members.iter().map(|(server, _)| server);
        for server in ids.filter(|server| *server != self.me && self.is_disputed(*server)) {
            update(&mut list, server, |member| {
                match stated_addresses(self, server) {
                    Some(stated) => member.addresses = stated,
                    None => erase(server, member),
                }
            });
        }
        Membership::parse(&list.to_string()).is_ok().then_some(list)
    }

    /// Whether other members have reported their config files, and none has this server's address
    /// for `server`.
    fn is_disputed(&self, server: ServerId) -> bool {
        let Some(address) = Entry::peer(server).of(&self.members) else {
            return false;
        };
        let checksum = Process::checksum(server, &address);
        let mut is_contradicted = false;
        for peer_id in self.members.iter().map(|(id, _)| id) {
            let Some(peer) = self.process(peer_id) else {
                continue;
            };
            if peer.configured.contains(&checksum) {
                return false;
            }
            // A missing checksum proves nothing if the server itself states no address, as with a
            // wildcard in its own line, or if another peer's list may have been cut short.
            is_contradicted |= if peer_id == server {
                !peer.address.is_empty()
            } else {
                peer.configured.len() < CHECKSUMS_MAX
            };
        }
        is_contradicted
    }
}
