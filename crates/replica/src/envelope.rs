//! The payload of a log record: a transaction, and the request that it answers.
//!
//! Eight bytes hold the id of the server that received the request, and eight the request's tag.
//! The transaction follows in Apache's log format. The opening of a session may end with the hash
//! of its password, which earlier releases skip as they do Apache's digest.

use crate::messages::RequestTag;
use alloc::vec::Vec;
use jute::{DecodeError, Reader, Writer};
use session::PasswordHash;
use zab_core::ConfigRecord;
use zk_proto::{decode_shared_txn, encode_txn};
use zk_types::{
    Bytes, CreateTxn, ErrorCode, Record, RecordBody, ServerId, SessionId, Txn, TxnHeader, WallTime,
};

/// The server and request that await a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Origin {
    pub(crate) server: ServerId,
    pub(crate) tag: RequestTag,
}

const RECONFIG_PAYLOAD_BYTES: usize = 24;

/// The payload of a client's reconfiguration: its origin, and the leader's wall clock time.
pub(crate) fn encode_reconfig(origin: Origin, time: WallTime) -> [u8; RECONFIG_PAYLOAD_BYTES] {
    let mut payload = [0; RECONFIG_PAYLOAD_BYTES];
    payload[..8].copy_from_slice(&origin.server.0.to_be_bytes());
    payload[8..16].copy_from_slice(&origin.tag.0.to_be_bytes());
    payload[16..].copy_from_slice(&time.0.to_be_bytes());
    payload
}

/// Returns `None` if no client requested the reconfiguration.
pub(crate) fn decode_reconfig(payload: &[u8]) -> Option<(Origin, WallTime)> {
    if payload.len() != RECONFIG_PAYLOAD_BYTES {
        return None;
    }
    let mut reader = Reader::new(payload, payload.len());
    let origin = read_origin(&mut reader).ok()?;
    let time = WallTime(reader.long("time").ok()?);
    Some((origin, time))
}

/// The largest scratch buffer that is kept for reuse.
const SCRATCH_BYTES: usize = 64 << 10;

/// Encodes a transaction's payload, overwriting `scratch`.
pub(crate) fn encode(
    origin: Origin,
    header: &TxnHeader,
    txn: &Txn,
    hash: Option<PasswordHash>,
    scratch: &mut Vec<u8>,
) -> Bytes {
    scratch.clear();
    let mut writer = Writer::new(scratch);
    writer.long(origin.server.0.cast_signed());
    writer.long(origin.tag.0.cast_signed());
    encode_txn(header, txn, scratch);
    if let Some(hash) = hash {
        scratch.extend_from_slice(&hash.0);
    }
    let has_one_value = matches!(txn, Txn::SetData { .. } | Txn::Create(_));
    if scratch.capacity() > SCRATCH_BYTES || has_one_value && scratch.len() >= Bytes::LARGE {
        return core::mem::take(scratch).into();
    }
    Bytes::from(scratch.as_slice())
}

/// The origin, the header and the timeout.
const OPENING_BYTES: usize = 52;

/// The hash in the payload of `txn`, if that opens a session with a random password.
#[inline]
pub(crate) fn password_hash(txn: &Txn, payload: &[u8]) -> Option<PasswordHash> {
    let Txn::CreateSession { .. } = txn else {
        return None;
    };
    Some(PasswordHash(payload.get(OPENING_BYTES..)?.try_into().ok()?))
}

/// The transaction, of no session, from which new sessions get random passwords. All releases apply
/// an error as a no-op.
pub(crate) const PASSWORD_SWITCH: Txn = Txn::Error(ErrorCode::AuthFailed);

/// Whether new sessions get random passwords after this transaction, if it decides that. A leader
/// of 0.2.0 could also switch back.
#[inline]
pub(crate) fn switched_passwords(header: &TxnHeader, txn: &Txn) -> Option<bool> {
    if header.session != SessionId::NONE {
        return None;
    }
    let is_random = *txn == PASSWORD_SWITCH;
    (is_random || *txn == Txn::Error(ErrorCode::Unimplemented)).then_some(is_random)
}

/// Makes a large value refer to the `payload` that was encoded from it, so that the tree and the
/// log share one copy.
#[inline]
pub(crate) fn share_data(txn: &mut Txn, payload: &Bytes) {
    if payload.len() >= Bytes::LARGE
        && let Txn::SetData { data, .. } | Txn::Create(CreateTxn { data, .. }) = txn
        && let Ok((_, _, decoded)) = decode(payload)
        && let Txn::SetData { data: shared, .. } | Txn::Create(CreateTxn { data: shared, .. }) =
            decoded
    {
        *data = shared;
    }
}

/// The server that a transaction's request came to.
pub(crate) fn server_of(payload: &[u8]) -> Option<ServerId> {
    Some(ServerId(u64::from_be_bytes(*payload.first_chunk()?)))
}

/// The timestamp of a record's transaction. It is at offset 36, after the origin, the session, the
/// cxid and the zxid.
#[inline]
pub(crate) fn time_of(record: &Record) -> Option<WallTime> {
    let RecordBody::Txn(payload) = &record.body else {
        return None;
    };
    Some(WallTime(i64::from_be_bytes(
        *payload.get(36..)?.first_chunk()?,
    )))
}

pub(crate) fn origin_of(record: &Record) -> Option<Origin> {
    match &record.body {
        RecordBody::Txn(payload) => read_origin(&mut Reader::new(payload, payload.len())).ok(),
        RecordBody::Config(body) => Some(decode_reconfig(ConfigRecord::decode(body)?.payload)?.0),
        RecordBody::Marker => None,
    }
}

fn read_origin(reader: &mut Reader<'_>) -> Result<Origin, DecodeError> {
    let server = ServerId(reader.long("origin")?.cast_unsigned());
    let tag = RequestTag(reader.long("tag")?.cast_unsigned());
    Ok(Origin { server, tag })
}

pub(crate) fn decode(payload: &Bytes) -> Result<(Origin, TxnHeader, Txn), DecodeError> {
    let mut reader = Reader::new(payload, payload.len());
    let origin = read_origin(&mut reader)?;
    let (header, txn) = decode_shared_txn(reader.rest(), payload)?;
    Ok((origin, header, txn))
}
