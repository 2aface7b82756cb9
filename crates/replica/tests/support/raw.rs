//! Frames written out by hand, so that a test shows the exact bytes.

use super::Standalone;
use replica::ConnId;

pub(crate) use base16ct::lower::encode_string as to_hex;

// Opcodes, written out so that these tests do not rely on the product's table.
pub(crate) const CREATE: i32 = 1;
pub(crate) const DELETE: i32 = 2;
pub(crate) const EXISTS: i32 = 3;
pub(crate) const GET_DATA: i32 = 4;
pub(crate) const SET_DATA: i32 = 5;
pub(crate) const GET_ACL: i32 = 6;
pub(crate) const SET_ACL: i32 = 7;
pub(crate) const GET_CHILDREN: i32 = 8;
pub(crate) const SYNC: i32 = 9;
pub(crate) const PING: i32 = 11;
pub(crate) const GET_CHILDREN2: i32 = 12;
pub(crate) const MULTI: i32 = 14;
pub(crate) const CREATE2: i32 = 15;
pub(crate) const RECONFIG: i32 = 16;
pub(crate) const CHECK_WATCHES: i32 = 17;
pub(crate) const REMOVE_WATCHES: i32 = 18;
pub(crate) const CREATE_CONTAINER: i32 = 19;
pub(crate) const CREATE_TTL: i32 = 21;
pub(crate) const MULTI_READ: i32 = 22;
pub(crate) const AUTH: i32 = 100;
pub(crate) const SET_WATCHES: i32 = 101;
pub(crate) const SASL: i32 = 102;
pub(crate) const GET_EPHEMERALS: i32 = 103;
pub(crate) const COUNT_CHILDREN: i32 = 104;
pub(crate) const ADD_WATCH: i32 = 106;
pub(crate) const WHO_AM_I: i32 = 107;
pub(crate) const CLOSE_SESSION: i32 = -11;
pub(crate) const CHECK: i32 = 13;
pub(crate) const SET_WATCHES2: i32 = 105;
pub(crate) const ERROR_RESULT: i32 = -1;
pub(crate) const UNKNOWN_OPCODE: i32 = 99;

// Error codes.
pub(crate) const MARSHALLING_ERROR: i32 = -5;
pub(crate) const UNIMPLEMENTED: i32 = -6;
pub(crate) const BAD_ARGUMENTS: i32 = -8;
pub(crate) const NEW_CONFIG_NO_QUORUM: i32 = -13;
pub(crate) const NO_NODE: i32 = -101;
pub(crate) const NO_AUTH: i32 = -102;
pub(crate) const BAD_VERSION: i32 = -103;
pub(crate) const NO_CHILDREN_FOR_EPHEMERALS: i32 = -108;
pub(crate) const NODE_EXISTS: i32 = -110;
pub(crate) const NOT_EMPTY: i32 = -111;
pub(crate) const INVALID_ACL: i32 = -114;
pub(crate) const AUTH_FAILED: i32 = -115;
pub(crate) const NOT_READ_ONLY: i32 = -119;
pub(crate) const EPHEMERAL_ON_LOCAL_SESSION: i32 = -120;
pub(crate) const NO_WATCHER: i32 = -121;
pub(crate) const RECONFIG_DISABLED: i32 = -123;
pub(crate) const AUTH_REQUIRED: i32 = -124;
pub(crate) const QUOTA_EXCEEDED: i32 = -125;
pub(crate) const THROTTLED: i32 = -127;

pub(crate) const EVENT_XID: i32 = -1;
pub(crate) const PING_XID: i32 = -2;
pub(crate) const AUTH_XID: i32 = -4;
pub(crate) const SET_WATCHES_XID: i32 = -8;

// Create modes.
pub(crate) const PERSISTENT: i32 = 0;
pub(crate) const EPHEMERAL: i32 = 1;
pub(crate) const SEQUENTIAL: i32 = 2;
pub(crate) const EPHEMERAL_SEQUENTIAL: i32 = 3;
pub(crate) const CONTAINER: i32 = 4;
pub(crate) const TTL: i32 = 5;
pub(crate) const SEQUENTIAL_TTL: i32 = 6;

pub(crate) const PERM_READ: i32 = 1;
pub(crate) const PERM_WRITE: i32 = 2;
pub(crate) const PERM_CREATE: i32 = 4;
pub(crate) const PERM_DELETE: i32 = 8;
pub(crate) const PERM_ADMIN: i32 = 16;
pub(crate) const PERM_ALL: i32 = 31;

// The modes of `addWatch`, and the watch kinds of `checkWatches` and `removeWatches`.
pub(crate) const MODE_PERSISTENT: i32 = 0;
pub(crate) const MODE_RECURSIVE: i32 = 1;
pub(crate) const KIND_CHILDREN: i32 = 1;
pub(crate) const KIND_DATA: i32 = 2;
pub(crate) const KIND_ANY: i32 = 3;
pub(crate) const KIND_PERSISTENT: i32 = 4;
pub(crate) const KIND_RECURSIVE: i32 = 5;

// The field offsets in an encoded Stat, and its size.
pub(crate) const CZXID: usize = 0;
pub(crate) const MZXID: usize = 8;
pub(crate) const CTIME: usize = 16;
pub(crate) const MTIME: usize = 24;
pub(crate) const VERSION: usize = 32;
pub(crate) const CVERSION: usize = 36;
pub(crate) const AVERSION: usize = 40;
pub(crate) const EPHEMERAL_OWNER: usize = 44;
pub(crate) const DATA_LENGTH: usize = 52;
pub(crate) const NUM_CHILDREN: usize = 56;
pub(crate) const PZXID: usize = 60;
pub(crate) const STAT_BYTES: usize = 68;

/// Parses a hex dump, ignoring separators.
pub(crate) fn hex(dump: &str) -> Vec<u8> {
    let digits: String = dump.chars().filter(char::is_ascii_hexdigit).collect();
    base16ct::mixed::decode_vec(digits).expect(dump)
}

/// Asserts that the server sent exactly the bytes of the dump.
pub(crate) fn assert_bytes(sent: &[u8], dump: &str) {
    assert_eq!(to_hex(sent), to_hex(&hex(dump)), "expected {dump}");
}

pub(crate) fn int(value: i32) -> Vec<u8> {
    value.to_be_bytes().to_vec()
}

pub(crate) fn long(value: i64) -> Vec<u8> {
    value.to_be_bytes().to_vec()
}

/// A `ustring` or `buffer`.
pub(crate) fn text(value: impl AsRef<[u8]>) -> Vec<u8> {
    let value = value.as_ref();
    let mut bytes = int(i32::try_from(value.len()).expect("a short text"));
    bytes.extend(value);
    bytes
}

/// A null `ustring`, `buffer` or `vector`.
pub(crate) fn null() -> Vec<u8> {
    int(-1)
}

/// The ACL `world:anyone` with all permissions.
pub(crate) fn world_acl() -> Vec<u8> {
    acl(&[(PERM_ALL, "world", "anyone")])
}

pub(crate) fn acl(entries: &[(i32, &str, &str)]) -> Vec<u8> {
    let mut bytes = int(i32::try_from(entries.len()).expect("a short list"));
    for (perms, scheme, id) in entries {
        bytes.extend([int(*perms), text(scheme), text(id)].concat());
    }
    bytes
}

pub(crate) fn watch() -> Vec<u8> {
    vec![1]
}

pub(crate) fn no_watch() -> Vec<u8> {
    vec![0]
}

/// The fields of a `create` request with empty data and the open ACL.
pub(crate) fn create_record(path: &str, mode: i32) -> [Vec<u8>; 4] {
    [text(path), text(""), world_acl(), int(mode)]
}

/// The header before each operation of a multi: its type, the `done` flag and an unused error code.
pub(crate) fn multi_header(opcode: i32) -> Vec<u8> {
    [int(opcode), vec![0], int(-1)].concat()
}

pub(crate) fn multi_end() -> Vec<u8> {
    [int(-1), vec![1], int(-1)].concat()
}

/// A whole frame: its length, header and record.
pub(crate) fn frame(xid: i32, opcode: i32, record: &[Vec<u8>]) -> Vec<u8> {
    text([int(xid), int(opcode), record.concat()].concat())
}

/// One reply, or event, as bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Reply {
    pub(crate) xid: i32,
    pub(crate) zxid: i64,
    pub(crate) err: i32,
    pub(crate) body: Vec<u8>,
}

/// Splits a server's output into frames.
pub(crate) fn replies(mut sent: &[u8]) -> Vec<Reply> {
    let mut replies = Vec::new();
    while !sent.is_empty() {
        let length = usize::try_from(int_at(sent, 0)).expect("a length");
        let (frame, rest) = sent[4..].split_at(length);
        replies.push(Reply {
            xid: int_at(frame, 0),
            zxid: long_at(frame, 4),
            err: int_at(frame, 12),
            body: frame[16..].to_vec(),
        });
        sent = rest;
    }
    replies
}

pub(crate) fn int_at(bytes: &[u8], at: usize) -> i32 {
    i32::from_be_bytes(bytes[at..at + 4].try_into().expect("four bytes"))
}

pub(crate) fn long_at(bytes: &[u8], at: usize) -> i64 {
    i64::from_be_bytes(bytes[at..at + 8].try_into().expect("eight bytes"))
}

impl Standalone {
    /// Sends a request and returns the only reply.
    pub(crate) fn call(&mut self, conn: ConnId, opcode: i32, record: &[Vec<u8>]) -> Reply {
        let sent = self.send(conn, &frame(1, opcode, record));
        let mut replies = replies(&sent);
        assert_eq!(replies.len(), 1, "one reply to {opcode}: {replies:?}");
        replies.remove(0)
    }

    /// The error code of the reply to one request.
    pub(crate) fn code(&mut self, conn: ConnId, opcode: i32, record: &[Vec<u8>]) -> i32 {
        self.call(conn, opcode, record).err
    }

    #[track_caller]
    pub(crate) fn call_ok(&mut self, conn: ConnId, opcode: i32, record: &[Vec<u8>]) {
        assert_eq!(self.code(conn, opcode, record), 0);
    }

    #[track_caller]
    pub(crate) fn call_fails(&mut self, conn: ConnId, opcode: i32, record: &[Vec<u8>], code: i32) {
        assert_eq!(self.code(conn, opcode, record), code);
    }

    /// Creates a znode with the open ACL.
    pub(crate) fn create_node(&mut self, conn: ConnId, path: &str) {
        let record = [text(path), text(""), world_acl(), int(0)];
        assert_eq!(self.code(conn, CREATE, &record), 0, "{path} is created");
    }

    /// Sets a znode's data, without a version check.
    pub(crate) fn set_data(&mut self, conn: ConnId, path: &str, data: &str) {
        let record = [text(path), text(data), int(-1)];
        assert_eq!(self.code(conn, SET_DATA, &record), 0, "{path} is set");
    }

    pub(crate) fn is_closed(&self, conn: ConnId) -> bool {
        self.closed.contains(&conn)
    }
}
