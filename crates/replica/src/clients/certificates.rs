//! Authenticates clients by their TLS certificate, before their first request.
//!
//! Source: `client-protocol.md` §8.3; ZooKeeper `X509AuthenticationProvider`.

use super::Clients;
use crate::api::ConnId;
use alloc::borrow::ToOwned;
use alloc::vec;
use zk_types::Identity;

impl Clients {
    /// See [`crate::io::Input::ClientCertificate`].
    pub(crate) fn on_certificate(&mut self, conn: ConnId, subject: &str) {
        let Some(connection) = self.connections.get_mut(conn) else {
            return self.admission.on_certificate(conn, subject);
        };
        if !self.certificates.offered {
            return;
        }
        let identity = |scheme: &str| Identity {
            scheme: scheme.to_owned(),
            id: subject.to_owned(),
        };
        let mut authenticated = vec![identity("x509")];
        let is_super = self.certificates.supers.contains(subject);
        zk_types::mutant!("every-certificate-is-super", is_super = true);
        if is_super {
            authenticated.push(identity("super"));
        }
        // A subject that exceeds the size limit for identities is ignored.
        connection.add_identities(authenticated, &mut self.identity_memory);
    }
}
