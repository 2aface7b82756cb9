//! The free space of a volume, as reported by the code that runs the log's disk queues (*lanes*).

use crate::Directory;
use alloc::vec::Vec;

/// The free space on a directory's volume.
///
/// A disk may return it, encoded, from [`crate::DiskOp::Allocate`] and
/// [`crate::DiskOp::SyncDirectory`]. A lane that waits for space reports it to
/// [`crate::Wal::on_free_space`] after each attempt. Without reports, the log assumes unlimited space.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct FreeSpace {
    /// The directory.
    pub directory: Directory,
    /// Identifies the volume. Directories on one volume share its free space.
    pub volume: u64,
    /// Bytes that are free.
    pub bytes: u64,
    /// Whether an operation of [`crate::Lane::Log`] waits for space.
    pub log_waits: bool,
}

impl FreeSpace {
    /// A report that `bytes` are free on the directory's volume.
    pub fn new(directory: Directory, volume: u64, bytes: u64) -> Self {
        FreeSpace {
            directory,
            volume,
            bytes,
            log_waits: false,
        }
    }

    /// Marks that an operation of [`crate::Lane::Log`] waits for space.
    #[must_use]
    pub fn while_log_waits(self) -> Self {
        FreeSpace {
            log_waits: true,
            ..self
        }
    }

    /// Encodes the report as the result of a disk operation.
    pub fn to_bytes(self) -> Vec<u8> {
        let directory = match self.directory {
            Directory::Log => 0,
            Directory::Data => 1,
        };
        let mut bytes = alloc::vec![directory, u8::from(self.log_waits)];
        bytes.extend_from_slice(&self.volume.to_be_bytes());
        bytes.extend_from_slice(&self.bytes.to_be_bytes());
        bytes
    }

    /// Decodes an answer; `None` when the answer does not report free space.
    pub fn read(answer: &[u8]) -> Option<Self> {
        let (&[directory, log_waits], numbers) = answer.split_first_chunk()?;
        let (volume, bytes) = numbers.split_first_chunk()?;
        Some(FreeSpace {
            directory: match directory {
                0 => Directory::Log,
                1 => Directory::Data,
                _ => return None,
            },
            volume: u64::from_be_bytes(*volume),
            bytes: u64::from_be_bytes(bytes.try_into().ok()?),
            log_waits: log_waits != 0,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_round_trips_and_other_bytes_are_rejected() {
        for directory in [Directory::Log, Directory::Data] {
            let free = FreeSpace::new(directory, 7, u64::MAX - 1);
            for free in [free, free.while_log_waits()] {
                assert_eq!(FreeSpace::read(&free.to_bytes()), Some(free));
            }
        }
        assert_eq!(FreeSpace::read(&[]), None);
        assert_eq!(FreeSpace::read(&[0; 17]), None);
        assert_eq!(FreeSpace::read(&[0; 19]), None);
        assert_eq!(FreeSpace::read(&[2; 18]), None);
    }
}
