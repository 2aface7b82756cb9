//! Refuses the commands that cannot work on Windows, before they compile anything.

use anyhow::{Result, ensure};

/// Tests that need no real files, sockets or processes.
pub(crate) const PORTABLE_TESTS: &str = "test -p vivarium-sim";

/// Fails on other systems than Unix, and suggests the arguments `instead`.
pub(crate) fn require_unix(what: &str, instead: &str) -> Result<()> {
    ensure!(
        cfg!(unix),
        "{what} needs Linux or macOS, so use WSL, or run `cargo xtask {instead}`"
    );
    Ok(())
}
