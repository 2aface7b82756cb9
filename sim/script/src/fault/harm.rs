//! Disk faults.

use crate::names::server_name;
use core::fmt;
use serde::{Deserialize, Serialize};
use sim_core::internal::{IoFault, LieKind, Micros};

/// One kind of harm to a disk. Files are named without their directory, times are microseconds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Harm {
    /// Operations fail.
    Trouble {
        /// Which, and how.
        trouble: IoFault,
        /// For how long, if not once.
        length: Micros,
    },
    /// Other programs fill the volume.
    Fill {
        /// The bytes that stay free.
        free: u64,
        /// How long.
        length: Micros,
    },
    /// One lane of operations stops answering, while the other lane goes on.
    StallLane {
        /// Whether the stopped lane is the lane of snapshots.
        background: bool,
        /// How long.
        length: Micros,
    },
    /// The sector at a place went elsewhere when it was written.
    Misdirect {
        /// Of which file.
        file: String,
        /// Where it belongs.
        offset: usize,
    },
    /// The sector at a place is read from elsewhere, once.
    Misread {
        /// Of which file.
        file: String,
        /// Where it is.
        offset: usize,
        /// Decides where it is read.
        key: u64,
    },
    /// The sector at a place cannot be read.
    Unreadable {
        /// Of which file.
        file: String,
        /// Where it is.
        offset: usize,
    },
    /// The newest snapshot is cut off.
    CutSnapshot {
        /// How many of a thousand parts are left.
        permille: u32,
    },
    /// A segment of the log is gone.
    LoseSegment,
    /// A bit of one of the two copies in a small file flips.
    RotCopy {
        /// Which file.
        file: String,
        /// Which copy, 0 or 1.
        copy: usize,
    },
    /// Both copies in a small file are damaged.
    LoseCopies {
        /// Which file.
        file: String,
    },
    /// Files lie about that mean nothing.
    Litter {
        /// Decides which.
        key: u64,
    },
    /// From now on the disk says that something is durable which is not.
    Lie {
        /// How.
        kind: LieKind,
        /// Decides how the lie shows in the end.
        key: u64,
    },
    /// The backup that was made is restored.
    Restore,
    /// Two servers run with each other's disk.
    Swap {
        /// The other one.
        with: usize,
        /// Until somebody notices.
        length: Micros,
    },
}

impl Harm {
    /// Whether the harm needs the server to be down.
    pub fn needs_rest(&self) -> bool {
        match self {
            Harm::LoseSegment
            | Harm::RotCopy { .. }
            | Harm::LoseCopies { .. }
            | Harm::Litter { .. }
            | Harm::Restore
            | Harm::Swap { .. } => true,
            Harm::Trouble { .. }
            | Harm::Fill { .. }
            | Harm::StallLane { .. }
            | Harm::Misdirect { .. }
            | Harm::Misread { .. }
            | Harm::Unreadable { .. }
            | Harm::CutSnapshot { .. }
            | Harm::Lie { .. } => false,
        }
    }
}

impl fmt::Display for Harm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Harm::Trouble { trouble, length } => {
                write!(f, "{} for {} ms", trouble.name(), length / 1_000)
            }
            Harm::Fill { free, length } => {
                write!(f, "{free} bytes are free for {} ms", length / 1_000)
            }
            Harm::StallLane { background, length } => {
                let lane = if *background { "background" } else { "log" };
                write!(f, "the {lane} lane stalls for {} ms", length / 1_000)
            }
            Harm::Misdirect { file, offset } => write!(f, "misdirected write {file} at {offset}"),
            Harm::Misread { file, offset, .. } => write!(f, "misdirected read {file} at {offset}"),
            Harm::Unreadable { file, offset } => write!(f, "unreadable {file} at {offset}"),
            Harm::CutSnapshot { permille } => {
                write!(f, "the newest snapshot keeps {permille} of 1000 parts")
            }
            Harm::LoseSegment => f.write_str("a segment is gone"),
            Harm::RotCopy { file, copy } => write!(f, "rot in copy {copy} of {file}"),
            Harm::LoseCopies { file } => write!(f, "rot in both copies of {file}"),
            Harm::Litter { key } => write!(f, "stray files ({key:x})"),
            Harm::Lie { kind, key } => write!(f, "begins: {} ({key:x})", kind.name()),
            Harm::Restore => f.write_str("the backup is restored"),
            Harm::Swap { with, length } => {
                let ms = length / 1_000;
                write!(f, "has the disk of {} for {ms} ms", server_name(*with))
            }
        }
    }
}
