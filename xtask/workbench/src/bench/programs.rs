//! The servers and load generators to run.

use super::etcd::Etcd;
use super::trained;
use crate::apache;
use crate::process::{build_fastest, program};
use anyhow::{Result, ensure};
use serde::Serialize;
use std::env;
use std::ffi::OsString;
use std::fmt;
use std::path::{Path, PathBuf, absolute};
use std::process::Command;

/// The kinds of servers that are compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Kind {
    Vivarium,
    /// Another build of Vivarium.
    Other,
    Apache,
    Etcd,
    /// A stateless server that only does socket I/O and syncs a log.
    Floor,
}

impl Kind {
    /// Whether the server runs on a JVM, which compiles frequently used code as it runs.
    pub(super) fn is_java(self) -> bool {
        self == Kind::Apache
    }

    /// The name within a sentence.
    pub(super) fn in_text(self) -> String {
        match self {
            Kind::Other => "the other build".to_owned(),
            Kind::Floor => "the floor".to_owned(),
            Kind::Vivarium | Kind::Apache | Kind::Etcd => self.to_string(),
        }
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Kind::Vivarium => "Vivarium",
            Kind::Other => "Other",
            Kind::Apache => "Apache",
            Kind::Etcd => "etcd",
            Kind::Floor => "Floor",
        })
    }
}

/// The programs that are available.
pub(super) struct Programs {
    pub(super) vivarium: PathBuf,
    pub(super) other: Option<PathBuf>,
    load: PathBuf,
    /// The version and the class path.
    pub(super) apache: Option<(String, OsString)>,
    pub(super) etcd: Option<Etcd>,
}

impl Programs {
    /// Builds and fetches what is needed. A peer that is not available is reported and left out.
    pub(super) fn find(is_needed: impl Fn(Kind) -> bool, other: Option<&Path>) -> Result<Self> {
        if let Some(path) = other {
            ensure!(path.is_file(), "--beside: {} is not a file", path.display());
        }
        let load = match env::var_os("LOAD") {
            Some(path) => absolute(path)?,
            None => build_fastest("load", "load")?,
        };
        let vivarium = match env::var_os("VIVARIUM") {
            Some(path) => absolute(path)?,
            None => trained::build(&load).or_else(|why| {
                eprintln!("bench: building without profile-guided optimisation: {why:#}");
                build_fastest("vivarium", "vivarium")
            })?,
        };
        let mut programs = Programs::alone(vivarium, load);
        programs.other = other.map(absolute).transpose()?;
        let report = |kind: Kind| move |why| eprintln!("bench: skipping {kind}: {why:#}");
        if is_needed(Kind::Apache) {
            programs.apache = apache::newest().map_err(report(Kind::Apache)).ok();
        }
        if is_needed(Kind::Etcd) {
            programs.etcd = Etcd::find().map_err(report(Kind::Etcd)).ok();
        }
        Ok(programs)
    }

    /// Vivarium without peers.
    pub(super) fn alone(vivarium: PathBuf, load: PathBuf) -> Self {
        Programs {
            vivarium,
            other: None,
            load,
            apache: None,
            etcd: None,
        }
    }

    pub(super) fn has(&self, kind: Kind) -> bool {
        match kind {
            Kind::Vivarium | Kind::Floor => true,
            Kind::Other => self.other.is_some(),
            Kind::Apache => self.apache.is_some(),
            Kind::Etcd => self.etcd.is_some(),
        }
    }

    /// The file name of the other build, which labels it in the Markdown table.
    pub(super) fn other_name(&self) -> String {
        let name = self.other.as_deref().and_then(Path::file_name);
        name.unwrap_or_default().display().to_string()
    }

    /// A subcommand of the load generator.
    pub(super) fn load(&self, subcommand: &str) -> Command {
        let mut command = program(&self.load);
        command.arg(subcommand);
        command
    }

    /// The command that starts a server when followed by its `zoo.cfg`.
    pub(super) fn server(&self, kind: Kind) -> Option<Vec<OsString>> {
        let serve = |binary: &Path| vec![binary.into(), "serve".into()];
        match kind {
            Kind::Vivarium => Some(serve(&self.vivarium)),
            Kind::Other => self.other.as_deref().map(serve),
            Kind::Apache => Some(apache::bench_command(&self.apache.as_ref()?.1)),
            Kind::Etcd | Kind::Floor => None,
        }
    }
}
