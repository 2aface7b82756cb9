//! Names the file because of which a server is not whole.

use super::Finding;
use super::access::Access;
use crate::{Disk, File};
use core::fmt;

/// Why a server's files may lack something that it has acknowledged or promised. It displays as a
/// clause that names the file.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Defect {
    /// The first file that was found wanting. There may be others.
    pub file: File,
    problem: Problem,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Problem {
    Missing,
    /// The file exists, but its contents cannot be used.
    Invalid,
    /// The log has no valid record at this offset, although it had one.
    EndsEarly(u64),
    Outdated,
    OtherLog,
}

impl Defect {
    pub(super) fn new(file: File, problem: Problem) -> Defect {
        Defect { file, problem }
    }

    /// A file without valid contents.
    pub(super) fn lost<D: Disk>(access: &Access<'_, D>, file: File) -> Defect {
        match access.length(&file) {
            Some(_) => Defect::new(file, Problem::Invalid),
            None => Defect::new(file, Problem::Missing),
        }
    }

    /// The defect, if the finding can explain missing records.
    pub(super) fn of_finding<D: Disk>(access: &Access<'_, D>, finding: &Finding) -> Option<Defect> {
        match finding {
            Finding::Damage { file, .. } if access.length(file).is_none() => {
                Some(Defect::new(file.clone(), Problem::Missing))
            }
            Finding::Damage { file, offset } => {
                Some(Defect::new(file.clone(), Problem::EndsEarly(*offset)))
            }
            Finding::Missing { file } | Finding::SnapshotInvalid { file, .. } => {
                Some(Defect::lost(access, file.clone()))
            }
            Finding::TornTail { .. }
            | Finding::DamageBelowBase { .. }
            | Finding::CopyRepaired { .. }
            | Finding::PromiseLost
            | Finding::ManifestLost
            | Finding::StrayRemoved { .. } => None,
        }
    }
}

impl fmt::Display for Defect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ", self.file)?;
        match self.problem {
            Problem::Missing => f.write_str("is missing"),
            Problem::Invalid => f.write_str("is incomplete, corrupt or unreadable"),
            Problem::EndsEarly(offset) => write!(
                f,
                "ends the log too early at byte {offset}: the rest is missing, corrupt or unreadable"
            ),
            Problem::Outdated => f.write_str("is older than the log"),
            Problem::OtherLog => f.write_str("names another log than that in the log directory"),
        }
    }
}
