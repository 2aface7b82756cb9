//! Finds or builds the server binaries and load generators that the benchmarks run.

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

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Product {
    Vivarium,
    /// Another build of Vivarium, given with `--beside`.
    #[serde(rename = "other")]
    Baseline,
    Apache,
    Etcd,
    /// A stateless server that only does socket I/O and syncs a log.
    Floor,
}

impl Product {
    /// Whether the server runs on a JVM, which compiles frequently used code as it runs.
    pub(super) fn is_java(self) -> bool {
        self == Product::Apache
    }

    /// The name within a sentence.
    pub(super) fn in_text(self) -> String {
        match self {
            Product::Baseline => "the other build".to_owned(),
            Product::Floor => "the floor".to_owned(),
            Product::Vivarium | Product::Apache | Product::Etcd => self.to_string(),
        }
    }
}

impl fmt::Display for Product {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Product::Vivarium => "Vivarium",
            Product::Baseline => "Other",
            Product::Apache => "Apache",
            Product::Etcd => "etcd",
            Product::Floor => "Floor",
        })
    }
}

pub(super) struct Programs {
    pub(super) vivarium: PathBuf,
    pub(super) other: Option<PathBuf>,
    load: PathBuf,
    /// The version and the class path.
    pub(super) apache: Option<(String, OsString)>,
    pub(super) etcd: Option<Etcd>,
}

impl Programs {
    /// Builds and fetches what is needed. A competitor that is not available is reported and left out.
    pub(super) fn find(is_needed: impl Fn(Product) -> bool, other: Option<&Path>) -> Result<Self> {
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
        let mut programs = Programs::vivarium_only(vivarium, load);
        programs.other = other.map(absolute).transpose()?;
        let report = |product: Product| move |why| eprintln!("bench: skipping {product}: {why:#}");
        if is_needed(Product::Apache) {
            programs.apache = apache::newest().map_err(report(Product::Apache)).ok();
        }
        if is_needed(Product::Etcd) {
            programs.etcd = Etcd::find().map_err(report(Product::Etcd)).ok();
        }
        Ok(programs)
    }

    pub(super) fn vivarium_only(vivarium: PathBuf, load: PathBuf) -> Self {
        Programs {
            vivarium,
            other: None,
            load,
            apache: None,
            etcd: None,
        }
    }

    pub(super) fn has(&self, product: Product) -> bool {
        match product {
            Product::Vivarium | Product::Floor => true,
            Product::Baseline => self.other.is_some(),
            Product::Apache => self.apache.is_some(),
            Product::Etcd => self.etcd.is_some(),
        }
    }

    /// The file name of the baseline, which labels it in the Markdown table.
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
    pub(super) fn server(&self, product: Product) -> Option<Vec<OsString>> {
        let serve = |binary: &Path| vec![binary.into(), "serve".into()];
        match product {
            Product::Vivarium => Some(serve(&self.vivarium)),
            Product::Baseline => self.other.as_deref().map(serve),
            Product::Apache => Some(apache::bench_command(&self.apache.as_ref()?.1)),
            Product::Etcd | Product::Floor => None,
        }
    }
}
