//! What all systems have in common.

use rustix::time::{ClockId, clock_gettime};
use std::time::Duration;

pub(crate) const NODES: usize = 3;
/// A key of 16 bytes, and a value of 84.
pub(crate) const COMMAND: &[u8] =
    br#"/jobs/7f3a9c21e4{"owner":"worker-17","state":"running","attempt":3,"lease":"9b1de0c4","due":1798761}"#;
/// How many applied commands a node keeps in memory. It is openraft's default, and affects cache
/// misses.
pub(crate) const LOG_COMMANDS: usize = 5_000;
/// The same for ZAB, which counts bytes and adds about 100 for each record.
pub(crate) const LOG_BYTES: usize = LOG_COMMANDS * (COMMAND.len() + 100);

#[derive(Clone, Copy)]
pub(crate) struct Workload {
    pub(crate) in_flight: usize,
    pub(crate) commands: usize,
}

impl Workload {
    /// Returns the CPU time for all commands. `replicate` submits a number of them, runs the nodes,
    /// and returns how many each node has applied since its start.
    pub(crate) fn measure(self, mut replicate: impl FnMut(usize) -> [usize; NODES]) -> Duration {
        let start = cpu_time();
        let mut submitted = 0;
        while submitted < self.commands {
            let count = self.in_flight.min(self.commands - submitted);
            submitted += count;
            assert_eq!(replicate(count), [submitted; NODES], "commands applied");
        }
        cpu_time() - start
    }
}

fn cpu_time() -> Duration {
    Duration::try_from(clock_gettime(ClockId::ProcessCPUTime)).expect("CPU time is not negative")
}
