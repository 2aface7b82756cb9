//! Identifies the independent streams of random numbers that a simulated run derives from its seed.
//! Each part of the simulator has its own stream, so an extra draw in one part does not change the
//! others. Changing a stream's number changes the runs of all seeds. Low-level randomness, such as
//! latencies, comes from [`sim_environment::Noise`].

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Stream {
    Settings = 1,
    /// Which faults are injected, and when.
    Nemesis = 8,
    /// The requests of one client.
    Workload = 9,
    /// The behaviour of hostile, misbehaving and probing clients, seeded by the `key` of the fault
    /// that starts them.
    Action = 11,
    /// Which unsynced writes survive a crash.
    Crash = 12,
    /// The delay between a burst of requests and its fault.
    Burst = 13,
    /// Which values are resized to be near a limit.
    Sizes = 17,
    /// The setup of a migration from Apache ZooKeeper, and the operator's choices during it.
    Migration = 20,
    Operator = 30,
    /// An operator who runs the `top` command and evicts sessions.
    Console = 35,
    Monitor = 36,
}

impl From<Stream> for u8 {
    fn from(stream: Stream) -> u8 {
        stream as u8
    }
}
