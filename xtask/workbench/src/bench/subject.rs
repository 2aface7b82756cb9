//! The servers under a load: their processes, and their addresses for clients.

use super::figures::{Figure, Figures};
use super::trained;
use super::workloads::Load;
use crate::apache;
use crate::ensemble::{Ensemble, free_ports};
use crate::process::{build_fastest, program, target};
use anyhow::{Context, Result, ensure};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::ffi::OsString;
use std::fmt;
use std::fs;
use std::io::{BufRead as _, BufReader};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

/// The kinds of servers that are compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Kind {
    Vivarium,
    /// Another build of Vivarium.
    Other,
    Apache,
    Floor,
}

impl Kind {
    /// Whether the server runs on a Java machine, which compiles frequent code as it runs.
    pub(super) fn is_java(self) -> bool {
        self == Kind::Apache
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Kind::Vivarium => "vivarium",
            Kind::Other => "other",
            Kind::Apache => "apache",
            Kind::Floor => "floor",
        })
    }
}

/// The programs of the servers, and the program of the load.
pub(super) struct Programs {
    vivarium: PathBuf,
    other: Option<PathBuf>,
    load: PathBuf,
    apache: Option<PathBuf>,
}

impl Programs {
    /// Builds and fetches what is needed; peers that are not to be had are told of and left out.
    pub(super) fn find(with_peers: bool, other: Option<&Path>) -> Result<Self> {
        let load = match std::env::var_os("LOAD") {
            Some(path) => std::path::absolute(path)?,
            None => build_fastest("load", "load")?,
        };
        let vivarium = match std::env::var_os("VIVARIUM") {
            Some(path) => std::path::absolute(path)?,
            None => trained::build(&load).or_else(|why| {
                eprintln!("bench: vivarium is not built by what it does under load: {why:#}");
                build_fastest("vivarium", "vivarium")
            })?,
        };
        let mut programs = Programs::of(vivarium, load);
        programs.other = other.map(std::path::absolute).transpose()?;
        if with_peers {
            match apache::jars() {
                Ok(jars) => programs.apache = Some(jars.join("*")),
                Err(why) => eprintln!("bench: without Apache ZooKeeper: {why:#}"),
            }
        }
        Ok(programs)
    }

    /// Ours alone.
    pub(super) fn of(vivarium: PathBuf, load: PathBuf) -> Self {
        Programs {
            vivarium,
            other: None,
            load,
            apache: None,
        }
    }

    /// Whether servers of a kind can be started.
    pub(super) fn has(&self, kind: Kind) -> bool {
        match kind {
            Kind::Vivarium | Kind::Floor => true,
            Kind::Other => self.other.is_some(),
            Kind::Apache => self.apache.is_some(),
        }
    }

    /// The command of the load for this task.
    pub(super) fn load(&self, task: &str) -> Command {
        let mut command = program(&self.load);
        command.arg(task);
        command
    }

    fn words(&self, kind: Kind) -> Option<Vec<OsString>> {
        let serve = |program: &Path| vec![program.into(), "serve".into()];
        match kind {
            Kind::Vivarium => Some(serve(&self.vivarium)),
            Kind::Other => self.other.as_deref().map(serve),
            Kind::Apache => self.apache.as_deref().map(apache::command_for_real),
            Kind::Floor => None,
        }
    }
}

/// Servers of one kind. Dropping the value ends the servers.
pub(super) struct Subject {
    kind: Kind,
    servers: Servers,
}

enum Servers {
    Ensemble(Ensemble),
    Floor(Floor),
}

/// How long servers may take to serve: long enough for Java on a busy machine.
const PATIENCE: Duration = Duration::from_secs(90);
/// Lines of every `zoo.cfg`.
const LINES: &str = "maxClientCnxns=0\n";

impl Subject {
    /// Starts servers whose data lie on a real disk, each write synced.
    pub(super) fn start(programs: &Programs, kind: Kind, servers: usize) -> Result<Self> {
        let mut subject = Subject::prepare(programs, kind, servers, "")?;
        subject.run()?;
        Ok(subject)
    }

    /// Starts the servers and waits until they serve.
    pub(super) fn run(&mut self) -> Result<()> {
        let Servers::Ensemble(ensemble) = &mut self.servers else {
            return Ok(());
        };
        for index in 0..ensemble.size() {
            ensemble.spawn(index)?;
        }
        ensemble.wait_until_all_serve(PATIENCE)
    }

    /// Servers that do not run yet, with further lines for every `zoo.cfg`.
    pub(super) fn prepare(
        programs: &Programs,
        kind: Kind,
        servers: usize,
        lines: &str,
    ) -> Result<Self> {
        let folder = target().join("bench");
        fs::create_dir_all(&folder)?;
        // What the servers before left to write and to free is not for these to wait for.
        rustix::fs::sync();
        let servers = match programs.words(kind) {
            Some(words) => {
                // The name is unique, because several ensembles of a kind may run at a time.
                let name = format!("{kind}-{servers}-{}", free_ports(1)?[0]);
                let lines = format!("{LINES}{lines}");
                let ensemble = Ensemble::prepare_with(words, &folder, &name, servers, &lines)?;
                Servers::Ensemble(ensemble)
            }
            None => Servers::Floor(Floor::start(programs, &folder, servers)?),
        };
        Ok(Subject { kind, servers })
    }

    pub(super) fn kind(&self) -> Kind {
        self.kind
    }

    /// The servers, to stop and start them.
    pub(super) fn ensemble(&mut self) -> Result<&mut Ensemble> {
        match &mut self.servers {
            Servers::Ensemble(ensemble) => Ok(ensemble),
            Servers::Floor(_) => {
                anyhow::bail!("{} is no ensemble of ZooKeepers", self.kind)
            }
        }
    }

    /// The same, for good.
    pub(super) fn into_ensemble(self) -> Result<Ensemble> {
        match self.servers {
            Servers::Ensemble(ensemble) => Ok(ensemble),
            Servers::Floor(_) => {
                anyhow::bail!("{} is no ensemble of ZooKeepers", self.kind)
            }
        }
    }

    /// Writes every `zoo.cfg` anew, with further lines.
    pub(super) fn configure(&mut self, lines: &str) -> Result<()> {
        let ensemble = self.ensemble()?;
        let lines = format!("{LINES}{lines}");
        ensemble.configure(&lines, |_, to| ensemble.peer_ports(to))
    }

    pub(super) fn clients(&self) -> Vec<SocketAddr> {
        match &self.servers {
            Servers::Ensemble(ensemble) => ensemble.clients(),
            Servers::Floor(floor) => floor.clients.clone(),
        }
    }

    pub(super) fn pids(&self) -> Vec<u32> {
        match &self.servers {
            Servers::Ensemble(ensemble) => {
                let servers = 0..ensemble.size();
                servers.filter_map(|index| ensemble.pid(index)).collect()
            }
            Servers::Floor(floor) => vec![floor.process.id()],
        }
    }

    /// Runs a task of the load on these servers, and reads the printed results.
    pub(super) fn under<T: DeserializeOwned>(&self, command: Command) -> Result<T> {
        self.under_of(command, &self.clients(), &self.pids())
    }

    /// As [`Subject::under`], with these servers for the clients, and these processes whose time is counted.
    pub(super) fn under_of<T: DeserializeOwned>(
        &self,
        mut command: Command,
        clients: &[SocketAddr],
        pids: &[u32],
    ) -> Result<T> {
        command.args(["--servers", &joined(clients)]);
        command.args(["--pids", &joined(pids)]);
        let output = command.output().context("cannot start the load")?;
        ensure!(
            output.status.success(),
            "the load on {} ended with {}: {}",
            self.kind,
            output.status,
            String::from_utf8_lossy(&output.stderr)
        );
        serde_json::from_slice(&output.stdout).context("the load prints no JSON")
    }

    /// Puts a load on the servers.
    pub(super) fn measure(
        &self,
        programs: &Programs,
        load: &Load,
        length: Length,
    ) -> Result<Measured> {
        let measured: Measured = self.under(Subject::load(programs, load, length))?;
        ensure!(
            measured.errors == 0,
            "{} of {} requests to {} failed",
            measured.errors,
            measured.operations,
            self.kind
        );
        Ok(measured)
    }

    /// The command of a load, without the servers.
    pub(super) fn load(programs: &Programs, load: &Load, length: Length) -> Command {
        let mut command = programs.load("drive");
        command.args(["--connections", &load.connections.to_string()]);
        command.args(["--depth", &load.depth.to_string()]);
        command.args(["--mix", load.mix]);
        command.args(["--value", &load.value.to_string()]);
        command.args(["--nodes", &load.nodes.to_string()]);
        if let Some(rate) = load.rate {
            command.args(["--rate", &rate.to_string()]);
        }
        command.args(["--warm-up-ms", &length.warm_up.to_string()]);
        command.args(["--ms", &length.counted.to_string()]);
        command
    }

    /// Ends the servers and removes their folders: after a success the logs are not needed.
    pub(super) fn discard(self) {
        if let Servers::Ensemble(ensemble) = self.servers {
            ensemble.discard();
        }
    }
}

/// How long a load lasts, in milliseconds.
#[derive(Clone, Copy)]
pub(super) struct Length {
    pub(super) warm_up: u64,
    pub(super) counted: u64,
}

/// The results of a load; times are in microseconds.
#[derive(Clone, Debug, Deserialize)]
pub(super) struct Measured {
    pub(super) operations: u64,
    pub(super) errors: u64,
    pub(super) per_second: f64,
    pub(super) server_us: f64,
    pub(super) deciding_us: f64,
    load_us: f64,
    pub(super) p50: u64,
    pub(super) p99: u64,
    pub(super) p999: u64,
    pub(super) max: u64,
    pub(super) resident: Vec<u64>,
}

impl Measured {
    /// As figures of a row.
    pub(super) fn figures(&self) -> Figures {
        let most = self.resident.iter().max().copied().unwrap_or(0);
        Figures::from([
            (Figure::Throughput, self.per_second),
            (Figure::ServerTime, self.server_us),
            (Figure::P50, as_float(self.p50)),
            (Figure::P99, as_float(self.p99)),
            (Figure::P999, as_float(self.p999)),
            (Figure::Max, as_float(self.max)),
            (Figure::Resident, mebibytes(most)),
            (Figure::Load, self.per_second * self.load_us / 1e4),
        ])
    }
}

/// A count as a figure.
#[expect(clippy::cast_precision_loss, reason = "a figure for people")]
pub(super) fn as_float(count: u64) -> f64 {
    count as f64
}

/// Bytes as a figure.
pub(super) fn mebibytes(bytes: u64) -> f64 {
    as_float(bytes) / f64::from(1 << 20)
}

/// A server without state.
struct Floor {
    process: Child,
    /// The same address once per server of an ensemble: the load has a fixed number of requests under way per server.
    clients: Vec<SocketAddr>,
}

impl Floor {
    fn start(programs: &Programs, folder: &Path, servers: usize) -> Result<Self> {
        let port = free_ports(1)?[0];
        let client = SocketAddr::from(([127, 0, 0, 1], port));
        let mut process = programs
            .load("floor")
            .args(["--listen", &client.to_string(), "--log"])
            .arg(folder.join("floor.log"))
            .stdout(Stdio::piped())
            .spawn()
            .context("cannot start the floor")?;
        let said = process.stdout.take().context("its output is piped")?;
        let mut line = String::new();
        BufReader::new(said).read_line(&mut line)?;
        let clients = vec![client; servers];
        let floor = Floor { process, clients };
        ensure!(line.trim() == "serves", "the floor does not serve");
        Ok(floor)
    }
}

impl Drop for Floor {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

fn joined<T: ToString>(items: &[T]) -> String {
    let items: Vec<String> = items.iter().map(T::to_string).collect();
    items.join(",")
}
