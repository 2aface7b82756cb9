//! The opcodes that oracles and hand-written clients refer to by name.

pub const CREATE: i32 = 1;
pub const DELETE: i32 = 2;
pub const EXISTS: i32 = 3;
pub const GET_DATA: i32 = 4;
pub const PING: i32 = 11;
pub(crate) const MULTI_READ: i32 = 22;
pub const AUTH: i32 = 100;
pub const SET_WATCHES: i32 = 101;
pub const SASL: i32 = 102;
pub const CLOSE_SESSION: i32 = -11;
pub(crate) const GET_ACL: i32 = 6;
pub(crate) const CHECK_WATCHES: i32 = 17;
pub(crate) const REMOVE_WATCHES: i32 = 18;
pub(crate) const GET_EPHEMERALS: i32 = 103;
pub(crate) const GET_ALL_CHILDREN_NUMBER: i32 = 104;
pub(crate) const WHO_AM_I: i32 = 107;
pub(crate) const FILTERED_LIST: i32 = 500;
pub(crate) const CHECK_NOT_EXISTS: i32 = 501;
pub(crate) const REMOVE_RECURSIVE: i32 = 503;
pub(crate) const CHECK_STAT: i32 = 504;
pub(crate) const TRY_REMOVE: i32 = 505;
pub(crate) const FILTERED_LIST_WITH_DETAILS: i32 = 506;
pub(crate) const LIST_RECURSIVE: i32 = 507;
pub(crate) const GET_CHILDREN_PAGE: i32 = 2260;

/// Whether a request can become a record of the log.
pub(crate) fn is_write(opcode: i32) -> bool {
    matches!(
        opcode,
        CLOSE_SESSION | CREATE | DELETE | 5 | 7 | 13
            ..=16 | 19 | 21 | 502 | REMOVE_RECURSIVE | TRY_REMOVE
    )
}
