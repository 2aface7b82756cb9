//! Checks written with node-zookeeper-client, for Node. Its own tests need no server.

use super::super::report::Report;
use super::super::{CONFIG_LINES, checks, install};
use crate::ensemble::Ensemble;
use crate::process::{program, root};
use anyhow::Result;

pub(in super::super) fn run(report: &mut Report) -> Result<()> {
    let Some(modules) = report.or_skip(install::node()) else {
        return Ok(());
    };
    let mut ensemble = Ensemble::start("node", 3, CONFIG_LINES)?;
    let mut command = program("node");
    command.arg(root().join("xtask/interop/node_checks.js"));
    command.arg(ensemble.connect_string()).arg(modules);
    checks::run(&mut command, Some(&mut ensemble), report)?;
    if report.is_success() {
        ensemble.discard();
    }
    Ok(())
}
