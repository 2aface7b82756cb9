//! The random streams from which a run draws its sizes, faults and operations. The draws are recorded as data, so
//! replaying a script needs none of them; all other randomness is [`sim_core::internal::Noise`].

/// The subjects of draws.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Stream {
    /// The kind of the world.
    Swarm = 1,
    /// Which faults strike when.
    Nemesis = 8,
    /// What one client does.
    Workload = 9,
    /// The effects of an action with a key.
    Action = 11,
    /// What survives one crash.
    Crash = 12,
    /// How long after a burst of requests a fault strikes.
    Burst = 13,
    /// The old ensemble and the operator of a migration.
    Migration = 20,
    /// What the operator does.
    Operator = 30,
    /// What somebody at the console does.
    Watcher = 35,
}

impl From<Stream> for u8 {
    fn from(stream: Stream) -> u8 {
        stream as u8
    }
}
