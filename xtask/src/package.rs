//! `cargo xtask package`: a Debian package and a Python wheel of this program.

use crate::read_options;
use anyhow::{Context, Result, ensure};
use lexopt::Parser;
use std::fs;
use std::path::Path;
use std::process::ExitCode;
use xtask::{build_fastest, exists, program, root, target};

const HELP: &str = "\
Build a Debian package and a Python wheel in target/package, and delete the earlier ones there.

Usage: cargo xtask package

Needs dpkg-deb and Python 3.15 or newer. See xtask/packaging/README.md.";

pub(crate) fn run(args: Parser) -> Result<ExitCode> {
    if !read_options(args, HELP, |_, _| Ok(false))? {
        return Ok(ExitCode::SUCCESS);
    }
    crate::platform::require_unix("`package`", "simulate")?;
    ensure!(exists("dpkg-deb"), "dpkg-deb not found: install dpkg");
    ensure!(
        exists("python3"),
        "python3 not found: install Python 3.15 or newer"
    );
    let built = build_fastest("vivarium", "vivarium")?;
    let folder = target().join("package");
    fs::create_dir_all(&folder)?;
    remove_packages(&folder)?;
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

/// Given `vivarium_*.deb`, apt installs the last match, and 0.1.9 sorts after 0.1.10.
fn remove_packages(folder: &Path) -> Result<()> {
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        if name.starts_with("vivarium_") && (name.ends_with(".deb") || name.ends_with(".whl")) {
            fs::remove_file(&path).with_context(|| format!("cannot delete {}", path.display()))?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_dashboard_shows_the_present_of_one_ensemble() {
        let dashboard = include_str!("../packaging/monitoring/grafana.json");
        let count = |text| dashboard.matches(text).count();
        // With a range query, a stat panel keeps the last value of a dead server.
        assert_eq!(count(r#""type": "stat""#), count(r#""instant": true"#));
        for query in dashboard.lines().filter(|it| it.contains(r#""expr""#)) {
            assert!(query.contains("$namespace"), "{query}");
            assert!(query.contains("vivarium_"), "{query}");
        }
    }

    #[test]
    fn only_earlier_packages_are_deleted() -> Result<()> {
        let folder = std::env::temp_dir().join(format!("xtask-package-{}", std::process::id()));
        fs::create_dir_all(&folder)?;
        let names = [
            "vivarium_0.1.9_amd64.deb",
            "vivarium_server-0.1.9-py3-none-linux_x86_64.whl",
            "vivarium_notes.txt",
            "other_1.0_amd64.deb",
        ];
        for name in names {
            fs::write(folder.join(name), "")?;
        }
        remove_packages(&folder)?;
        let kept = names.map(|name| folder.join(name).exists());
        fs::remove_dir_all(&folder)?;
        assert_eq!(kept, [false, false, true, true]);
        Ok(())
    }
}
