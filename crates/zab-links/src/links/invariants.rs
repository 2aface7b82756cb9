//! Checks the indexes of links against the links.

use super::{LinkState, Links, Purpose};
use zk_types::{Violated, invariants};

impl Links {
    /// For the simulator.
    #[doc(hidden)]
    pub fn check_invariants(&self, violated: &mut Violated) {
        let (mut quorum_links, mut mesh_links) = (0, 0);
        for (id, link) in &self.links {
            let is_indexed = match link.purpose {
                Purpose::QuorumOut { protocol, .. }
                | Purpose::QuorumIn {
                    from: Some(_),
                    protocol,
                } => {
                    quorum_links += 1;
                    self.by_protocol.get(&protocol) == Some(id)
                }
                Purpose::ElectionOut { to } => {
                    mesh_links += 1;
                    self.mesh
                        .get(&to)
                        .is_some_and(|peer| peer.link == Some(*id))
                }
                Purpose::ElectionIn { from: Some(from) } => {
                    self.election_link_from(from) == Some(*id)
                }
                Purpose::ElectionIn { from: None } | Purpose::QuorumIn { from: None, .. } => {
                    self.unadmitted.iter().any(|(_, other)| other == id)
                }
                Purpose::Announcement { .. }
                | Purpose::Callback { .. }
                | Purpose::Inquiry { .. }
                | Purpose::AddressCheck { .. } => true,
            };
            invariants! { violated;
                "every link is indexed, or has a handshake timeout" => is_indexed,
                "output for a peer is due to be flushed" =>
                    link.out.is_empty()
                        || link.state == LinkState::Dialling || self.unflushed.contains(*id),
            }
        }
        let mut waiting = self
            .unadmitted
            .iter()
            .map(|(_, id)| id)
            .chain(self.processes.held.keys());
        invariants! { violated;
            "only open links are indexed" => self.by_protocol.len() == quorum_links
                && self.mesh.values().filter(|peer| peer.link.is_some()).count() == mesh_links,
            "only open links wait for admission" => waiting.all(|id| self.links.contains_key(id)),
            "the mesh reaches the current and the proposed voters" =>
                self.members.voters().chain(self.newest.voters())
                    .all(|(id, _)| id == self.me || self.mesh.contains_key(&id)),
        }
    }
}
