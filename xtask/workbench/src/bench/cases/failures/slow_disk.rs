//! Delays the syncs of an unmodified server, through the library in `slow_disk.c`.

use crate::ensemble::Ensemble;
use crate::process::{output, program};
use anyhow::{Context, Result};
use std::fs;
use std::path::PathBuf;
use std::time::Duration;

const SOURCE: &str = "xtask/workbench/src/bench/cases/failures/slow_disk.c";
const DELAY_FILE: &str = "sync-delay";
const WAS_DELAYED_FILE: &str = "sync-delayed";

/// Builds the library, for servers that do not run yet.
pub(super) fn preload(ensemble: &mut Ensemble) -> Result<()> {
    let library = ensemble.home(0).with_file_name("slow_disk.so");
    let arguments = ["-std=gnu23", "-shared", "-fPIC", SOURCE, "-ldl", "-o"];
    output(program("cc").args(arguments).arg(&library))?;
    ensemble.set_variable("LD_PRELOAD", library.as_os_str());
    Ok(())
}

/// The disk of one server.
pub(super) struct SlowDisk {
    working_directory: PathBuf,
}

impl SlowDisk {
    pub(super) fn of(ensemble: &Ensemble, server: usize) -> SlowDisk {
        SlowDisk {
            working_directory: ensemble.home(server).to_owned(),
        }
    }

    pub(super) fn delay_syncs(&self, time: Duration) -> Result<()> {
        let path = self.working_directory.join(DELAY_FILE);
        Ok(fs::write(path, time.as_millis().to_string())?)
    }

    /// Releases the waiting syncs. Fails if none was delayed, because the measurement would be
    /// meaningless.
    pub(super) fn repair(&self) -> Result<()> {
        fs::remove_file(self.working_directory.join(DELAY_FILE))?;
        fs::remove_file(self.working_directory.join(WAS_DELAYED_FILE))
            .context("no sync was delayed; use a dynamically linked server")
    }
}
