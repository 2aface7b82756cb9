//! Migrates a running Apache ensemble to Vivarium while clients in three languages write.

mod faults;

use super::super::report::Report;
use super::super::{checks, install};
use crate::apache::{self, Settings};
use crate::ensemble::{Ensemble, binary};
use crate::process::{exists, output, program, root, target};
use crate::proxy::Proxy;
use crate::real::network::Network;
use crate::zk::four_letter_word;
use anyhow::{Result, bail, ensure};
use faults::{Ensembles, Fault};
use std::fmt::Write as _;
use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::ops::Range;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

const START_TIMEOUT: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(50);

/// The size of a migration, its settings and its fault.
struct Run<'r> {
    nodes: u32,
    sessions: u32,
    /// Lines for the servers of both sides.
    lines: &'r str,
    fault: Option<Fault>,
    /// Apache's release, if not the usual one.
    version: Option<&'r str>,
}

pub(in super::super) fn run(seeds: Option<Range<u64>>, report: &mut Report) -> Result<()> {
    if let Err(error) = install::kazoo().and_then(|_| apache::jars()) {
        report.skipped(&format!("migration: {error:#}"));
        return Ok(());
    }
    let writers = writers(report)?;
    if let Some(seeds) = seeds {
        for seed in seeds {
            let fault = Fault::from_seed(seed);
            println!("        seed {seed}: {fault}");
            let run = Run {
                nodes: 2_000,
                sessions: 20,
                lines: "",
                fault: Some(fault),
                version: None,
            };
            migrate(&run, &writers, report)?;
        }
        return Ok(());
    }
    let whole = Run {
        nodes: 100_000,
        sessions: 200,
        lines: "",
        fault: None,
        version: None,
    };
    migrate(&whole, &writers, report)?;
    println!("        the same with TLS between all servers");
    let encrypted = Run {
        nodes: 2_000,
        sessions: 20,
        lines: &tls_settings()?,
        ..whole
    };
    migrate(&encrypted, &writers, report)?;
    println!("        from Apache {}", apache::PREVIOUS);
    let previous = Run {
        lines: "",
        version: Some(apache::PREVIOUS),
        ..encrypted
    };
    migrate(&previous, &writers, report)
}

/// The names and commands of the writers in other languages.
fn writers(report: &mut Report) -> Result<Vec<(&'static str, String)>> {
    let sources = root().join("xtask/interop/migration");
    let mut writers = Vec::new();
    if exists("javac") {
        let jars = apache::jars()?.join("*");
        let options = "-Xmx128m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 \
                       -Dorg.slf4j.simpleLogger.defaultLogLevel=off";
        let source = sources.join("Writer.java");
        let command = format!(
            "java {options} -cp '{}' '{}'",
            jars.display(),
            source.display()
        );
        writers.push(("java", command));
    } else {
        report.skipped("migration, a client in Java: there is no javac: install a JDK 25 or newer");
    }
    match install::go() {
        Ok(module) => {
            let folder = module.join("migration");
            fs::create_dir_all(&folder)?;
            fs::copy(sources.join("writer.go"), folder.join("main.go"))?;
            let mut build = program("go");
            build.current_dir(&module);
            output(build.args(["build", "-o", "migration/writer", "./migration"]))?;
            writers.push(("go", format!("'{}'", folder.join("writer").display())));
        }
        Err(error) => report.skipped(&format!("migration, a client in Go: {error:#}")),
    }
    Ok(writers)
}

/// Creates certificates, and returns the `zoo.cfg` lines for quorum TLS in both ensembles.
fn tls_settings() -> Result<String> {
    let folder = target().join("interop").join("migration-tls");
    // An earlier run may have left its certificates.
    let _ = fs::remove_dir_all(&folder);
    let mut certs = program(binary()?);
    // Apache 3.10 does not look up the name of a peer's address.
    output(certs.arg("certs").arg(&folder).arg("127.0.0.1"))?;
    Ok(format!(
        "sslQuorum=true\nssl.quorum.keyStore.location={0}/127.0.0.1.pem\n\
         ssl.quorum.trustStore.location={0}/authority.pem\n",
        folder.display()
    ))
}

fn migrate(run: &Run<'_>, writers: &[(&str, String)], report: &mut Report) -> Result<()> {
    let lines = format!("maxClientCnxns=0\n{}", run.lines);
    let settings = Settings {
        lines: &lines,
        version: run.version,
        ..Settings::default()
    };
    let old = apache::start("migration", 3, settings)?;
    let mut to_old = Vec::new();
    for index in 0..old.size() {
        let [port, _] = old.peer_ports(index);
        let quorum = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        to_old.push(Proxy::start(0, quorum)?);
    }
    let mut lines = format!("{lines}migrate.from=");
    for (index, proxy) in to_old.iter().enumerate() {
        let comma = if index > 0 { "," } else { "" };
        write!(lines, "{comma}{}", proxy.address())?;
    }
    lines.push('\n');
    let new = Ensemble::prepare("migration", 3, &lines)?;
    let new_network = Network::start_proxies(&new, 0, &lines)?;
    let mut ensembles = Ensembles {
        old,
        new,
        to_old,
        new_network,
        fault: run.fault,
    };
    for index in 0..ensembles.new.size() {
        ensembles.new.spawn(index)?;
    }
    let deadline = Instant::now() + START_TIMEOUT;
    while !ensembles.new.clients().into_iter().all(is_following) {
        ensembles.new.check_running()?;
        ensure!(
            Instant::now() < deadline,
            "a new server finds no old leader"
        );
        thread::sleep(POLL);
    }
    let failed = report.failed.len();
    check(run, writers, &mut ensembles, report)?;
    if report.failed.len() == failed {
        ensembles.new.discard();
    } else {
        println!("        logs: {}", ensembles.old.keep_logs()?.display());
    }
    Ok(())
}

fn check(
    run: &Run<'_>,
    writers: &[(&str, String)],
    ensembles: &mut Ensembles,
    report: &mut Report,
) -> Result<()> {
    let clients: Vec<String> = ensembles
        .old
        .clients()
        .iter()
        .map(SocketAddr::to_string)
        .collect();
    let script: &Path = &root().join("xtask/interop/migration/checks.py");
    let mut command = program(install::kazoo()?);
    command
        .arg(script)
        .args([clients.join(","), ensembles.new.connect_string()])
        .args([run.nodes.to_string(), run.sessions.to_string()])
        .arg(binary()?);
    for (name, args) in writers {
        command.args([name, &**args]);
    }
    let mut handle_request = |request: &str| match request {
        "fault" => Ok(ensembles
            .fault
            .map_or("none".to_owned(), |fault| fault.schedule())),
        "strike" => ensembles.inject_fault().map(|()| "done".to_owned()),
        "relent" => ensembles.heal_fault().map(|()| "done".to_owned()),
        _ => bail!("nobody can {request}"),
    };
    checks::run_with(&mut command, &mut handle_request, report, |line| {
        Some(line.to_owned())
    })
}

/// Whether a new server has the data of the old ensemble.
fn is_following(server: SocketAddr) -> bool {
    let answer = four_letter_word(server, "srvr", Duration::from_secs(1));
    answer.is_ok_and(|answer| answer.contains("Migration: following"))
}
