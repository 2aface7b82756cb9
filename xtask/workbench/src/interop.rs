//! Runs third-party clients, and their own test suites, against real Vivarium servers.

mod checks;
mod dev;
mod install;
mod report;
mod shell;
pub(crate) mod stand_in;
mod suites;
mod transcript;
mod transport;
mod writers;

use anyhow::{Result, ensure};
use clap::{Args, ValueEnum};
use report::Report;
use std::fmt;
use std::ops::Range;
use std::process::ExitCode;
use std::time::Instant;
use transport::Transport;

/// Common `zoo.cfg` lines: the features that some checks need, and fast expiry.
const CONFIG_LINES: &str = "tickTime=500\nmaxClientCnxns=0\nextendedTypesEnabled=true\n\
                     znode.container.checkIntervalMs=500\n";

/// Selects the suites and the output format.
#[derive(Args)]
pub(crate) struct Options {
    /// Run only these suites; may be repeated or comma-separated.
    #[arg(long, value_delimiter = ',')]
    only: Vec<Suite>,
    /// Run only over this transport. By default, a client that has TLS runs its suite over both.
    #[arg(long, value_enum)]
    transport: Option<Transport>,
    /// Which servers to test; use Apache as a reference.
    #[arg(long, value_enum, default_value_t = Against::Ours)]
    against: Against,
    /// Duration of the `shared` suite, in seconds.
    #[arg(long, value_name = "S", default_value_t = 30)]
    shared_seconds: u32,
    /// In the `migration` suite, run one migration per seed (B is excluded) while a random server
    /// is killed, paused or partitioned.
    #[arg(long, value_name = "A..B", value_parser = crate::real::range)]
    migration_faults: Option<Range<u64>>,
    /// Fail a suite that cannot be installed or runs nothing, instead of skipping it.
    #[arg(long)]
    strict: bool,
    /// Print the results as one line of JSON at the end.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    differential: crate::differential::Campaigns,
}

/// The server implementation under test.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Against {
    Ours,
    Apache,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Suite {
    /// Checks written with kazoo, for Python.
    Kazoo,
    /// A lock, election, queue and group shared by kazoo, Curator and vivarium-client.
    Shared,
    /// No lock of kazoo or Curator has two holders while servers are partitioned or frozen.
    Locks,
    /// Every server is replaced while clients write.
    Members,
    /// A rolling upgrade from each release, or from the binary in `RELEASED`, while clients write.
    Upgrade,
    /// Three servers stay below a memory limit of 192 MiB, whatever they are offered.
    Memory,
    /// The web console, in headless Chromium.
    Console,
    /// The Python and Java test helpers.
    Testbeds,
    /// kazoo's own tests.
    KazooTests,
    /// Apache's zkCli, with its output compared between Apache and Vivarium.
    JavaShell,
    /// The C client's shell, compared in the same way, its load generator, and checks for stalls.
    C,
    /// The recipes of Curator, for Java.
    Curator,
    /// SASL passwords, with kazoo and zkCli.
    Sasl,
    /// TLS versions and client certificates, with the Java client, kazoo, go-zookeeper and zookeeper-client.
    Tls,
    /// Certificates and stores of many kinds, accepted or rejected as by Apache.
    Certificates,
    /// Kerberos, with the Java client over NIO, Netty and TLS.
    Kerberos,
    /// Checks written with node-zookeeper-client, for Node.
    Node,
    /// Checks written with go-zookeeper/zk, for Go.
    Go,
    /// go-zookeeper's own tests.
    GoTests,
    /// Checks written with the crate zookeeper-client.
    ZookeeperClient,
    /// Checks written with the crate zookeeper-async.
    ZookeeperAsync,
    /// zookeeper-async's own tests.
    ZookeeperAsyncTests,
    /// ClickHouse's client, embedded in Python.
    Clickhouse,
    /// Kafka with two brokers.
    Kafka,
    /// Solr in cloud mode, with two nodes.
    Solr,
    /// HBase on local files.
    Hbase,
    /// Two ClickHouse replicas, which must not notice elections.
    ClickhouseServer,
    /// Patroni with two PostgreSQL instances, which must not notice elections.
    Patroni,
    /// A Flink job, which must not notice elections.
    Flink,
    /// A live migration from Apache.
    Migration,
    /// Random scripts run against Apache and Vivarium, with every reply compared.
    Differential,
}

/// The suites of the clients that have TLS. node-zookeeper-client and zookeeper-async have none.
const ALSO_OVER_TLS: [Suite; 8] = [
    Suite::Kazoo,
    Suite::JavaShell,
    Suite::C,
    Suite::Curator,
    Suite::Sasl,
    Suite::Go,
    Suite::ZookeeperClient,
    Suite::Clickhouse,
];

impl fmt::Display for Suite {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let value = self.to_possible_value().expect("no suite is hidden");
        f.write_str(value.get_name())
    }
}

impl Suite {
    fn transports(self) -> &'static [Transport] {
        if ALSO_OVER_TLS.contains(&self) {
            &[Transport::Plaintext, Transport::Tls]
        } else {
            &[Transport::Plaintext]
        }
    }

    fn run(self, options: &Options, transport: Transport, report: &mut Report) -> Result<()> {
        if report.or_skip(transport.prepare()).is_none() {
            return Ok(());
        }
        match self {
            Suite::Kazoo => suites::kazoo::run(options.against, transport, report),
            Suite::Shared => suites::shared::run(options.shared_seconds, report),
            Suite::Locks => suites::locks::run(options.against, report),
            Suite::Members => suites::members::run(report),
            Suite::Upgrade => suites::upgrade::run(options.against, report),
            Suite::Memory => suites::memory::run(options.against, report),
            Suite::Console => suites::console::run(options.against, report),
            Suite::Testbeds => suites::testbeds::run(report),
            Suite::KazooTests => suites::kazoo_tests::run(options.against, report),
            Suite::JavaShell => suites::java_shell::run(options.against, transport, report),
            Suite::C => suites::c::run(transport, report),
            Suite::Curator => suites::curator::run(transport, report),
            Suite::Sasl => suites::sasl::run(transport, report),
            Suite::Tls => suites::tls::run(report),
            Suite::Certificates => suites::certificates::run(report),
            Suite::Kerberos => suites::kerberos::run(report),
            Suite::Node => suites::node::run(report),
            Suite::Go => suites::go::run(transport, report),
            Suite::ZookeeperClient => {
                suites::rust::run(suites::rust::Crate::Client, transport, report)
            }
            Suite::ZookeeperAsync => {
                suites::rust::run(suites::rust::Crate::Async, transport, report)
            }
            Suite::ZookeeperAsyncTests => suites::rust::run_tests(report),
            Suite::GoTests => suites::go::run_tests(options.against, report),
            Suite::Clickhouse => suites::clickhouse::run(transport, report),
            Suite::Kafka => suites::systems::run(&suites::systems::KAFKA, report),
            Suite::Solr => suites::systems::run(&suites::systems::SOLR, report),
            Suite::Hbase => suites::systems::run(&suites::systems::HBASE, report),
            Suite::ClickhouseServer => suites::systems::run(&suites::systems::CLICKHOUSE, report),
            Suite::Patroni => suites::systems::run(&suites::systems::PATRONI, report),
            Suite::Flink => suites::systems::run(&suites::systems::FLINK, report),
            Suite::Migration => suites::migration::run(options.migration_faults.clone(), report),
            Suite::Differential => differential(options, report),
        }
    }
}

fn differential(options: &Options, report: &mut Report) -> Result<()> {
    if let Err(error) = crate::apache::jars() {
        report.skipped(&format!("Apache's servers cannot be started: {error:#}"));
        return Ok(());
    }
    if crate::differential::run(&options.differential, options.json)? {
        report.ok("nothing differs that is not declared");
    } else {
        report.failed("the servers differ");
    }
    Ok(())
}

/// Runs the suites one after another and prints the counts of each.
pub(crate) fn run(options: &Options) -> Result<ExitCode> {
    if options.against == Against::Apache && !stand_in::is_apache()? {
        return stand_in::run_again_against_apache();
    }
    let mut reports = Vec::new();
    let is_chosen = |suite: &&Suite| options.only.is_empty() || options.only.contains(suite);
    for suite in Suite::value_variants().iter().filter(is_chosen) {
        for &transport in suite.transports() {
            if options.transport.is_some_and(|only| only != transport) {
                continue;
            }
            let mut report = Report::new(transport.name(&suite.to_string()));
            let start = Instant::now();
            if let Err(error) = suite.run(options, transport, &mut report) {
                report.failed(&format!("{suite}: {error:#}"));
            }
            if options.strict {
                report.require_complete();
            }
            report.took = start.elapsed();
            println!("{}", report.summary());
            reports.push(report);
        }
    }
    ensure!(
        !reports.is_empty(),
        "none of these suites runs over this transport"
    );
    println!();
    for report in &reports {
        for failure in &report.failed {
            println!("failed: {}: {failure}", report.suite);
        }
    }
    for report in &reports {
        println!("{}", report.summary());
    }
    if options.json {
        let all: Vec<_> = reports.iter().map(Report::json).collect();
        println!("{}", serde_json::Value::from(all));
    }
    Ok(if reports.iter().all(Report::is_success) {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}
