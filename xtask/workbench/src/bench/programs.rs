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
    #[serde(rename = "raft-rs")]
    RaftRs,
    Openraft,
    Okaywal,
    #[serde(rename = "zookeeper-client")]
    ZookeeperClient,
    /// A stateless server that only does socket I/O and syncs a log.
    Floor,
}

impl Product {
    /// Whether the server runs on a JVM, which compiles frequently used code as it runs.
    pub(super) fn is_java(self) -> bool {
        self == Product::Apache
    }

    /// Whether someone might choose it instead of Vivarium.
    pub(super) fn is_peer(self) -> bool {
        !matches!(self, Product::Vivarium | Product::Baseline | Product::Floor)
    }

    /// The name within a sentence.
    pub(super) fn in_text(self) -> String {
        match self {
            Product::Baseline => "the other build".to_owned(),
            Product::Floor => "the floor".to_owned(),
            Product::Vivarium
            | Product::Apache
            | Product::Etcd
            | Product::RaftRs
            | Product::Openraft
            | Product::Okaywal
            | Product::ZookeeperClient => self.to_string(),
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
            Product::RaftRs => "raft-rs",
            Product::Openraft => "openraft",
            Product::Okaywal => "okaywal",
            Product::ZookeeperClient => "zookeeper-client",
            Product::Floor => "Floor",
        })
    }
}

#[derive(Default)]
pub(super) struct Programs {
    vivarium: Option<PathBuf>,
    pub(super) other: Option<PathBuf>,
    load: Option<PathBuf>,
    /// The directory of Apache's jars.
    pub(super) apache: Option<PathBuf>,
    pub(super) etcd: Option<Etcd>,
    has_raft_libraries: bool,
    has_okaywal: bool,
    has_zookeeper_client: bool,
}

impl Programs {
    /// Builds and fetches the competitors that are needed. One that is not available is reported
    /// and left out.
    pub(super) fn find(is_needed: impl Fn(Product) -> bool, other: Option<&Path>) -> Result<Self> {
        if let Some(path) = other {
            ensure!(path.is_file(), "--beside: {} is not a file", path.display());
        }
        let mut programs = Programs {
            other: other.map(absolute).transpose()?,
            has_raft_libraries: is_needed(Product::RaftRs),
            has_okaywal: is_needed(Product::Okaywal),
            has_zookeeper_client: is_needed(Product::ZookeeperClient),
            ..Programs::default()
        };
        let report = |product: Product| move |why| eprintln!("bench: skipping {product}: {why:#}");
        if is_needed(Product::Apache) {
            programs.apache = apache::jars().map_err(report(Product::Apache)).ok();
        }
        if is_needed(Product::Etcd) {
            programs.etcd = Etcd::find().map_err(report(Product::Etcd)).ok();
        }
        Ok(programs)
    }

    /// Builds the server and its load generator, unless `VIVARIUM` and `LOAD` name them.
    pub(super) fn build_vivarium(&mut self) -> Result<()> {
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
        (self.vivarium, self.load) = (Some(vivarium), Some(load));
        Ok(())
    }

    pub(super) fn vivarium_only(vivarium: PathBuf, load: PathBuf) -> Self {
        Programs {
            vivarium: Some(vivarium),
            load: Some(load),
            ..Programs::default()
        }
    }

    pub(super) fn has(&self, product: Product) -> bool {
        match product {
            Product::Vivarium | Product::Floor => true,
            Product::Baseline => self.other.is_some(),
            Product::Apache => self.apache.is_some(),
            Product::Etcd => self.etcd.is_some(),
            Product::RaftRs | Product::Openraft => self.has_raft_libraries,
            Product::Okaywal => self.has_okaywal,
            Product::ZookeeperClient => self.has_zookeeper_client,
        }
    }

    /// The file name of the baseline, which labels it in the Markdown table.
    pub(super) fn other_name(&self) -> String {
        let name = self.other.as_deref().and_then(Path::file_name);
        name.unwrap_or_default().display().to_string()
    }

    /// The `vivarium` binary, without arguments.
    pub(super) fn vivarium(&self) -> Command {
        program(self.vivarium.as_ref().expect("the server was built"))
    }

    /// A subcommand of the load generator.
    pub(super) fn load(&self, subcommand: &str) -> Command {
        let mut command = program(self.load.as_ref().expect("it is built with the server"));
        command.arg(subcommand);
        command
    }

    /// The command that starts a server when followed by its `zoo.cfg`.
    pub(super) fn server(&self, product: Product) -> Option<Vec<OsString>> {
        let serve = |binary: &Path| vec![binary.into(), "serve".into()];
        match product {
            Product::Vivarium => self.vivarium.as_deref().map(serve),
            Product::Baseline => self.other.as_deref().map(serve),
            Product::Apache => Some(apache::bench_command(self.apache.as_ref()?)),
            Product::Etcd
            | Product::RaftRs
            | Product::Openraft
            | Product::Okaywal
            | Product::ZookeeperClient
            | Product::Floor => None,
        }
    }
}
