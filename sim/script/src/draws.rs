//! The random streams from which a run draws its sizes, faults and operations. The draws are recorded as data, so
//! replaying a script needs none of them; all other randomness is [`sim_core::internal::Noise`].

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Stream {
    Settings = 1,
    /// The faults and their times.
    Nemesis = 8,
    /// What one client does.
    Workload = 9,
    /// The details of a fault that has a key.
    Action = 11,
    /// What survives one crash.
    Crash = 12,
    /// The delay between a burst of requests and its fault.
    Burst = 13,
    /// The old ensemble and the operator of a migration.
    Migration = 20,
    Operator = 30,
    /// The use of `top`, and evictions.
    Console = 35,
}

impl From<Stream> for u8 {
    fn from(stream: Stream) -> u8 {
        stream as u8
    }
}
