//! Opcode names as used in differential test scripts, classes of opcodes, and error codes.

use anyhow::{Context, Result};
pub(crate) use xtask::codec::opcode::*;

pub(crate) const NO_NODE: i32 = -101;
pub(crate) const NODE_EXISTS: i32 = -110;
pub(crate) const AUTH_FAILED: i32 = -115;
pub(crate) const SASL_REQUIRED: i32 = -124;

const NAMES: [(&str, i32); 31] = [
    ("create", CREATE),
    ("delete", DELETE),
    ("exists", EXISTS),
    ("getData", GET_DATA),
    ("setData", SET_DATA),
    ("getACL", GET_ACL),
    ("setACL", SET_ACL),
    ("getChildren", GET_CHILDREN),
    ("sync", SYNC),
    ("ping", PING),
    ("getChildren2", GET_CHILDREN_2),
    ("check", CHECK),
    ("multi", MULTI),
    ("create2", CREATE_2),
    ("reconfig", RECONFIG),
    ("checkWatches", CHECK_WATCHES),
    ("removeWatches", REMOVE_WATCHES),
    ("createContainer", CREATE_CONTAINER),
    ("deleteContainer", DELETE_CONTAINER),
    ("createTTL", CREATE_TTL),
    ("multiRead", MULTI_READ),
    ("auth", AUTH),
    ("setWatches", SET_WATCHES),
    ("sasl", SASL),
    ("getEphemerals", GET_EPHEMERALS),
    ("getAllChildrenNumber", GET_ALL_CHILDREN_NUMBER),
    ("setWatches2", SET_WATCHES_2),
    ("addWatch", ADD_WATCH),
    ("whoAmI", WHO_AM_I),
    ("createSession", CREATE_SESSION),
    ("closeSession", CLOSE_SESSION),
];

/// An opcode's name, or its number if it is unknown.
pub(crate) fn name(code: i32) -> String {
    match NAMES.iter().find(|(_, it)| *it == code) {
        Some((name, _)) => (*name).to_owned(),
        None => code.to_string(),
    }
}

/// Parses an opcode's name or number.
pub(crate) fn code(name: &str) -> Result<i32> {
    match NAMES.iter().find(|(it, _)| *it == name) {
        Some((_, code)) => Ok(*code),
        None => name.parse().context("no operation has this name"),
    }
}

/// Whether servers recognise the opcode outside a multi.
pub(crate) fn is_known(code: i32) -> bool {
    code != CHECK && NAMES.iter().any(|(_, it)| *it == code)
}

/// Whether the operation changes the replicated state.
pub(crate) fn is_write(code: i32) -> bool {
    matches!(
        code,
        CREATE
            | CREATE_2
            | CREATE_CONTAINER
            | CREATE_TTL
            | DELETE
            | SET_DATA
            | SET_ACL
            | MULTI
            | RECONFIG
            | CLOSE_SESSION
            | CREATE_SESSION
            | DELETE_CONTAINER
    )
}
