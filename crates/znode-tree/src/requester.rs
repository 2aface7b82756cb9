//! The sender of a write, and the ways in which a write is rejected.

use alloc::vec::Vec;
use core::fmt;
use zk_types::{ErrorCode, Identity, SessionId};

/// Whether a session may own ephemeral nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EphemeralRight {
    /// A global session may.
    Granted,
    /// A local session that cannot be upgraded may not.
    Denied,
}

/// The session and identities that sent a write.
#[derive(Clone, Copy, Debug)]
pub struct Requester<'a> {
    /// The session; the owner of ephemeral nodes it creates.
    pub session: SessionId,
    /// The connection's identities when the request was decoded. The caller authenticates them. One
    /// with the scheme `super` passes every permission check.
    pub identities: &'a [Identity],
    /// The session table's check result. An error is returned at the point where ZooKeeper checks
    /// the session, so that earlier checks take precedence.
    ///
    /// The tree knows of a close only while it is pending. Without this check, a closed session can
    /// write, and its new ephemeral nodes are never deleted.
    pub session_check: Result<(), ErrorCode>,
    /// Whether the session may own ephemeral nodes.
    pub ephemerals: EphemeralRight,
}

impl<'a> Requester<'a> {
    /// A global session with the given identities, which the caller has found to be live.
    pub fn new(session: SessionId, identities: &'a [Identity]) -> Self {
        Requester {
            session,
            identities,
            session_check: Ok(()),
            ephemerals: EphemeralRight::Granted,
        }
    }
}

/// Why a request was rejected.
///
/// A refusal is a read. It may rest on a pending write that never commits, or on the tree of a
/// deposed leader, so a client could get `NodeExists` for a node that never existed. Send it only
/// once all earlier proposals have committed, and a quorum has confirmed the leader since the
/// request arrived. In `zab-core`, `Input::Sync` waits for both. If the leader steps down first,
/// drop the refusal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// The reply's header carries this code and there is no body.
    Error(ErrorCode),
    /// A multi failed: one entry per operation, `None` (code 0) before the failing one,
    /// [`ErrorCode::RuntimeInconsistency`] after it; the reply's header carries no error.
    Multi(Vec<Option<ErrorCode>>),
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Refusal::Error(code) => code.fmt(f),
            Refusal::Multi(codes) => {
                let mut codes = codes.iter().enumerate();
                match codes.find_map(|(index, code)| Some((index, (*code)?))) {
                    Some((index, code)) => write!(f, "the multi failed at index {index}: {code}"),
                    None => f.write_str("the multi failed"),
                }
            }
        }
    }
}

impl core::error::Error for Refusal {}
