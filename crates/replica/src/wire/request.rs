//! The bytes of [`ToLeader`]. A server's own requests have the form of a client's, with opcodes
//! that no client can send.

use super::{FromLearner, encode};
use crate::messages::{ForwardedRequest, RequestTag, Scope, ToLeader};
use alloc::sync::Arc;
use alloc::vec::Vec;
use postcard::{from_bytes, take_from_bytes};
use serde::{Deserialize, Serialize, Serializer};
use zk_proto::OpCode;
use zk_types::{Bytes, ErrorCode, Identity, SessionId};

/// Added to an opcode for [`ForwardedRequest::allows_ttl_nodes`].
const TTL_NODES: i32 = 1 << 30;
const RESTORE: i32 = -1_000;
const REJOIN: i32 = -1_001;
const RENEW: i32 = -1_002;

/// The order of the variants is part of the wire format.
#[derive(Serialize, Deserialize)]
enum Raw<'b> {
    Request(#[serde(borrow)] RawRequest<'b>),
    Revalidate(RequestTag, SessionId, i32, Scope),
    Touched(Vec<SessionId>),
}

#[derive(Serialize, Deserialize)]
struct RawRequest<'b> {
    tag: RequestTag,
    session: SessionId,
    scope: Scope,
    cxid: i32,
    opcode: i32,
    identities: Arc<[Identity]>,
    #[serde(serialize_with = "as_one_string")]
    body: &'b [u8],
}

/// The same bytes as serde's default, which would write them one by one.
fn as_one_string<S: Serializer>(bytes: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_bytes(bytes)
}

impl ToLeader {
    pub(crate) fn encode(self) -> Bytes {
        match self {
            ToLeader::Request(request) => encode(&Raw::Request(RawRequest {
                tag: request.tag,
                session: request.session,
                scope: request.scope,
                cxid: request.cxid,
                opcode: request.op.code() + TTL_NODES * i32::from(request.allows_ttl_nodes),
                identities: request.identities,
                body: &request.body,
            })),
            ToLeader::Restore { tag, steps } => encode_own(tag, RESTORE, &steps),
            ToLeader::Rejoin { tag, sessions } => encode_own(tag, REJOIN, &sessions),
            ToLeader::Renew { tag, renewal } => encode_own(tag, RENEW, &renewal),
            ToLeader::Revalidate {
                tag,
                session,
                timeout_ms,
                scope,
            } => encode(&Raw::Revalidate(tag, session, timeout_ms, scope)),
            ToLeader::Touched { sessions } => encode(&Raw::Touched(sessions)),
        }
    }
}

fn encode_own(tag: RequestTag, opcode: i32, body: &impl Serialize) -> Bytes {
    encode(&Raw::Request(RawRequest {
        tag,
        session: SessionId::NONE,
        scope: Scope::Global,
        cxid: 0,
        opcode,
        identities: Arc::new([]),
        body: &encode(body),
    }))
}

/// Also returns the bytes after the message. The body of a large request refers to `bytes`.
pub(super) fn decode(bytes: &Bytes) -> Option<(FromLearner, &[u8])> {
    let (raw, rest) = take_from_bytes(bytes).ok()?;
    let message = match raw {
        Raw::Request(request) => return Some((request.interpret(bytes)?, rest)),
        Raw::Revalidate(tag, session, timeout_ms, scope) => ToLeader::Revalidate {
            tag,
            session,
            timeout_ms,
            scope,
        },
        Raw::Touched(sessions) => ToLeader::Touched { sessions },
    };
    Some((FromLearner::Request(message), rest))
}

impl RawRequest<'_> {
    /// `None` for an unreadable renewal, whose sender expects no refusal.
    fn interpret(self, bytes: &Bytes) -> Option<FromLearner> {
        let (tag, body) = (self.tag, self.body);
        let refused = |code| Some(FromLearner::Unreadable(tag, code));
        Some(FromLearner::Request(match self.opcode {
            RESTORE => match from_bytes(body) {
                Ok(steps) => ToLeader::Restore { tag, steps },
                Err(_) => return refused(ErrorCode::MarshallingError),
            },
            REJOIN => match from_bytes(body) {
                Ok(sessions) => ToLeader::Rejoin { tag, sessions },
                Err(_) => return refused(ErrorCode::Unimplemented),
            },
            RENEW => {
                let renewal = from_bytes(body).ok()?;
                ToLeader::Renew { tag, renewal }
            }
            opcode => {
                let allows_ttl_nodes = opcode >= TTL_NODES;
                let opcode = opcode - TTL_NODES * i32::from(allows_ttl_nodes);
                let Some(op) = OpCode::from_code(opcode) else {
                    return refused(ErrorCode::Unimplemented);
                };
                ToLeader::Request(ForwardedRequest {
                    tag,
                    session: self.session,
                    scope: self.scope,
                    cxid: self.cxid,
                    op,
                    allows_ttl_nodes,
                    identities: self.identities,
                    body: bytes.slice_or_copy(body),
                })
            }
        }))
    }
}
