//! Tests the ClickHouse Keeper extensions with ClickHouse's own client, embedded in Python.

use super::super::report::Report;
use super::super::{checks, install};
use crate::ensemble::Ensemble;
use crate::process::{program, root, target};
use anyhow::Result;

pub(in super::super) fn run(report: &mut Report) -> Result<()> {
    let Some(python) = report.or_skip(install::clickhouse()) else {
        return Ok(());
    };
    let mut ensemble = Ensemble::start("clickhouse", 3, "")?;
    let mut command = program(python);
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
