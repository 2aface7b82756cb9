//! The types with which `clients`, which decodes requests, passes them to `order`, which executes
//! them in FIFO order.

use crate::api::ConnId;
use crate::messages::Scope;
use alloc::sync::Arc;
use alloc::vec::Vec;
use zk_proto::{OpCode, RequestHeader};
use zk_types::{Identity, SessionId};

/// A request on an established session.
pub(crate) struct ClientRequest<'r> {
    pub(crate) conn: ConnId,
    pub(crate) session: SessionId,
    pub(crate) rights: SessionRights,
    pub(crate) identities: &'r Arc<[Identity]>,
    pub(crate) identity_bytes: usize,
    pub(crate) header: RequestHeader,
    pub(crate) body: &'r [u8],
    /// The total size of the large requests in the throttle queue.
    pub(crate) large_throttled_bytes: usize,
}

/// The requests that a session may make.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SessionRights {
    All,
    /// A local session that cannot create ephemeral nodes.
    NoEphemerals,
    /// A local session that is upgraded before its first ephemeral node.
    UntilEphemeral,
    /// Only reads, because the server is in read-only mode.
    ReadOnly,
}

impl SessionRights {
    pub(crate) fn scope(self) -> Scope {
        match self {
            SessionRights::All | SessionRights::ReadOnly => Scope::Global,
            SessionRights::NoEphemerals | SessionRights::UntilEphemeral => Scope::Local,
        }
    }
}

/// A request with a known answer.
#[derive(Clone)]
pub(crate) struct Answered {
    pub(crate) header: RequestHeader,
    pub(crate) op: OpCode,
    /// Bytes of the request.
    pub(crate) bytes: usize,
    pub(crate) reply: Vec<u8>,
    pub(crate) after: AfterAnswer,
}

/// Whether a connection stays open after an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AfterAnswer {
    KeepOpen,
    /// The answer tells the client that its connection ends.
    Close,
    /// The client gets no answer, and does not expect the close.
    Disconnect,
}

/// The load outside a connection's pipeline that counts against its limits.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Backlog {
    /// This connection's requests in the throttle queue.
    pub(crate) throttled: QueueSize,
    pub(crate) total_throttled: QueueSize,
    /// Bytes of the client's identities, which requests carry.
    pub(crate) identity_bytes: usize,
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct QueueSize {
    pub(crate) requests: usize,
    pub(crate) bytes: usize,
}

/// The string that a request record begins with, which is the path in most of them.
#[inline]
pub(crate) fn leading_path(record: &[u8]) -> Option<&[u8]> {
    let (length, rest) = record.split_first_chunk()?;
    rest.get(..usize::try_from(u32::from_be_bytes(*length)).ok()?)
}

/// Whether the operation is a write, as `mntr` counts them.
pub(crate) fn is_update(op: OpCode) -> bool {
    match op {
        OpCode::Create
        | OpCode::Create2
        | OpCode::CreateContainer
        | OpCode::CreateTtl
        | OpCode::Delete
        | OpCode::DeleteContainer
        | OpCode::SetData
        | OpCode::SetAcl
        | OpCode::Multi
        | OpCode::Reconfig
        | OpCode::CreateIfNotExists
        | OpCode::DeleteRecursive
        | OpCode::TryDelete
        | OpCode::CreateSession
        | OpCode::CloseSession => true,
        OpCode::Exists
        | OpCode::GetData
        | OpCode::GetAcl
        | OpCode::GetChildren
        | OpCode::GetChildren2
        | OpCode::GetAllChildrenNumber
        | OpCode::GetEphemerals
        | OpCode::Sync
        | OpCode::Ping
        | OpCode::Check
        | OpCode::MultiRead
        | OpCode::CheckWatches
        | OpCode::RemoveWatches
        | OpCode::AddWatch
        | OpCode::SetWatches
        | OpCode::SetWatches2
        | OpCode::WhoAmI
        | OpCode::FilteredList
        | OpCode::ListWithStatsAndData
        | OpCode::ListRecursive
        | OpCode::GetChildrenPage
        | OpCode::CheckNotExists
        | OpCode::CheckStat
        | OpCode::Auth
        | OpCode::Sasl
        | OpCode::Error
        | OpCode::Notification => false,
    }
}
