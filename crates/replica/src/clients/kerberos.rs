//! Kerberos authentication of clients. The shell passes tokens to the system's GSSAPI library, and
//! this module turns the principal into identities.
//!
//! Source: `operations.md` §10.2.

use super::connection::TOO_MANY_IDENTITIES;
use super::{Clients, Effect};
use crate::api::{ConnId, Unproven};
use crate::kerberos::{KerberosAnswer, KerberosToken};
use crate::request::{AfterAnswer, Answered};
use alloc::vec::Vec;
use auth::SaslAnswer;
use zk_proto::{OpCode, RequestHeader, Xid, reply};
use zk_types::Zxid;

impl Clients {
    /// Passes a token to the shell if it belongs to a Kerberos exchange, and returns whether it
    /// does. DIGEST-MD5 begins with an empty token, and Kerberos with [`APPLICATION_TAG`].
    pub(super) fn try_kerberos(&mut self, conn: ConnId, xid: Xid, token: &[u8]) -> bool {
        let Some(connection) = self.connections.get_mut(conn) else {
            return false;
        };
        let begins = token.first() == Some(&APPLICATION_TAG);
        if !self.kerberos.offered || !(begins || connection.kerberos.is_some()) {
            return false;
        }
        connection.kerberos = Some(xid);
        let token = token.to_vec();
        let token = KerberosToken { conn, token };
        self.effects.push_back(Effect::Kerberos(token));
        true
    }

    /// See [`crate::io::Input::ClientKerberos`].
    pub(crate) fn on_kerberos(&mut self, conn: ConnId, answer: &KerberosAnswer) {
        let Some(connection) = self.connections.get_mut(conn) else {
            return;
        };
        let Some(xid) = connection.kerberos.take() else {
            return;
        };
        let (mut reply, mut after) = (Vec::new(), AfterAnswer::KeepOpen);
        let mut is_over_limit = false;
        let is_accepted = match answer {
            KerberosAnswer::Token(token) => {
                connection.kerberos = Some(xid);
                reply::sasl(&mut reply, xid, Zxid::ZERO, Some(token));
                true
            }
            KerberosAnswer::Proven(name) => {
                let realm = self.kerberos.realm.as_deref();
                zk_types::mutant!("kerberos-realm-unchecked", realm = None);
                let identities = self.authenticator.of_principal_in(name, realm);
                // The Java client treats an empty token as another step, and a null token as the
                // end.
                reply::sasl(&mut reply, xid, Zxid::ZERO, None);
                identities.is_some_and(|identities| {
                    is_over_limit =
                        !connection.add_identities(identities, &mut self.identity_memory);
                    !is_over_limit
                })
            }
            KerberosAnswer::Refused => false,
        };
        if !is_accepted {
            reply.clear();
            if let SaslAnswer::Refused(code) = self.authenticator.unproven(&mut connection.sasl) {
                reply::sasl_refused(&mut reply, xid, code);
                after = AfterAnswer::Close;
                self.counts.auth_failed += 1;
                self.report_auth_failure(conn, Unproven::Sasl);
            } else {
                reply::sasl(&mut reply, xid, Zxid::ZERO, None);
            }
        }
        if is_over_limit {
            self.report_refusal(conn, TOO_MANY_IDENTITIES);
        }
        let (op, bytes) = (OpCode::Sasl, 0);
        let header = RequestHeader {
            xid,
            opcode: op.code(),
        };
        let answered = Answered {
            header,
            op,
            bytes,
            reply,
            after,
        };
        self.effects.push_back(Effect::Answer(conn, answered));
    }
}

/// `[APPLICATION 0]`, with which every first token of GSSAPI begins. Source: RFC 2743 §3.1.
const APPLICATION_TAG: u8 = 0x60;
