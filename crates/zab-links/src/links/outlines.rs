//! Asks the voters how far their histories reach. They answer a callback with their handshake.

use super::history::outline_in;
use super::{Link, Links, PeerPort, Purpose};
use alloc::vec::Vec;
use quorum_proto::Handshake;
use zab_core::Outline;
use zk_types::ServerId;

impl Links {
    #[doc(hidden)]
    pub fn ask_for_outlines(&mut self) {
        for to in self.mesh.keys().copied().collect::<Vec<ServerId>>() {
            let is_asked =
                |link: &Link| matches!(link.purpose, Purpose::Callback { to: it } if it == to);
            if !self.links.values().any(is_asked) {
                self.dial(Purpose::Callback { to }, to, PeerPort::Election);
            }
        }
    }

    /// This server's outline while it leads, and otherwise the last one that a leader has sent.
    #[doc(hidden)]
    pub fn leader_outline(&self) -> Option<&Outline> {
        let own = self.outline.as_ref().filter(|own| own.is_leading());
        own.or(self.leader_outline.as_ref())
    }

    pub(super) fn note_outline(&mut self, server: ServerId, reply: &Handshake) {
        if reply.hello.sender == server
            && self.check_history(reply).is_ok()
            && let Some(outline) = outline_in(reply).filter(Outline::is_leading)
        {
            self.leader_outline = Some(outline);
        }
    }
}
