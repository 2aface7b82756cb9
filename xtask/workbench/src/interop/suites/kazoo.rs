//! Checks written with kazoo, the Python client, against an ensemble and against `vivarium dev`.

use super::super::dev::Dev;
use super::super::report::Report;
use super::super::transport::Transport;
use super::super::{Against, CONFIG_LINES, checks, install};
use crate::process::root;
use anyhow::Result;
use std::path::Path;

pub(in super::super) fn run(
    against: Against,
    transport: Transport,
    report: &mut Report,
) -> Result<()> {
    let Some(python) = report.or_skip(install::kazoo()) else {
        return Ok(());
    };
    let ensemble = transport.start("kazoo", 3, CONFIG_LINES)?;
    let servers: Vec<String> = (0..ensemble.size())
        .filter_map(|index| {
            let pid = ensemble.pid(index)?;
            Some(format!("{}={pid}", ensemble.client(index)))
        })
        .collect();
    check(&python, transport, &servers.join(","), report)?;
    if against == Against::Ours && transport == Transport::Plaintext {
        println!("kazoo: the same against vivarium dev");
        let dev = Dev::start()?;
        check(&python, transport, &dev.connect_string, report)?;
    }
    if report.is_success() {
        ensemble.discard();
    }
    Ok(())
}

fn check(python: &Path, transport: Transport, servers: &str, report: &mut Report) -> Result<()> {
    let script = root().join("xtask/interop/kazoo_checks.py");
    let mut command = transport.program(python);
    checks::run(command.arg(script).arg(servers), None, report)
}
