//! What servers are put to.

use super::Bench;
use super::cases::{drift, failures, io_threads, many, observers, quiet, scale, tls, znodes};
use super::figures::Figures;
use super::subject::Kind;
use anyhow::Result;

/// One row of the table.
pub(super) struct Case {
    pub(super) name: String,
    pub(super) what: What,
}

/// How a row comes about.
pub(super) enum What {
    /// A load on servers that several loads share: the number of servers, 1 for a standalone server.
    Load(usize, Load),
    /// A measurement that starts its own servers.
    Measure(Measure),
}

/// Requests that are kept under way.
#[derive(Clone, Copy)]
pub(super) struct Load {
    pub(super) connections: usize,
    /// Requests under way per connection.
    pub(super) depth: usize,
    /// Kinds of requests, in percent.
    pub(super) mix: &'static str,
    /// Bytes of a value.
    pub(super) value: usize,
    /// Nodes that are read and changed.
    pub(super) nodes: u64,
    /// Requests per second; none for as many as are answered.
    pub(super) rate: Option<u64>,
}

/// Something with servers of its own.
#[derive(Clone, Copy)]
pub(super) struct Measure {
    /// The kinds of servers to measure.
    pub(super) kinds: &'static [Kind],
    /// Turns of each at most: some take minutes.
    pub(super) rounds_max: usize,
    /// A turn.
    pub(super) turn: Turn,
}

impl Load {
    /// Values of a hundred bytes in a thousand nodes, as fast as answers come.
    pub(super) const fn of(connections: usize, depth: usize, mix: &'static str) -> Self {
        Load {
            connections,
            depth,
            mix,
            value: 100,
            nodes: 1_000,
            rate: None,
        }
    }
}

pub(super) const READS: &str = "get=100";
pub(super) const WRITES: &str = "set=100";

/// Loads of one connection, of some and of a thousand, with one request and with sixteen under way.
const SHARES: [(&str, &str); 4] = [
    ("reads", READS),
    ("90 % reads", "get=90,set=10"),
    ("half reads", "get=50,set=50"),
    ("writes", WRITES),
];

/// Loads of some connections: requests under way on each, kinds, and bytes of a value. Nothing can be
/// deleted that was not created, so deletes are half of a load at most.
const OTHERS: [(&str, usize, &str, usize); 8] = [
    ("creates", 16, "create=100", 100),
    ("creates and deletes", 16, "create=50,delete=50", 100),
    ("multi of ten", 1, "multi=100", 100),
    // The mix of the fastest published drop-in.
    (
        "mix of lists and reads",
        16,
        "create=1,set=8,get=45,list=45,delete=1",
        100,
    ),
    ("reads of 1 KiB", 16, READS, 1_024),
    ("reads of 64 KiB", 1, READS, 65_536),
    ("writes of 1 KiB", 16, WRITES, 1_024),
    ("writes of 64 KiB", 1, WRITES, 65_536),
];

const BOTH: &[Kind] = &[Kind::Vivarium, Kind::Apache];
const BOTH_AND_FLOOR: &[Kind] = &[Kind::Vivarium, Kind::Apache, Kind::Floor];
const FLOOR: &[Kind] = &[Kind::Vivarium, Kind::Floor];
const OURS: &[Kind] = &[Kind::Vivarium];

/// One measurement of one kind of server.
pub(super) type Turn = fn(&Bench, Kind) -> Result<Figures>;

/// Rows with servers of their own: who has turns, how many at most, and a turn.
const MEASURES: [(&str, &[Kind], usize, Turn); 24] = [
    (
        "writes, five servers beside three, 30 x 16",
        BOTH,
        3,
        scale::five_beside_three,
    ),
    (
        "a leader's time for a write, fifty observers behind followers",
        OURS,
        3,
        observers::behind_followers,
    ),
    (
        "writes per second, fifty observers behind followers, 30 x 1",
        OURS,
        3,
        observers::at_full_load,
    ),
    (
        "a thousand watchers of one node",
        BOTH_AND_FLOOR,
        3,
        many::watchers,
    ),
    (
        "3000 sessions opened, three servers",
        BOTH_AND_FLOOR,
        3,
        many::sessions,
    ),
    ("10 000 idle connections", BOTH, 3, many::idle),
    ("many znodes: memory, and restart", BOTH, 3, znodes::memory),
    (
        "many znodes: writes while snapshots are taken, beside none",
        BOTH,
        3,
        znodes::snapshot,
    ),
    (
        "many znodes: a follower that had nothing",
        BOTH,
        1,
        znodes::catch_up,
    ),
    ("ten times the znodes, reads", OURS, 3, scale::znodes_read),
    (
        "ten times the znodes, writes",
        OURS,
        3,
        scale::znodes_written,
    ),
    (
        "ten times the connections, reads",
        FLOOR,
        3,
        scale::connections_reading,
    ),
    (
        "ten times the connections, one read under way on each",
        FLOOR,
        3,
        scale::connections_one_by_one,
    ),
    (
        "ten times the connections, writes",
        OURS,
        3,
        scale::connections_writing,
    ),
    ("ten times the watches", OURS, 3, scale::watches),
    (
        "reads by TLS beside plain text, 32 x 16",
        OURS,
        3,
        tls::reads,
    ),
    (
        "reads while a thousand clients connect by TLS",
        OURS,
        3,
        tls::newcomers,
    ),
    (
        "an I/O thread, reads, 32 x 1",
        OURS,
        5,
        io_threads::some_connections,
    ),
    (
        "an I/O thread, reads, 1000 x 1",
        OURS,
        5,
        io_threads::many_connections,
    ),
    (
        "an I/O thread, reads beside writes",
        OURS,
        5,
        io_threads::reads_beside_writes,
    ),
    ("idle, three servers", BOTH, 2, quiet::idle),
    ("start of an empty server", BOTH, 5, quiet::start),
    (
        "the read path alone, two threads beside one",
        OURS,
        5,
        scale::threads,
    ),
    (drift::NAME, BOTH, 1, drift::hours),
];

/// Every row; loads on the same number of servers stand side by side.
pub(super) fn all() -> Vec<Case> {
    let failures = failures::ROWS.map(|(name, turn)| (name, BOTH, 1, turn));
    let measures = failures.into_iter().chain(MEASURES);
    let measures = measures.map(|(name, kinds, rounds_max, turn)| Case {
        name: name.to_owned(),
        what: What::Measure(Measure {
            kinds,
            rounds_max,
            turn,
        }),
    });
    let mut all = loads(1, "", 32);
    all.extend(loads(3, ", three servers", 30));
    all.push(Case {
        name: "writes, five servers, 30 x 16".to_owned(),
        what: What::Load(5, Load::of(30, 16, WRITES)),
    });
    all.extend(measures);
    all
}

fn loads(servers: usize, place: &str, some: usize) -> Vec<Case> {
    let case = |what: &str, load: Load| Case {
        name: format!("{what}{place}, {} x {}", load.connections, load.depth),
        what: What::Load(servers, load),
    };
    let mut cases = Vec::new();
    for (what, mix) in SHARES {
        for connections in [1, some, 1_000] {
            for depth in [1, 16] {
                cases.push(case(what, Load::of(connections, depth, mix)));
            }
        }
    }
    cases.extend(OTHERS.map(|(what, depth, mix, value)| {
        let load = Load::of(some, depth, mix);
        case(what, Load { value, ..load })
    }));
    cases
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn rows_have_names_of_their_own_and_loads_stand_by_the_number_of_servers() {
        let all = all();
        let names: BTreeSet<_> = all.iter().map(|case| &case.name).collect();
        assert_eq!(names.len(), all.len());
        let sizes = all.iter().filter_map(|case| match case.what {
            What::Load(servers, _) => Some(servers),
            What::Measure(_) => None,
        });
        assert!(sizes.is_sorted());
    }
}
