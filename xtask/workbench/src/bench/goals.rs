//! What the outcome has to be, by row.

use super::figures::Figure::{
    BytesEach, CatchUp, DecidingTime, Disturbed, Drift, Gap, Growth, LastTold, LongWaits, P50, P99,
    Processor, Resident, ServerTime, Share, Start, Throughput,
};
use super::figures::Goal::{self, Always, AtLeast, AtMost, Better, Floor};

const SILENT_LEADER: &[Goal] = &[Always(Gap, 1_500.0), Always(Disturbed, 0.0)];
const BAD_DISK: &[Goal] = &[Always(Gap, 2_500.0), Always(LongWaits, 1.0)];

const GOALS: &[(&str, &[Goal])] = &[
    (
        "reads, 32 x 16",
        &[Better(ServerTime, 10.0), Floor(ServerTime, 2.0)],
    ),
    (
        "reads, 32 x 1",
        &[Better(ServerTime, 3.0), Floor(ServerTime, 1.3)],
    ),
    (
        "writes, 32 x 16",
        &[Better(ServerTime, 8.0), Floor(ServerTime, 3.0)],
    ),
    // The floor's answer is one sync into a zero-filled range and one round trip.
    ("writes, 1 x 1", &[Floor(P50, 1.5)]),
    (
        "writes, three servers, 30 x 16",
        &[Better(ServerTime, 8.0), Better(Throughput, 5.0)],
    ),
    (
        "writes, three servers, 30 x 1",
        &[Better(Throughput, 3.0), Better(P99, 2.0)],
    ),
    (
        "half reads, three servers, 30 x 16",
        &[Better(Throughput, 5.0)],
    ),
    (
        "creates, three servers, 30 x 16",
        &[Better(Throughput, 5.0)],
    ),
    (
        "mix of lists and reads, three servers, 30 x 16",
        &[Better(Throughput, 5.0)],
    ),
    (
        "writes, five servers beside three, 30 x 16",
        &[AtLeast(Share, 0.9)],
    ),
    (
        "a leader's time for a write, fifty observers behind followers",
        &[AtMost(Growth, 1.1)],
    ),
    (
        "writes per second, fifty observers behind followers, 30 x 1",
        &[AtLeast(Share, 0.9), AtMost(CatchUp, 200.0)],
    ),
    ("a thousand watchers of one node", &[Better(LastTold, 5.0)]),
    (
        "3000 sessions opened, three servers",
        &[Better(Throughput, 5.0)],
    ),
    (
        "many znodes: memory, and restart",
        &[
            AtMost(BytesEach, 300.0),
            Better(BytesEach, 3.0),
            AtMost(Start, 1_000.0),
            Better(Start, 8.0),
        ],
    ),
    (
        "many znodes: writes while snapshots are taken, beside none",
        &[AtMost(Growth, 2.0)],
    ),
    (
        "leader killed at tick 2000",
        &[Always(Gap, 200.0), Always(Disturbed, 0.0)],
    ),
    ("leader frozen", SILENT_LEADER),
    ("leader's packets dropped", SILENT_LEADER),
    ("slow disk on the leader", BAD_DISK),
    ("slow disk on a follower", BAD_DISK),
    ("hanging disk on the leader", BAD_DISK),
    ("hanging disk on a follower", BAD_DISK),
    ("ten times the znodes, reads", &[AtMost(Growth, 1.2)]),
    ("ten times the znodes, writes", &[AtMost(Growth, 1.2)]),
    ("ten times the connections, reads", &[AtMost(Growth, 1.2)]),
    ("ten times the connections, writes", &[AtMost(Growth, 1.2)]),
    // The system's part alone doubles: what is ours must not.
    (
        "ten times the connections, one read under way on each",
        &[Floor(Growth, 1.2)],
    ),
    ("ten times the watches", &[AtMost(Growth, 1.2)]),
    (
        "reads by TLS beside plain text, 32 x 16",
        &[AtMost(Growth, 1.6)],
    ),
    (
        "reads while a thousand clients connect by TLS",
        &[AtMost(Growth, 2.0)],
    ),
    (
        "an I/O thread, reads, 32 x 1",
        &[AtMost(DecidingTime, 1.5), AtMost(Growth, 1.15)],
    ),
    (
        "an I/O thread, reads, 1000 x 1",
        &[AtMost(DecidingTime, 1.5), AtMost(Growth, 1.15)],
    ),
    ("an I/O thread, reads beside writes", &[AtMost(Growth, 1.5)]),
    (
        "idle, three servers",
        &[AtMost(Processor, 0.2), AtMost(Resident, 20.0)],
    ),
    ("start of an empty server", &[AtMost(Start, 50.0)]),
    (
        "the read path alone, two threads beside one",
        &[AtLeast(Share, 1.8)],
    ),
    (
        "hours of mixed load, three servers",
        &[AtMost(Growth, 1.1), AtMost(Drift, 1.5)],
    ),
];

/// The goals of a row; most have none.
pub(super) fn of(row: &str) -> &'static [Goal] {
    let found = GOALS.iter().find(|(name, _)| *name == row);
    found.map_or(&[], |(_, goals)| goals)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bench::workloads;

    #[test]
    fn every_goal_has_its_row() {
        let rows = workloads::all();
        for (name, _) in GOALS {
            assert!(rows.iter().any(|row| row.name == *name), "{name}");
        }
    }
}
