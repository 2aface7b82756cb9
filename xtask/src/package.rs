//! `cargo xtask package`: a Debian package and a Python wheel of this program.

use crate::read_options;
use anyhow::{Result, ensure};
use lexopt::Parser;
use std::fs;
use std::process::ExitCode;
use xtask::{build_fastest, exists, program, root, target};

const HELP: &str = "\
Build a Debian package and a Python wheel in target/package.

Usage: cargo xtask package

Needs dpkg-deb and Python 3.9 or newer. See xtask/packaging/README.md.";

pub(crate) fn run(args: Parser) -> Result<ExitCode> {
    if !read_options(args, HELP, |_, _| Ok(false))? {
        return Ok(ExitCode::SUCCESS);
    }
    crate::platform::require_unix("`package`", "simulate")?;
    ensure!(exists("dpkg-deb"), "dpkg-deb not found: install dpkg");
    ensure!(
        exists("python3"),
        "python3 not found: install Python 3.9 or newer"
    );
    let built = build_fastest("vivarium", "vivarium")?;
    let folder = target().join("package");
    fs::create_dir_all(&folder)?;
    let files = [built, folder];
    let packaging = root().join("xtask/packaging");
    xtask::run(
        program("sh")
            .arg(packaging.join("deb/build.sh"))
            .args(&files),
    )?;
    let wheel = packaging.join("python/build.py");
    xtask::run(program("python3").arg(wheel).args(&files))?;
    Ok(ExitCode::SUCCESS)
}
