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

/// Whether a request can become a record of the log.
pub(crate) fn is_write(opcode: i32) -> bool {
    matches!(
        opcode,
        CLOSE_SESSION | CREATE | DELETE | 5 | 7 | 13..=16 | 19 | 21 | 502 | 503 | 505
    )
}
