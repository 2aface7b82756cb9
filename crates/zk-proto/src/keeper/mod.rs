//! ClickHouse Keeper's protocol extensions, with opcodes from 500 up.
//!
//! Source: `docs/formats/client-extensions.md`.

mod read;
mod result;
mod write;

pub use read::{KeeperRead, ListFilter};
pub use result::{ChildrenDetails, KeeperResult};
pub(crate) use write::{opcode_of_op, opcode_of_txn, read_op, read_txn, write_op, write_txn};
