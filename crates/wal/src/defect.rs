//! Names the file because of which a server is not whole.

use crate::File;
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
pub(crate) enum Problem {
    Missing,
    /// The file exists, but its contents cannot be used.
    Invalid,
    /// The log has no valid record at this offset, although it had one.
    EndsEarly(u64),
    /// The file is intact, but the records before it are missing.
    AfterAGap,
    Outdated,
    OtherLog,
}

impl Defect {
    pub(crate) fn new(file: File, problem: Problem) -> Defect {
        Defect { file, problem }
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
            Problem::AfterAGap => f.write_str("follows a log file that is missing or incomplete"),
            Problem::Outdated => f.write_str("is older than the log"),
            Problem::OtherLog => f.write_str("names another log than that in the log directory"),
        }
    }
}
