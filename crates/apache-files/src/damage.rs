//! Why a file cannot be read.

use jute::DecodeError;
use zk_types::PathError;

/// An error in a file, with its offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{fault} at byte {offset}")]
pub struct Damage {
    /// The offset in the uncompressed file.
    pub offset: u64,
    /// The kind of error.
    pub fault: Fault,
}

/// A kind of error in a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Fault {
    /// Another kind of file.
    #[error("not an Apache ZooKeeper {expected}: bad magic number")]
    Magic {
        /// The expected kind of file.
        expected: &'static str,
    },
    /// An unknown format version.
    #[error("unknown format version {0}")]
    Version(i32),
    /// A record is corrupt, and more records follow it.
    #[error("a transaction in the middle of the log is corrupt")]
    DamagedMiddle,
    /// The bytes of the last record are incomplete or damaged.
    #[error("the last transaction is incomplete")]
    Torn,
    /// A record cannot be decoded.
    #[error("a record cannot be decoded ({0})")]
    Record(#[from] DecodeError),
    /// A transaction that Apache does not have.
    #[error("unknown transaction type")]
    ForeignTxn,
    /// A node has an invalid path.
    #[error("a node has an invalid path ({0})")]
    Path(PathError),
    /// The checksum over a snapshot is wrong.
    #[error("the checksum of the preceding bytes is wrong")]
    Checksum,
}

impl Damage {
    pub(crate) fn at(offset: usize, fault: impl Into<Fault>) -> Damage {
        Damage {
            offset: u64::try_from(offset).unwrap_or(u64::MAX),
            fault: fault.into(),
        }
    }
}
