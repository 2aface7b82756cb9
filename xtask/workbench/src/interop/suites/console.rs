//! The web console in headless Chromium: its znode views on a large tree, its other views on an
//! ensemble, and what it does and says while znodes are replaced and servers stall.

use super::super::report::Report;
use super::super::{Against, CONFIG_LINES, checks, install};
use crate::ensemble::{Ensemble, free_ports};
use crate::process::{program, root};
use crate::zk::{Session, Zk};
use anyhow::Result;
use std::fs::File;
use std::io::Write;
use std::path::Path;
use std::time::Duration;

/// The super user's password is `secret`.
const SUPER_USER: &str =
    "DigestAuthenticationProvider.superDigest=super:lK75jTNcA+U9vtVEw5vB51mj/w4=\n";

const ORDERS: usize = 1_000_000;
const ORDERS_PER_TRANSACTION: usize = 2_000;

pub(in super::super) fn run(against: Against, report: &mut Report) -> Result<()> {
    if against == Against::Apache {
        report.skipped("console: Apache has none");
        return Ok(());
    }
    let Some(modules) = report.or_skip(install::browser()) else {
        return Ok(());
    };
    let (server, consoles) = start("console-znodes", 1, "")?;
    create_orders(&server)?;
    check("znodes.mjs", &modules, server, &consoles, report)?;
    let (ensemble, consoles) = start("console-ensemble", 3, "")?;
    check("ensemble.mjs", &modules, ensemble, &consoles, report)?;
    // With this tick, the leader outlasts the stalls.
    let (ensemble, consoles) = start("console-races", 3, "tickTime=4000\n")?;
    check("races.mjs", &modules, ensemble, &consoles, report)
}

/// Starts servers, and returns the URLs of their consoles.
fn start(name: &str, size: usize, more: &str) -> Result<(Ensemble, Vec<String>)> {
    let lines = format!("{CONFIG_LINES}{SUPER_USER}{more}");
    let mut ensemble = Ensemble::prepare(name, size, &lines)?;
    let mut consoles = Vec::new();
    for (index, port) in free_ports(size)?.into_iter().enumerate() {
        let config = ensemble.home(index).join("zoo.cfg");
        let mut config = File::options().append(true).open(config)?;
        writeln!(config, "admin.enableServer=true\nadmin.serverPort={port}")?;
        consoles.push(format!("http://127.0.0.1:{port}/"));
    }
    ensemble.start_all()?;
    Ok((ensemble, consoles))
}

fn create_orders(server: &Ensemble) -> Result<()> {
    let mut zk = Zk::connect(
        server.client(0),
        Duration::from_secs(60),
        Session::default(),
    )?;
    zk.create("/orders", b"", 0)?;
    for first in (0..ORDERS).step_by(ORDERS_PER_TRANSACTION) {
        let numbers = first..first + ORDERS_PER_TRANSACTION;
        let paths: Vec<String> = numbers
            .map(|number| format!("/orders/order-{number}"))
            .collect();
        zk.create_all(&paths)?;
    }
    Ok(())
}

fn check(
    script: &str,
    modules: &Path,
    mut servers: Ensemble,
    consoles: &[String],
    report: &mut Report,
) -> Result<()> {
    let mut command = program("node");
    command.arg(root().join("xtask/interop/console_tests").join(script));
    command
        .arg(modules)
        .args([servers.connect_string(), consoles.join(",")]);
    checks::run(&mut command, Some(&mut servers), report)?;
    if report.is_success() {
        servers.discard();
    }
    Ok(())
}
