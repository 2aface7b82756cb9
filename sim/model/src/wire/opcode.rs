//! The opcodes that oracles and hand-written clients refer to by name.

pub const CLOSE_SESSION: i32 = -11;
pub const CREATE_SESSION: i32 = -10;
pub const CREATE: i32 = 1;
pub const DELETE: i32 = 2;
pub const EXISTS: i32 = 3;
pub const GET_DATA: i32 = 4;
pub const SET_DATA: i32 = 5;
pub(crate) const GET_ACL: i32 = 6;
pub const SET_ACL: i32 = 7;
pub const GET_CHILDREN: i32 = 8;
pub const SYNC: i32 = 9;
pub const PING: i32 = 11;
pub const GET_CHILDREN2: i32 = 12;
pub const CHECK: i32 = 13;
pub const MULTI: i32 = 14;
pub const CREATE2: i32 = 15;
pub const RECONFIG: i32 = 16;
pub(crate) const CHECK_WATCHES: i32 = 17;
pub(crate) const REMOVE_WATCHES: i32 = 18;
pub(crate) const CREATE_CONTAINER: i32 = 19;
pub const DELETE_CONTAINER: i32 = 20;
pub(crate) const CREATE_TTL: i32 = 21;
pub const MULTI_READ: i32 = 22;
pub const AUTH: i32 = 100;
pub const SET_WATCHES: i32 = 101;
pub const SASL: i32 = 102;
pub(crate) const GET_EPHEMERALS: i32 = 103;
pub(crate) const GET_ALL_CHILDREN_NUMBER: i32 = 104;
pub const SET_WATCHES2: i32 = 105;
pub const ADD_WATCH: i32 = 106;
pub(crate) const WHO_AM_I: i32 = 107;
pub(crate) const FILTERED_LIST: i32 = 500;
pub(crate) const CHECK_NOT_EXISTS: i32 = 501;
pub const CREATE_IF_NOT_EXISTS: i32 = 502;
pub(crate) const REMOVE_RECURSIVE: i32 = 503;
pub(crate) const CHECK_STAT: i32 = 504;
pub(crate) const TRY_REMOVE: i32 = 505;
pub const FILTERED_LIST_WITH_DETAILS: i32 = 506;
pub const LIST_RECURSIVE: i32 = 507;
pub(crate) const GET_CHILDREN_PAGE: i32 = 2260;

/// Whether a request can become a record of the log.
pub fn is_write(opcode: i32) -> bool {
    matches!(
        opcode,
        CLOSE_SESSION
            | CREATE
            | DELETE
            | SET_DATA
            | SET_ACL
            | CHECK
            | MULTI
            | CREATE2
            | RECONFIG
            | CREATE_CONTAINER
            | CREATE_TTL
            | CREATE_IF_NOT_EXISTS
            | REMOVE_RECURSIVE
            | TRY_REMOVE
    )
}
