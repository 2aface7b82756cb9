//! Auth packets, SASL, and enforced authentication. Source: `client-protocol.md` §8.5, §8.7 and
//! §8.8.

use super::connection::TOO_MANY_IDENTITIES;
use super::{Clients, Effect};
use crate::api::{ConnId, Unproven};
use crate::io::Output;
use crate::notice::{Notice, RefusalReason};
use crate::request::{AfterAnswer, Answered};
use alloc::borrow::ToOwned;
use alloc::string::String;
use alloc::vec::Vec;
use auth::{EnsembleVerdict, NONCE_BYTES, Proof, SaslAnswer};
use rand_chacha::rand_core::Rng;
use zk_proto::{AuthPacket, OpCode, RequestHeader, reply};
use zk_types::{ErrorCode, Zxid};

impl Clients {
    /// See [`crate::Hooks::client_digest`].
    pub(crate) fn on_digest(&mut self, conn: ConnId, id: &str) {
        let digests = self.digests.entry(conn).or_default();
        digests.push_back(id.to_owned());
    }

    /// Recordings contain no passwords, so a replay supplies the resulting digest id in advance.
    /// Takes that id, if any.
    fn take_digest(&mut self, conn: ConnId, scheme: Option<&str>) -> Option<String> {
        if self.digests.is_empty() || scheme != Some("digest") {
            return None;
        }
        self.digests.get_mut(&conn)?.pop_front()
    }

    /// Handles an auth packet. The identity applies to later requests at once, while the reply is
    /// sent in order.
    pub(super) fn on_auth<N>(
        &mut self,
        conn: ConnId,
        header: RequestHeader,
        packet: &AuthPacket<'_>,
        bytes: usize,
    ) -> Option<N> {
        let (scheme, credentials) = (packet.scheme.as_deref(), packet.auth.as_deref());
        let digest = self.take_digest(conn, scheme);
        let connection = self.connections.get_mut(conn)?;
        let outcome = match digest {
            Some(id) => self.authenticator.of_digest_id(id),
            None => self
                .authenticator
                .of_packet(scheme, credentials, connection.ip),
        };
        // The TLS handshake has already authenticated the certificate, so an `x509` packet is not
        // an error.
        let is_certified = scheme == Some("x509")
            && connection
                .identities
                .iter()
                .any(|identity| identity.scheme == "x509");
        let is_offered = scheme == Some("digest") && self.config.auth.digest.is_some();
        let reason_if_refused = match outcome {
            Proof::Proven(_) => Some(TOO_MANY_IDENTITIES),
            Proof::Nothing if !is_offered => Some(RefusalReason::AuthScheme),
            Proof::Nothing | Proof::Ensemble(_) => None,
        };
        let is_authenticated = match outcome {
            Proof::Proven(identities) => {
                connection.add_identities(identities, &mut self.identity_memory)
            }
            Proof::Nothing => is_certified,
            Proof::Ensemble(verdict) => {
                self.counts.ensemble.count(verdict);
                if verdict == EnsembleVerdict::Wrong {
                    self.report_auth_failure(conn, Unproven::Ensemble);
                    return self.close_after_replies(conn);
                }
                true
            }
        };
        let mut reply = Vec::new();
        let after = if is_authenticated {
            reply::void(&mut reply, header.xid, Zxid::ZERO);
            AfterAnswer::KeepOpen
        } else {
            self.counts.auth_failed += 1;
            self.report_auth_failure(conn, Unproven::Packet);
            if let Some(why) = reason_if_refused {
                self.report_refusal(conn, why);
            }
            reply::error(&mut reply, header.xid, Zxid::ZERO, ErrorCode::AuthFailed);
            AfterAnswer::Close
        };
        let answered = Answered {
            header,
            op: OpCode::Auth,
            bytes,
            reply,
            after,
        };
        self.answer(conn, answered)
    }

    /// Handles one step of a SASL exchange. A null token closes the connection.
    pub(super) fn on_sasl<N>(
        &mut self,
        conn: ConnId,
        header: RequestHeader,
        token: Option<&[u8]>,
    ) -> Option<N> {
        let Some(token) = token else {
            return self.close_after_replies(conn);
        };
        if self.try_kerberos(conn, header.xid, token) {
            return None;
        }
        let mut nonce = [0; NONCE_BYTES];
        self.nonces.fill_bytes(&mut nonce);
        let connection = self.connections.get_mut(conn)?;
        let mut reply = Vec::new();
        let xid = header.xid;
        let refuse = |reply: &mut Vec<u8>, code| {
            reply::sasl_refused(reply, xid, code);
            AfterAnswer::Close
        };
        let after = match self.authenticator.step(&mut connection.sasl, nonce, token) {
            SaslAnswer::Token(token) => {
                reply::sasl(&mut reply, xid, Zxid::ZERO, Some(&token));
                AfterAnswer::KeepOpen
            }
            SaslAnswer::Proven { token, identities } => {
                if connection.add_identities(identities, &mut self.identity_memory) {
                    reply::sasl(&mut reply, xid, Zxid::ZERO, Some(&token));
                    AfterAnswer::KeepOpen
                } else {
                    self.report_refusal(conn, TOO_MANY_IDENTITIES);
                    refuse(&mut reply, ErrorCode::AuthFailed)
                }
            }
            SaslAnswer::NoToken => {
                if !self.authenticator.has_sasl_users() {
                    let notice = Notice::SaslUnavailable { ip: connection.ip };
                    self.effects
                        .push_back(Effect::Output(Output::Notice(notice)));
                }
                reply::sasl(&mut reply, xid, Zxid::ZERO, None);
                AfterAnswer::KeepOpen
            }
            SaslAnswer::Refused(code) => refuse(&mut reply, code),
        };
        if after == AfterAnswer::Close {
            self.counts.auth_failed += 1;
            self.report_auth_failure(conn, Unproven::Sasl);
        }
        let answered = Answered {
            header,
            op: OpCode::Sasl,
            bytes: token.len(),
            reply,
            after,
        };
        self.answer(conn, answered)
    }

    /// Whether the connection has authenticated with an enforced scheme, or none is enforced.
    pub(crate) fn is_admitted(&self, conn: ConnId) -> bool {
        let connection = self.connections.get(conn);
        connection.is_some_and(|connection| self.authenticator.admits(&connection.identities))
    }

    pub(crate) fn admits_anonymous(&self) -> bool {
        self.authenticator.admits(&[])
    }

    /// Fails a request from a client that had to authenticate first, and closes the connection.
    pub(super) fn reject_unauthenticated<N>(
        &mut self,
        conn: ConnId,
        header: RequestHeader,
    ) -> Option<N> {
        self.report_auth_failure(conn, Unproven::Demanded);
        let mut reply = Vec::new();
        let code = ErrorCode::SessionClosedRequireSaslAuth;
        reply::error(&mut reply, header.xid, Zxid::ZERO, code);
        let answered = Answered {
            header,
            op: OpCode::from_code(header.opcode).unwrap_or(OpCode::Error),
            bytes: 0,
            reply,
            after: AfterAnswer::Close,
        };
        self.answer(conn, answered)
    }

    pub(super) fn report_auth_failure(&mut self, conn: ConnId, what: Unproven) {
        if let Some(connection) = self.connections.get(conn) {
            let ip = connection.ip;
            let event = Output::Notice(Notice::ClientAuthFailed { ip, what });
            self.effects.push_back(Effect::Output(event));
        }
    }
}
