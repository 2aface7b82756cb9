//! Requests to a client. Paths are below the chroot. The version `None` stands for any version.

use alloc::string::String;
use alloc::vec::Vec;
use zk_proto::{AddWatchMode, WatcherType};
use zk_types::{Acl, Zxid};

/// One request to the ensemble.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClientRequest {
    /// Creates a node.
    Create(Create),
    /// Deletes a node.
    Delete {
        /// The node's path.
        path: String,
        /// The expected version.
        version: Option<i32>,
    },
    /// Asks whether a node exists.
    Exists {
        /// The node's path.
        path: String,
        /// A watch for its next creation, deletion or data change.
        watch: Option<Watcher>,
    },
    /// Reads data.
    GetData {
        /// The node's path.
        path: String,
        /// A watch for its next data change or its deletion.
        watch: Option<Watcher>,
    },
    /// Sets data.
    SetData {
        /// The node's path.
        path: String,
        /// Data; null and empty are distinct.
        data: Option<Vec<u8>>,
        /// The expected version.
        version: Option<i32>,
    },
    /// Lists children.
    GetChildren {
        /// The node's path.
        path: String,
        /// A watch for the next change of its children, or its deletion.
        watch: Option<Watcher>,
    },
    /// Lists one page of children, newest first. First send [`ClientRequest::ServerFeatures`] on
    /// the same connection and check for `children-pages`; otherwise the server disconnects.
    GetChildrenPage {
        /// The node's path.
        path: String,
        /// The requested page size.
        names_max: usize,
        /// The end of the previous page, `None` for the first page.
        after: Option<PageEnd>,
    },
    /// Reads the names of the server's extensions, a line each. Apache's servers answer `NoNode`.
    ServerFeatures,
    /// Reads an ACL.
    GetAcl {
        /// The node's path.
        path: String,
    },
    /// Reads the ACL of a node's parent. That of `/` is above the chroot. Without a chroot, `/` has
    /// no parent, and the request fails with `NoNode` without being sent.
    GetParentAcl {
        /// The node's path. The node need not exist.
        path: String,
    },
    /// Sets an ACL.
    SetAcl {
        /// The node's path.
        path: String,
        /// The new ACL.
        acl: Vec<Acl>,
        /// The expected ACL version.
        version: Option<i32>,
    },
    /// Catches the server up with its leader, so that later reads see all earlier writes.
    Sync {
        /// Any path.
        path: String,
    },
    /// Several writes, all or nothing.
    Multi(Vec<MultiOp>),
    /// Server only: a multi of ClickHouse Keeper's `checkStat` and one write. First read
    /// `/keeper/feature_flags` on the same connection; otherwise the server rejects the multi.
    #[doc(hidden)]
    GuardedWrite {
        /// The node that is checked.
        path: String,
        /// The transaction that must have created that node.
        czxid: Zxid,
        /// The write.
        write: MultiOp,
    },
    /// Several reads.
    MultiRead(Vec<MultiReadOp>),
    /// Sets a persistent watch.
    AddWatch {
        /// The node's path.
        path: String,
        /// Whether it is recursive.
        mode: AddWatchMode,
        /// The recipient of its events.
        watcher: Watcher,
    },
    /// Removes watches, here and on the server.
    RemoveWatches {
        /// The node's path.
        path: String,
        /// The type of watches to remove.
        kind: WatcherType,
    },
    /// Checks whether the server has a watch on the path.
    CheckWatches {
        /// The node's path.
        path: String,
        /// The type of watches to look for.
        kind: WatcherType,
    },
    /// Lists the session's ephemeral nodes.
    GetEphemerals {
        /// The path prefix. `/` selects the whole chroot.
        prefix: String,
    },
    /// Counts all descendants.
    GetAllChildrenNumber {
        /// The node's path.
        path: String,
    },
    /// Lists the connection's identities.
    WhoAmI,
    /// Changes the ensemble's configuration.
    Reconfig {
        /// Servers to add or change, as `server.N=` lines.
        joining: Option<String>,
        /// Ids of servers to remove.
        leaving: Option<String>,
        /// The full new member list, for a non-incremental reconfiguration.
        members: Option<String>,
        /// The expected configuration version.
        version: Option<i64>,
    },
}

impl ClientRequest {
    /// Whether the request changes nothing in the tree, so that it can be repeated.
    pub fn is_read(&self) -> bool {
        match self {
            ClientRequest::Exists { .. }
            | ClientRequest::GetData { .. }
            | ClientRequest::GetChildren { .. }
            | ClientRequest::GetChildrenPage { .. }
            | ClientRequest::ServerFeatures
            | ClientRequest::GetAcl { .. }
            | ClientRequest::GetParentAcl { .. }
            | ClientRequest::Sync { .. }
            | ClientRequest::MultiRead(_)
            | ClientRequest::AddWatch { .. }
            | ClientRequest::CheckWatches { .. }
            | ClientRequest::GetEphemerals { .. }
            | ClientRequest::GetAllChildrenNumber { .. }
            | ClientRequest::WhoAmI => true,
            ClientRequest::Create(_)
            | ClientRequest::Delete { .. }
            | ClientRequest::SetData { .. }
            | ClientRequest::SetAcl { .. }
            | ClientRequest::Multi(_)
            | ClientRequest::GuardedWrite { .. }
            | ClientRequest::RemoveWatches { .. }
            | ClientRequest::Reconfig { .. } => false,
        }
    }
}

/// The end of a page of children.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PageEnd {
    /// The cursor that the server returned.
    pub zxid: i64,
    /// The page's last name.
    pub name: String,
}

/// The recipient of a watch's events.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Watcher {
    /// Only the session's event stream, like Java's default watcher.
    Session,
    /// Also the request's own listener: [`crate::Output::Event`] lists its ticket.
    Own,
}

/// A node to create.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Create {
    /// Path, without the suffix of a sequential node.
    pub path: String,
    /// Data; null and empty are distinct.
    pub data: Option<Vec<u8>>,
    /// The ACL. Servers reject an empty one.
    pub acl: Vec<Acl>,
    /// The node's lifetime, and whether it is sequential.
    pub mode: CreateMode,
    /// The contents of the reply.
    pub reply: CreateReply,
}

/// How long a node lives, and whether its name gets a sequence number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CreateMode {
    /// Until it is deleted.
    Persistent,
    /// The same, with a sequence number.
    PersistentSequential,
    /// As long as the session.
    Ephemeral,
    /// The same, with a sequence number.
    EphemeralSequential,
    /// Until its last child is gone.
    Container,
    /// Until it has been childless and unmodified for this many milliseconds.
    Ttl(i64),
    /// The same, with a sequence number.
    TtlSequential(i64),
}

impl CreateMode {
    /// Whether the server appends a sequence number to the name.
    pub fn is_sequential(self) -> bool {
        match self {
            CreateMode::PersistentSequential
            | CreateMode::EphemeralSequential
            | CreateMode::TtlSequential(_) => true,
            CreateMode::Persistent
            | CreateMode::Ephemeral
            | CreateMode::Container
            | CreateMode::Ttl(_) => false,
        }
    }

    /// The flags on the wire. Source: `client-protocol.md` §4.1.
    pub(crate) fn flags(self) -> i32 {
        match self {
            CreateMode::Persistent => 0,
            CreateMode::Ephemeral => 1,
            CreateMode::PersistentSequential => 2,
            CreateMode::EphemeralSequential => 3,
            CreateMode::Container => 4,
            CreateMode::Ttl(_) => 5,
            CreateMode::TtlSequential(_) => 6,
        }
    }
}

/// The contents of the reply to a creation. Containers and TTL nodes always come with their Stat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CreateReply {
    /// Its path.
    Path,
    /// Its path and Stat.
    PathAndStat,
}

/// One part of a multi.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MultiOp {
    /// Creates a node.
    Create(Create),
    /// Deletes a node.
    Delete {
        /// The node's path.
        path: String,
        /// The expected version.
        version: Option<i32>,
    },
    /// Sets data.
    SetData {
        /// The node's path.
        path: String,
        /// Data; null and empty are distinct.
        data: Option<Vec<u8>>,
        /// The expected version.
        version: Option<i32>,
    },
    /// Checks that a node exists.
    Check {
        /// The node's path.
        path: String,
        /// The expected version.
        version: Option<i32>,
    },
}

/// One part of a multi-read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MultiReadOp {
    /// Reads data.
    GetData {
        /// The node's path.
        path: String,
    },
    /// Lists children.
    GetChildren {
        /// The node's path.
        path: String,
    },
}
