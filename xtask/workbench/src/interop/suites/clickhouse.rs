//! Tests the ClickHouse Keeper extensions with ClickHouse's own client, embedded in Python.

use super::super::report::Report;
use super::super::transport::Transport;
use super::super::{checks, install};
use crate::process::{root, target};
use anyhow::Result;

pub(in super::super) fn run(transport: Transport, report: &mut Report) -> Result<()> {
    let Some(python) = report.or_skip(install::clickhouse()) else {
        return Ok(());
    };
    let mut ensemble = transport.start("clickhouse", 3, "")?;
    let mut command = transport.program(python);
    command
        .arg(root().join("xtask/interop/clickhouse_checks.py"))
        .arg(target().join("interop/clickhouse-run"))
        .arg(ensemble.connect_string());
    checks::run(&mut command, Some(&mut ensemble), report)?;
    if report.is_success() {
        ensemble.discard();
    }
    Ok(())
}
