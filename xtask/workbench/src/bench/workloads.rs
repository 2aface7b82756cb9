//! Lists all benchmarks and their goals. `Load::of` takes connections, requests in flight on each,
//! and a request mix. `Baseline` is an earlier Vivarium build, and `Floor` is a stub server that
//! shows the cost of the I/O alone.
//!
//! A goal is a limit that a healthy build meets, so that a miss signals a regression.

use super::Options;
use super::case::{Case, Group, Load, Method, READS, WRITES};
use super::cases::failures::{self, Fault, HANGING_DISK, Role, SLOW_DISK};
use super::cases::instructions::{self, HotPath, Mode};
use super::cases::{
    bystander, connections, distance, drift, io_threads, protocol, quiet, scale, size, tls,
    watches, znodes,
};
use super::figures::Metric::{
    self, BytesEach, CatchUp, CpuShare, CpuTime, Disturbed, Drift, Elections, JavaHeapEach,
    LongWaits, Memory, OfSavedCount, P50, P99, PeakMemory, PerCpuSecond, Ratio, ServerThread,
    Start, Throughput, WriteWait,
};
use super::figures::grouped;
use super::goals::Goal::{self, AtMost, Better, NearFloor, NeverAbove};
use super::programs::Product::{
    self, Apache, Baseline, Etcd, Floor, Okaywal, Openraft, RaftRs, Vivarium, ZookeeperClient,
};
use std::collections::BTreeMap;

const BUILDS: &[Product] = &[Vivarium, Baseline];
const WITH_APACHE: &[Product] = &[Vivarium, Baseline, Apache];
const WITH_FLOOR: &[Product] = &[Vivarium, Baseline, Floor];
const WITH_BOTH: &[Product] = &[Vivarium, Baseline, Apache, Floor];

/// Every benchmark, in the order in which they run.
pub(super) fn all(options: &Options) -> Vec<Case> {
    let mut all = loads();
    all.extend(large_trees(options));
    all.extend(growth(options));
    all.extend(connections());
    all.extend(bystanders());
    all.extend(failures());
    all.extend(distant_servers());
    all.extend(libraries());
    all.extend(real_nodes());
    all.extend(logs());
    all.extend(clients());
    all.extend(instruction_counts(options));
    all.extend(large_states());
    all.extend(opt_in(options));
    all
}

/// The loads on shared servers, ordered so that those servers start only once.
pub(super) fn loads() -> Vec<Case> {
    let mut loads = loads_with_goals();
    for case in load_matrix(1, 32).into_iter().chain(load_matrix(3, 30)) {
        if loads.iter().all(|known| known.name != case.name) {
            loads.push(case);
        }
    }
    loads.sort_by_key(|case| match case.method {
        // Large values stay in the tree and slow down every later snapshot.
        Method::Load(servers, load) => Some((servers, load.value)),
        Method::Custom(_) => None,
    });
    loads
}

fn bystanders() -> [Case; 2] {
    const GOALS: &[Goal] = &[
        NeverAbove(Disturbed, 0.0),
        NeverAbove(Elections, 0.0),
        NeverAbove(PeakMemory, bystander::MEMORY_MIB),
        Better(Apache, P99, 4.0),
    ];
    [
        ("bystander under overload", 1),
        ("bystander under tenfold overload", 10),
    ]
    .map(|(name, scale)| {
        Case::custom(name, WITH_APACHE, move |bench, product| {
            Ok(bystander::worst_load(bench, product, scale))
        })
        .group(Group::Overload)
        .rounds(1)
        .goals(GOALS)
    })
}

fn loads_with_goals() -> Vec<Case> {
    const SPEED: &[Metric] = &[Throughput, CpuTime];
    const FIVE_TIMES_APACHE: &[Goal] = &[Better(Apache, Throughput, 5.0)];
    const THREE_TIMES_ETCD: &[Goal] = &[Better(Etcd, Throughput, 3.0)];
    let standalone = |what, depth, mix| Case::load(what, 1, Load::of(32, depth, mix));
    let ensemble = |what, depth, mix| Case::load(what, 3, Load::of(30, depth, mix));
    let linearizable = |depth| {
        let load = Load {
            is_linearizable: true,
            ..Load::of(30, depth, READS)
        };
        Case::load("linearizable reads", 3, load).rounds(5)
    };
    let documents = Load {
        value: 500_000,
        nodes: 100,
        ..Load::of(8, 1, WRITES)
    };
    vec![
        standalone("reads", 16, READS)
            .headline(&[CpuTime])
            .goals(&[Better(Apache, CpuTime, 10.0), NearFloor(CpuTime, 2.0)]),
        standalone("reads", 1, READS)
            .goals(&[Better(Apache, CpuTime, 3.0), NearFloor(CpuTime, 1.5)]),
        standalone("writes", 16, WRITES)
            .headline(&[CpuTime])
            .goals(&[Better(Apache, CpuTime, 4.0)]),
        // The floor needs one round trip, and one sync of a zero-filled range.
        Case::load("writes", 1, Load::of(1, 1, WRITES)).goals(&[NearFloor(P50, 1.5)]),
        ensemble("reads", 16, READS)
            .headline(SPEED)
            .goals(THREE_TIMES_ETCD),
        linearizable(16)
            .headline(&[Throughput])
            .goals(THREE_TIMES_ETCD),
        linearizable(1).goals(THREE_TIMES_ETCD),
        ensemble("writes", 16, WRITES).headline(SPEED).goals(&[
            Better(Apache, Throughput, 3.0),
            Better(Apache, CpuTime, 5.0),
        ]),
        ensemble("writes", 1, WRITES)
            .headline(&[Throughput, P99])
            .rounds(5)
            .goals(&[Better(Apache, Throughput, 1.5), Better(Apache, P99, 1.0)]),
        Case::load("writes", 3, Load::of(1, 1, WRITES)).headline(&[Throughput]),
        ensemble("multi of ten", 1, MULTIS).headline(&[Throughput]),
        ensemble("half reads", 16, HALF_READS).goals(FIVE_TIMES_APACHE),
        ensemble("creates", 16, CREATES)
            .headline(&[Throughput])
            .goals(&[Better(Apache, Throughput, 3.0)]),
        ensemble("lists and reads", 16, LISTS_AND_READS).goals(FIVE_TIMES_APACHE),
        Case::load("writes of 500 kB", 3, documents)
            .headline(SPEED)
            .rounds(5)
            // The shared disk limits Vivarium here, and Apache's CPU time varies more than twofold.
            .goals(&[
                Better(Apache, Throughput, 1.5),
                Better(Apache, CpuTime, 2.5),
            ]),
    ]
}

const HALF_READS: &str = "get=50,set=50";
const MULTIS: &str = "multi=100";
const CREATES: &str = "create=100";
/// The mix of the fastest published drop-in replacement.
const LISTS_AND_READS: &str = "create=1,set=8,get=45,list=45,delete=1";

fn load_matrix(servers: usize, typical: usize) -> Vec<Case> {
    let mut cases = Vec::new();
    for (what, mix) in [
        ("reads", READS),
        ("90% reads", "get=90,set=10"),
        ("half reads", HALF_READS),
        ("writes", WRITES),
    ] {
        for connections in [1, typical, 1_000] {
            let loads = [1, 16].map(|depth| Load::of(connections, depth, mix));
            cases.extend(loads.map(|load| Case::load(what, servers, load)));
        }
    }
    for (what, depth, mix, value) in [
        ("creates", 16, CREATES, 100),
        // Only what was created can be deleted, so deletes are at most half of a load.
        ("creates and deletes", 16, "create=50,delete=50", 100),
        ("multi of ten", 1, MULTIS, 100),
        ("lists and reads", 16, LISTS_AND_READS, 100),
        ("reads of 1 KiB", 16, READS, 1_024),
        ("reads of 64 KiB", 1, READS, 65_536),
        ("writes of 1 KiB", 16, WRITES, 1_024),
        ("writes of 64 KiB", 1, WRITES, 65_536),
    ] {
        let load = Load::of(typical, depth, mix);
        cases.push(Case::load(what, servers, Load { value, ..load }));
    }
    cases
}

fn large_trees(options: &Options) -> [Case; 4] {
    let case = |default, what, products, setup: znodes::Setup| {
        let count = options.znodes.unwrap_or(default);
        let name = format!("{} znodes: {what}", grouped(count));
        Case::custom(name, products, move |bench, product| {
            setup(bench, product, count)
        })
    };
    [
        case(
            1_000_000,
            "memory and restart",
            WITH_APACHE,
            znodes::restart,
        )
        .headline(&[Start, BytesEach, JavaHeapEach])
        .goals(&[
            AtMost(BytesEach, 300.0),
            Better(Apache, BytesEach, 3.0),
            Better(Apache, Start, 6.0),
        ]),
        case(10_000_000, "restart", BUILDS, znodes::restart).rounds(5),
        case(
            2_000_000,
            "a wiped follower catches up",
            BUILDS,
            znodes::catch_up,
        )
        .rounds(5)
        .goals(&[AtMost(WriteWait, 50.0)]),
        case(
            1_000_000,
            "writes with snapshots vs. without",
            BUILDS,
            znodes::snapshots,
        ),
    ]
}

/// CPU time per operation with ten times as much of something.
fn growth(options: &Options) -> [Case; 6] {
    const CONSTANT: &[Goal] = &[AtMost(Ratio, 1.2)];
    let case = |name: String, products, loads: [Load; 2]| {
        Case::custom(name, products, move |bench, product| {
            scale::compare(bench, product, loads)
        })
    };
    let tenfold = |count: u32| format!("{} vs. {}", grouped(count), grouped(count / 10));
    let znodes = |what, mix| {
        let count = options.znodes.unwrap_or(1_000_000);
        let loads = [count / 10, count].map(|nodes| Load {
            nodes,
            ..Load::of(32, 16, mix)
        });
        case(format!("{what}, {} znodes", tenfold(count)), BUILDS, loads)
    };
    let connections = |what, products, depth, mix| {
        let loads = [100, 1_000].map(|connections| Load::of(connections, depth, mix));
        let name = format!("{what}, 1000 x {depth} vs. 100 x {depth}");
        case(name, products, loads)
    };
    let count = options.watches.unwrap_or(1_000_000);
    let name = format!("writes, {} recursive watches", tenfold(count));
    let watches = Case::custom(name, BUILDS, move |bench, product| {
        watches::compare(bench, product, count)
    });
    [
        znodes("reads", READS).goals(CONSTANT),
        // The larger tree does not fit in the CPU's caches.
        znodes("writes", WRITES).goals(&[AtMost(Ratio, 1.5)]),
        connections("reads", BUILDS, 16, READS).goals(CONSTANT),
        // The kernel's share grows by itself, as the floor shows.
        connections("reads", WITH_FLOOR, 1, READS).goals(&[NearFloor(Ratio, 1.2)]),
        // More than 1,000 writes in flight would be throttled (`globalOutstandingLimit`).
        connections("writes", BUILDS, 1, WRITES).goals(CONSTANT),
        watches.goals(CONSTANT),
    ]
}

fn connections() -> [Case; 9] {
    let io_thread = |connections| {
        let name = format!("reads with an I/O thread vs. without, {connections} x 1");
        Case::custom(name, BUILDS, move |bench, product| {
            io_threads::reads(bench, product, connections)
        })
        .goals(&[AtMost(ServerThread, 25.0), AtMost(Ratio, 1.3)])
    };
    [
        // The kernel spends two thirds of the time on opening and closing sockets.
        Case::custom(
            "3,000 new sessions, three servers",
            WITH_BOTH,
            connections::sessions,
        )
        .rounds(5)
        .goals(&[Better(Apache, Throughput, 3.0)]),
        Case::custom(
            "1,000 watchers of one znode",
            WITH_BOTH,
            connections::watchers,
        ),
        Case::custom("10,000 idle connections", WITH_APACHE, connections::idle),
        Case::custom("reads over TLS vs. plaintext, 32 x 16", BUILDS, tls::reads)
            .goals(&[AtMost(Ratio, 1.6)]),
        Case::custom(
            "reads with 1,000 TLS handshakes vs. without",
            BUILDS,
            tls::handshakes,
        )
        .goals(&[AtMost(Ratio, 2.0)]),
        io_thread(32),
        io_thread(1_000),
        Case::custom("idle, three servers", WITH_APACHE, quiet::idle)
            .headline(&[Memory, CpuShare])
            .rounds(1)
            .goals(&[AtMost(CpuShare, 0.2), AtMost(Memory, 20.0)]),
        Case::custom("start of an empty server", WITH_APACHE, quiet::start)
            .rounds(31)
            .goals(&[AtMost(Start, 50.0)]),
    ]
}

/// Each round is one failure.
fn failures() -> [Case; 9] {
    use Role::{Follower, Leader};
    let case = |name, products, role, fault| {
        Case::custom(name, products, move |bench, product| {
            failures::inject(bench, product, role, fault)
        })
        .group(Group::Failure)
    };
    let silent_leader = |name, fault| {
        case(name, WITH_APACHE, Leader, fault)
            .rounds(1)
            .goals(&[NeverAbove(WriteWait, 1_500.0), NeverAbove(Disturbed, 0.0)])
    };
    let bad_disk = |name, role, fault| {
        case(name, BUILDS, role, fault)
            .rounds(1)
            .goals(&[NeverAbove(WriteWait, 2_500.0), NeverAbove(LongWaits, 1.0)])
    };
    [
        case("leader killed", WITH_APACHE, Leader, Fault::Killed)
            .headline(&[WriteWait])
            .goals(&[NeverAbove(WriteWait, 200.0), NeverAbove(Disturbed, 0.0)]),
        case("leader stopped", WITH_APACHE, Leader, Fault::Terminated),
        case("follower killed", WITH_APACHE, Follower, Fault::Killed),
        silent_leader("leader frozen", Fault::Frozen).headline(&[WriteWait]),
        silent_leader("leader's packets dropped", Fault::Isolated),
        bad_disk("slow disk on the leader", Leader, SLOW_DISK),
        bad_disk("slow disk on a follower", Follower, SLOW_DISK),
        bad_disk("hanging disk on the leader", Leader, HANGING_DISK),
        bad_disk("hanging disk on a follower", Follower, HANGING_DISK),
    ]
}

fn distant_servers() -> [Case; 2] {
    let name = |what| format!("{} ms apart: {what}", distance::ROUND_TRIP.as_millis());
    [
        // A third round trip would miss the goal.
        Case::custom(name("a write at a follower"), WITH_APACHE, distance::write)
            .headline(&[P50])
            .goals(&[AtMost(P50, 150_000.0)]),
        Case::custom(
            name("an empty server gets 100 MB"),
            WITH_APACHE,
            distance::catch_up,
        )
        .headline(&[CatchUp])
        .goals(&[AtMost(CatchUp, 2_500.0)]),
    ]
}

/// Each of our replication libraries, beside the systems of `protocol-bench` that do the same job.
fn libraries() -> Vec<Case> {
    let rows = |name: &str, systems: &[(Product, &'static str)], goals: &'static [Goal]| {
        [1, 64, 4_096].map(|in_flight| {
            let systems = BTreeMap::from_iter(systems.iter().copied());
            let products: Vec<_> = systems.keys().copied().collect();
            let name = format!("{name}, {} in flight", grouped(in_flight));
            Case::custom(name, &products, move |bench, product| {
                protocol::replicate(bench, systems[&product], in_flight)
            })
            .group(Group::Library)
            .headline(&[PerCpuSecond])
            .rounds(5)
            .goals(if in_flight > 1 { goals } else { &[] })
        })
    };
    let core = rows(
        "zab-core in memory",
        &[
            (Vivarium, "zab-core"),
            (RaftRs, "raft-rs"),
            (Openraft, "openraft"),
        ],
        &[Better(RaftRs, PerCpuSecond, 1.5)],
    );
    let node = [
        (
            "zab-node in memory, strings",
            "zab-node-once-strings",
            "raft-rs-packed-strings",
        ),
        (
            "zab-node in memory, byte vector",
            "zab-node-once-vectors",
            "raft-rs-packed-vectors",
        ),
    ]
    .map(|(name, ours, theirs)| {
        rows(
            name,
            &[(Vivarium, ours), (RaftRs, theirs)],
            &[Better(RaftRs, PerCpuSecond, 0.4)],
        )
    });
    let follower = rows(
        "zab-node in memory, strings at a follower",
        &[(Vivarium, "zab-node-follower-strings")],
        &[],
    );
    let all = [core].into_iter().chain(node).chain([follower]);
    all.flatten().collect()
}

/// Three processes of `zab-tokio`.
fn real_nodes() -> [Case; 4] {
    [
        ("leader", 1),
        ("leader", 64),
        ("follower", 1),
        ("follower", 64),
    ]
    .map(|(role, in_flight)| {
        let name = format!("zab-tokio, three processes, {in_flight} in flight at a {role}");
        Case::custom(name, &[Vivarium], move |_, _| {
            super::cases::state::commands(role, in_flight)
        })
        .group(Group::Library)
        .headline(&[Throughput, CpuTime])
    })
}

/// `wal-fs` beside okaywal.
fn logs() -> [Case; 3] {
    [
        ("one writer", 1, 1),
        ("batches of 100", 1, 100),
        ("eight threads", 8, 1),
    ]
    .map(|(name, threads, batch)| {
        Case::custom(
            format!("wal-fs, {name}"),
            &[Vivarium, Okaywal],
            move |bench, product| {
                let system = if product == Okaywal {
                    "okaywal"
                } else {
                    "wal-fs"
                };
                super::cases::log::append(bench, system, threads, batch)
            },
        )
        .group(Group::Library)
        .headline(&[Throughput])
        // Both logs wait for the same syncs, and a bare write and sync is under 10% faster.
        .goals(&[Better(Okaywal, Throughput, 0.9)])
    })
}

/// `vivarium-client` beside `zookeeper-client`.
fn clients() -> [Case; 2] {
    [("one thread", 1), ("two threads", 2)].map(|(name, threads)| {
        Case::custom(
            format!("vivarium-client, 64 reads in flight, {name}"),
            &[Vivarium, ZookeeperClient],
            move |bench, product| super::cases::client::reads(bench, product, threads),
        )
        .headline(&[CpuTime])
        .goals(&[Better(ZookeeperClient, CpuTime, 1.0)])
    })
}

fn instruction_counts(options: &Options) -> [Case; 9] {
    let mode = if options.save_instructions {
        Mode::Save
    } else {
        Mode::Compare
    };
    [
        HotPath::ServerWrites,
        HotPath::ServerReads,
        HotPath::Library("zab-core", 1),
        HotPath::Library("zab-core", 64),
        HotPath::Library("zab-node-once-strings", 1),
        HotPath::Library("zab-node-once-strings", 64),
        HotPath::Library("zab-node-once-vectors", 64),
        HotPath::Library("zab-node-follower-strings", 64),
        HotPath::Simulator,
    ]
    .map(|path| {
        Case::custom(format!("instructions: {path}"), &[Vivarium], move |_, _| {
            Ok(Box::new(move || instructions::measure(path, mode)))
        })
        .group(Group::Instructions)
        .rounds(1)
        .goals(&[AtMost(OfSavedCount, 1.03)])
    })
}

/// The pauses that "Large states" in `docs/running-a-node.md` describes.
fn large_states() -> Vec<Case> {
    let case = |kind, name, megabytes| {
        let name = format!("large state: {megabytes} MB, {name}");
        Case::custom(name, &[Vivarium], move |_, _| {
            super::cases::state::pauses(kind, megabytes)
        })
        .group(Group::LargeState)
        .rounds(1)
    };
    let both = |size| {
        [
            case("derived", "derived", size),
            case("pieces", "in pieces", size),
        ]
    };
    [10, 100, 300].into_iter().flat_map(both).collect()
}

fn opt_in(options: &Options) -> [Case; 3] {
    let size = |count, what, measure: size::Measure| {
        let name = format!("size test: {} {what}", grouped(count));
        Case::custom(name, &[Vivarium], move |bench, _| {
            Ok(Box::new(move || measure(bench, count)))
        })
        .group(Group::Size)
    };
    let minutes = options.soak_minutes();
    let soak = Case::custom(
        "hours of mixed load, three servers",
        WITH_APACHE,
        move |bench, product| Ok(Box::new(move || drift::soak(bench, product, minutes))),
    );
    [
        size(options.znodes.unwrap_or(50_000_000), "znodes", size::znodes),
        size(
            options.watches.unwrap_or(10_000_000),
            "watches",
            size::watches,
        ),
        soak.group(Group::Soak)
            .goals(&[AtMost(Ratio, 1.1), AtMost(Drift, 1.5)]),
    ]
    .map(|case| case.rounds(1))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn names_are_unique_and_goals_compare_with_servers_that_have_a_turn() {
        let mut names = BTreeSet::new();
        for case in all(&Options::default()) {
            for competitor in case.goals.iter().filter_map(|goal| goal.competitor()) {
                assert!(
                    case.products.contains(&competitor),
                    "{}: {competitor}",
                    case.name
                );
            }
            assert!(names.insert(case.name));
        }
    }
}
