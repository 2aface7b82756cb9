//! How the servers of an ensemble identify themselves to each other.

use super::Ensemble;
use zk_types::ServerId;

impl Ensemble {
    /// The id that a server claims from its next start on. Dials for that id do not reach it.
    pub(crate) fn set_id(&mut self, index: usize, id: ServerId) {
        self.servers[index].config.me = id;
    }

    /// A server presents a certificate on the links that it dials from now on.
    pub(crate) fn give_certificate(&mut self, index: usize) {
        self.servers[index].has_certificate = true;
    }

    /// A server has a trust store for its peers, from its next start on.
    pub(crate) fn trust_peer_certificates(&mut self, index: usize) {
        self.servers[index].trusts_peer_certificates = true;
    }
}
