//! Servers of ours take over from a running ensemble of Apache's, while clients in three languages write.

mod faults;

use super::super::report::Report;
use super::super::{checks, install};
use crate::apache::{self, Apache, Settings};
use crate::ensemble::{Ensemble, binary};
use crate::process::{exists, output, program, root, target};
use crate::real::wiring::Wiring;
use crate::wires::Wire;
use crate::zk::four_letters;
use anyhow::{Result, bail, ensure};
use faults::{Fault, Sides};
use std::fmt::Write as _;
use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::ops::Range;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

const START_PATIENCE: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(50);

/// The size of a migration, its settings and its fault.
struct Run<'r> {
    nodes: u32,
    sessions: u32,
    /// Lines for the servers of both sides.
    lines: &'r str,
    fault: Option<Fault>,
}

pub(in super::super) fn run(seeds: Option<Range<u64>>, report: &mut Report) -> Result<()> {
    if let Err(error) = install::kazoo().and_then(|_| apache::jars()) {
        report.skipped(&format!("migration: {error:#}"));
        return Ok(());
    }
    let others = others(report)?;
    if let Some(seeds) = seeds {
        for seed in seeds {
            let fault = Fault::draw(seed);
            println!("        seed {seed}: {fault}");
            let run = Run {
                nodes: 2_000,
                sessions: 20,
                lines: "",
                fault: Some(fault),
            };
            migrate(&run, &others, report)?;
        }
        return Ok(());
    }
    let whole = Run {
        nodes: 100_000,
        sessions: 200,
        lines: "",
        fault: None,
    };
    migrate(&whole, &others, report)?;
    println!("        the same with TLS between all servers");
    let encrypted = Run {
        nodes: 2_000,
        sessions: 20,
        lines: &encryption()?,
        fault: None,
    };
    migrate(&encrypted, &others, report)
}

/// The names and commands of the writers in other languages.
fn others(report: &mut Report) -> Result<Vec<(&'static str, String)>> {
    let sources = root().join("xtask/interop/migration");
    let mut others = Vec::new();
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
        others.push(("java", command));
    } else {
        report.skipped("migration, a client in Java: there is no javac: install a JDK 17 or newer");
    }
    match install::go() {
        Ok(module) => {
            let folder = module.join("migration");
            fs::create_dir_all(&folder)?;
            fs::copy(sources.join("writer.go"), folder.join("main.go"))?;
            let mut build = program("go");
            build.current_dir(&module);
            output(build.args(["build", "-o", "migration/writer", "./migration"]))?;
            others.push(("go", format!("'{}'", folder.join("writer").display())));
        }
        Err(error) => report.skipped(&format!("migration, a client in Go: {error:#}")),
    }
    Ok(others)
}

/// Certificates for servers of both sides.
fn encryption() -> Result<String> {
    let folder = target().join("interop").join("migration-tls");
    // An earlier run may have left its certificates.
    let _ = fs::remove_dir_all(&folder);
    let mut certs = program(binary()?);
    output(certs.arg("certs").arg(&folder).arg("localhost"))?;
    Ok(format!(
        "sslQuorum=true\nssl.quorum.keyStore.location={0}/localhost.pem\n\
         ssl.quorum.trustStore.location={0}/authority.pem\n",
        folder.display()
    ))
}

fn migrate(run: &Run<'_>, others: &[(&str, String)], report: &mut Report) -> Result<()> {
    let lines = format!("maxClientCnxns=0\n{}", run.lines);
    let settings = Settings {
        lines: &lines,
        ..Settings::default()
    };
    let old = Apache::start("migration", 3, settings)?;
    let mut to_old = Vec::new();
    for port in old.quorum_ports() {
        let quorum = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        to_old.push(Wire::start(0, quorum)?);
    }
    let mut lines = format!("clientPortAddress=127.0.0.1\n{lines}migrate.from=");
    for (index, wire) in to_old.iter().enumerate() {
        let comma = if index > 0 { "," } else { "" };
        write!(lines, "{comma}{}", wire.address())?;
    }
    lines.push('\n');
    let new = Ensemble::prepare("migration", 3, &lines)?;
    let between = Wiring::around(&new, 0, &lines)?;
    let mut sides = Sides {
        old,
        new,
        to_old,
        between,
        fault: run.fault,
    };
    for index in 0..sides.new.size() {
        sides.new.spawn(index)?;
    }
    let deadline = Instant::now() + START_PATIENCE;
    while !sides.new.clients().into_iter().all(follows) {
        sides.new.look_for_deaths()?;
        ensure!(
            Instant::now() < deadline,
            "a new server finds no old leader"
        );
        thread::sleep(POLL);
    }
    let failed = report.failed.len();
    check(run, others, &mut sides, report)?;
    if report.failed.len() == failed {
        sides.new.discard();
    } else {
        println!("        logs: {}", sides.old.keep_logs()?.display());
    }
    Ok(())
}

fn check(
    run: &Run<'_>,
    others: &[(&str, String)],
    sides: &mut Sides,
    report: &mut Report,
) -> Result<()> {
    let clients: Vec<String> = sides
        .old
        .clients()
        .iter()
        .map(SocketAddr::to_string)
        .collect();
    let script: &Path = &root().join("xtask/interop/migration/checks.py");
    let mut command = program(install::kazoo()?);
    command
        .arg(script)
        .args([clients.join(","), sides.new.connect_string()])
        .args([run.nodes.to_string(), run.sessions.to_string()])
        .arg(binary()?);
    for (name, words) in others {
        command.args([name, &**words]);
    }
    let mut grant = |request: &str| match request {
        "fault" => Ok(sides.fault.map_or("none".to_owned(), |fault| fault.when())),
        "strike" => sides.strike().map(|()| "done".to_owned()),
        "relent" => sides.relent().map(|()| "done".to_owned()),
        _ => bail!("nobody can {request}"),
    };
    checks::run_with(&mut command, &mut grant, report, |line| {
        Some(line.to_owned())
    })
}

/// Whether a new server has the data of the old ensemble.
fn follows(server: SocketAddr) -> bool {
    let answer = four_letters(server, "srvr", Duration::from_secs(1));
    answer.is_ok_and(|answer| answer.contains("Migration: following"))
}
