//! A snapshot's records. Each has a four-byte big-endian length prefix. Nodes have their own
//! encoding, and all other records use postcard.
//!
//! ```text
//! Head  Quota*  Time?  { Acl? Node }*  End
//! ```
//!
//! Nodes are in slab order, the root first. An ACL precedes the first node that uses it. A node
//! refers to its parent by slab index, and may precede it.

use alloc::borrow::Cow;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use serde::{Deserialize, Serialize};
use zk_types::{Acl, Perms, WallTime, Zxid};

/// Version of the format below.
pub(super) const FORMAT: u32 = 2;

/// The size of the length prefix.
pub(super) const PREFIX_BYTES: usize = 4;

/// Large enough for a node with the longest accepted data, name and ACL.
pub(super) const RECORD_BYTES_MAX: usize = 1 << 30;

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Record<'a> {
    Head {
        format: u32,
        zxid: Zxid,
        digest: u64,
        nodes: u64,
    },
    /// An active quota and its usage, which follows from the history and not from the nodes.
    Quota {
        path: &'a str,
        count: i64,
        bytes: i64,
    },
    /// An ACL under the number that nodes refer to.
    Acl {
        id: u32,
        entries: Cow<'a, [Acl]>,
    },
    End,
}

/// The ID of an ACL that no node has. It holds the time of the last transaction, in the only form
/// that release 0.2.0 reads and ignores.
pub(super) const TIME_ID: u32 = u32::MAX;

pub(super) fn of_time(time: WallTime) -> Record<'static> {
    let entry = Acl {
        perms: Perms(0),
        scheme: String::from("time"),
        id: time.0.to_string(),
    };
    Record::Acl {
        id: TIME_ID,
        entries: Vec::from([entry]).into(),
    }
}

/// Appends a record with its length.
pub(super) fn append(out: &mut Vec<u8>, record: &Record<'_>) {
    let start = out.len();
    out.extend_from_slice(&[0; PREFIX_BYTES]);
    postcard::to_extend(record, out).expect("every record can be encoded");
    let length = out.len() - start - PREFIX_BYTES;
    assert!(
        length <= RECORD_BYTES_MAX,
        "an accepted write fits a record"
    );
    let length = u32::try_from(length).expect("the bound is below 2^32");
    out[start..start + PREFIX_BYTES].copy_from_slice(&length.to_be_bytes());
}
