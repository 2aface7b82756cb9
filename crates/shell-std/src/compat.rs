//! Released names of items that have been renamed.

pub use shell_core::Io as Around;
pub use wal_fs::{DiskReport as LaneReport, DiskThreads as Lanes};

/// Answers a client's Kerberos token.
#[deprecated(note = "use `KerberosHandler`")]
#[doc(hidden)]
pub type KerberosDesk = shell_core::KerberosHandler;

/// Answers another server's Kerberos token.
#[deprecated(note = "use `PeerKerberosHandler`")]
#[doc(hidden)]
pub type PeerKerberosDesk = shell_core::PeerKerberosHandler;
