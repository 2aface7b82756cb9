//! The faults that a test can inflict.

use std::fmt;
use std::time::Duration;

/// Something that goes wrong. Machines are numbered from 0, servers first.
///
/// A fault lasts until [`Fault::Heal`], or until [`Fault::Restart`] if it stopped a process. A
/// fault that does not apply is skipped: a crash, pause or reset of a process that is down, a restart
/// of one that runs, a disk fault of an application, or a partition of a machine from itself. A test
/// in which every fault is skipped has checked nothing, and may fail for that.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Fault {
    /// The process is killed. Its connections close, and its unsynced writes stay in the page
    /// cache.
    Crash(usize),
    /// The machine loses power. Its peers are not notified, and unsynced writes are lost or torn.
    PowerLoss(usize),
    /// The process is suspended while its clock keeps running, as by `SIGSTOP` or a long garbage
    /// collection.
    Pause(usize),
    /// A process that is down starts again, and one that is paused resumes.
    Restart(usize),
    /// The machine is cut off from all other servers. Clients can still reach an isolated server.
    Isolate(usize),
    /// Nothing gets through between two machines.
    Partition(usize, usize),
    /// All connections of the machine are reset, and the bytes in flight are lost.
    ResetConnections(usize),
    /// A server's next write or sync fails, which stops its process.
    DiskError(usize),
    /// A server's disk completes no more operations.
    StallDisk(usize),
    /// A server loses power, and its disk is replaced with an empty one. Skipped unless a majority
    /// of the servers keep their data.
    WipeDisk(usize),
    /// A server loses power, and a bit flips in its log or its newest snapshot. Skipped like
    /// [`Fault::WipeDisk`]. The last write to the log is spared, because no log can tell its
    /// corruption from a torn write.
    CorruptDisk(usize),
    /// All partitions, pauses, clock steps and disk faults end, and every process that is down starts
    /// again.
    Heal,
    /// An application's next successful write is applied, but the reply is lost. Nothing more
    /// arrives on that connection, which ends after this time or at [`Fault::Heal`], unless the
    /// client has left it. Skipped for a server.
    LoseReply(usize, Duration),
    /// A server's wall clock steps by this many milliseconds, or back if they are negative. Its
    /// monotonic clock, and so every timeout, is unaffected.
    StepClock(usize, i64),
}

impl Fault {
    /// The highest machine that this fault names, if it names any.
    pub fn highest_machine(self) -> Option<usize> {
        match self {
            Fault::Crash(machine)
            | Fault::PowerLoss(machine)
            | Fault::Pause(machine)
            | Fault::Restart(machine)
            | Fault::Isolate(machine)
            | Fault::ResetConnections(machine)
            | Fault::LoseReply(machine, _)
            | Fault::StepClock(machine, _)
            | Fault::DiskError(machine)
            | Fault::StallDisk(machine)
            | Fault::WipeDisk(machine)
            | Fault::CorruptDisk(machine) => Some(machine),
            Fault::Partition(one, other) => Some(one.max(other)),
            Fault::Heal => None,
        }
    }
}

/// A fault in words, with the machines called by `name`.
pub fn describe_fault(fault: Fault, name: impl Fn(usize) -> String) -> String {
    match (fault, fault.highest_machine()) {
        (Fault::Partition(one, other), _) => {
            format!(
                "{} and {} are cut off from each other",
                name(one),
                name(other)
            )
        }
        (_, Some(it)) => (fault.to_string()).replace(&format!("machine {it}"), &name(it)),
        (_, None) => fault.to_string(),
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Fault::Crash(machine) => write!(f, "machine {machine} crashes"),
            Fault::PowerLoss(machine) => write!(f, "machine {machine} loses power"),
            Fault::Pause(machine) => write!(f, "machine {machine} is paused"),
            Fault::Restart(machine) => write!(f, "machine {machine} runs again"),
            Fault::Isolate(machine) => write!(f, "machine {machine} is cut off from the servers"),
            Fault::Partition(one, other) => {
                write!(f, "machines {one} and {other} are cut off from each other")
            }
            Fault::ResetConnections(machine) => {
                write!(f, "the connections of machine {machine} are reset")
            }
            Fault::DiskError(machine) => write!(f, "the disk of machine {machine} fails once"),
            Fault::StallDisk(machine) => write!(f, "the disk of machine {machine} stalls"),
            Fault::WipeDisk(machine) => write!(f, "the disk of machine {machine} is wiped"),
            Fault::CorruptDisk(machine) => write!(f, "the disk of machine {machine} is corrupted"),
            Fault::LoseReply(machine, _) => {
                write!(f, "machine {machine} will lose the reply to its next write")
            }
            Fault::StepClock(machine, millis) => {
                write!(
                    f,
                    "the wall clock of machine {machine} steps by {millis:+} ms"
                )
            }
            Fault::Heal => f.write_str("all faults end"),
        }
    }
}
