//! Runs a scenario against real servers. This module manages the server processes and the proxies
//! between them. The player (`sim`'s `real` binary) runs the scenario, the clients and the oracles,
//! and sends instructions over a socket.

pub(crate) mod instructions;
pub(crate) mod network;

use crate::apache;
use crate::ensemble::Ensemble;
use crate::process::{cargo, executable, shared_build, target};
use anyhow::{Context, Result, ensure};
use clap::Args;
use instructions::Instruction;
use network::Network;
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, ErrorKind, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitCode, Stdio};
use std::thread;
use std::time::Duration;

/// Selects the scenarios and the servers.
#[derive(Args)]
pub(crate) struct Options {
    /// Scenario files (see `docs/scenarios.md`), or saved evidence to check again.
    #[arg(required_unless_present = "seeds")]
    files: Vec<PathBuf>,
    /// Take the requests and process-level faults from these `lite` seeds, given as
    /// `A..B`; B is excluded.
    #[arg(long, value_parser = range)]
    seeds: Option<Range<u64>>,
    /// Run against Apache servers, to compare their replies or to validate the oracles.
    #[arg(long)]
    apache: bool,
    /// Multiply all times, including ticks, by this factor; useful on a busy machine.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..=100))]
    slower: u64,
    /// Play files that have `expect` lines, which real servers cannot check, without those lines.
    #[arg(long)]
    skip_expect: bool,
    /// How many times to run each scenario.
    #[arg(long, default_value_t = 1)]
    rounds: usize,
    /// Print one JSON object per run instead of text.
    #[arg(long)]
    json: bool,
    /// Save the observations of the last run.
    #[arg(long, value_name = "FILE")]
    evidence: Option<PathBuf>,
}

/// The exit code for a failure of the test harness itself.
const HARNESS_FAILURE: u8 = 15;
/// Long enough for Java on a busy machine.
const START_TIMEOUT: Duration = Duration::from_secs(90);
const POLL: Duration = Duration::from_millis(10);

/// Runs all scenarios, and returns the exit code of the first that failed.
pub(crate) fn run(options: &Options) -> Result<ExitCode> {
    let player = binary("real", "VIVARIUM_PLAYER")?;
    let command = if options.apache {
        apache::command(&apache::version())?
    } else {
        vec![binary("vivarium", "VIVARIUM")?.into(), "serve".into()]
    };
    let files = options
        .files
        .iter()
        .map(|file| Scenario::File(file.clone()));
    let seeds = options
        .seeds
        .clone()
        .unwrap_or_default()
        .map(Scenario::Seed);
    let mut failed = None;
    for scenario in files.chain(seeds) {
        for _ in 0..options.rounds {
            let code = play(options, &player, &command, &scenario)?;
            if code != 0 {
                failed.get_or_insert((rerun_command(options, &scenario), code));
            }
        }
    }
    let Some((command, code)) = failed else {
        return Ok(ExitCode::SUCCESS);
    };
    println!("{command}");
    Ok(ExitCode::from(code))
}

/// The program that the environment variable names, or else the one from the build that tests and
/// simulations share. That server is fast enough for a scenario, and also checks its assertions.
fn binary(name: &str, variable: &str) -> Result<PathBuf> {
    match std::env::var_os(variable) {
        Some(path) => Ok(std::path::absolute(path)?),
        None => executable(shared_build(cargo().args(["build", "--bin", name]), &[])),
    }
}

enum Scenario {
    File(PathBuf),
    Seed(u64),
}

pub(crate) fn range(text: &str) -> Result<Range<u64>> {
    let (from, to) = text.split_once("..").context("seeds are A..B")?;
    Ok(from.parse()?..to.parse()?)
}

/// The command that repeats the scenario.
fn rerun_command(options: &Options, scenario: &Scenario) -> String {
    let mut invocation = match scenario {
        Scenario::File(file) => {
            let file = file.to_string_lossy();
            let file = shlex::try_quote(&file).expect("a path has no NUL");
            format!("cargo xtask simulate real {file}")
        }
        Scenario::Seed(seed) => format!("cargo xtask simulate real --seeds {seed}..{}", seed + 1),
    };
    if options.apache {
        invocation.push_str(" --apache");
    }
    if options.skip_expect {
        invocation.push_str(" --skip-expect");
    }
    if options.slower != 1 {
        invocation.push_str(&format!(" --slower {}", options.slower));
    }
    invocation
}

fn play(
    options: &Options,
    player: &Path,
    command: &[std::ffi::OsString],
    scenario: &Scenario,
) -> Result<u8> {
    let mut invocation = Command::new(player);
    invocation.stdin(Stdio::null());
    let spawn = |mut invocation: Command| {
        match scenario {
            Scenario::File(file) => invocation.arg("--").arg(file),
            Scenario::Seed(seed) => invocation.args(["--seed", &seed.to_string()]),
        };
        invocation.spawn().context("cannot start the player")
    };
    if !options.json {
        println!("== {}", rerun_command(options, scenario));
    }
    if options.apache {
        invocation.arg("--apache");
    }
    if options.skip_expect {
        invocation.arg("--skip-expect");
    }
    if options.json {
        invocation.arg("--json");
    }
    invocation.args(["--slower", &options.slower.to_string()]);
    if let Some(evidence) = &options.evidence {
        invocation.arg("--evidence").arg(evidence);
    }
    let is_saved_evidence =
        matches!(scenario, Scenario::File(file) if file.extension().is_some_and(|is| is == "json"));
    if is_saved_evidence {
        return exit_code(spawn(invocation)?);
    }
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    invocation
        .arg("--stage")
        .arg(listener.local_addr()?.to_string());
    let mut child = spawn(invocation)?;
    let Some(socket) = accept(&listener, &mut child)? else {
        return exit_code(child);
    };
    let mut controller = Controller {
        command: command.to_vec(),
        is_apache: options.apache,
        servers: None,
    };
    let served = controller.serve(&socket);
    drop(socket);
    let code = exit_code(child)?;
    controller.end(code == 0);
    served.map(|()| code)
}

/// Waits for the player to connect; `None` if it exits first.
fn accept(listener: &TcpListener, child: &mut Child) -> Result<Option<TcpStream>> {
    listener.set_nonblocking(true)?;
    loop {
        match listener.accept() {
            Ok((socket, _)) => {
                socket.set_nonblocking(false)?;
                return Ok(Some(socket));
            }
            Err(error) if error.kind() == ErrorKind::WouldBlock => {}
            Err(error) => return Err(error.into()),
        }
        if child.try_wait()?.is_some() {
            return Ok(None);
        }
        thread::sleep(POLL);
    }
}

fn exit_code(mut child: Child) -> Result<u8> {
    let code = child
        .wait()?
        .code()
        .and_then(|code| u8::try_from(code).ok());
    Ok(code.unwrap_or(HARNESS_FAILURE))
}

/// Executes the player's instructions. The servers and proxies exist once it has sent `Prepare`.
struct Controller {
    command: Vec<std::ffi::OsString>,
    is_apache: bool,
    servers: Option<(Ensemble, Network)>,
}

impl Controller {
    /// Handles instructions until the player disconnects.
    fn serve(&mut self, socket: &TcpStream) -> Result<()> {
        let mut answers = socket;
        for line in BufReader::new(socket).lines() {
            let Ok(line) = line else { break };
            let answer =
                match Instruction::read(&line).and_then(|instruction| self.execute(instruction)) {
                    Ok(answer) => json!({ "ok": answer }),
                    Err(error) => json!({ "failed": format!("{error:#}") }),
                };
            if answers.write_all(format!("{answer}\n").as_bytes()).is_err() {
                break;
            }
        }
        Ok(())
    }

    fn execute(&mut self, instruction: Instruction) -> Result<Value> {
        if let Instruction::Prepare {
            servers,
            clients,
            lines,
        } = instruction
        {
            return self.prepare(servers, clients, &lines);
        }
        let (ensemble, network) = self.servers.as_mut().context("nothing is prepared")?;
        match instruction {
            Instruction::Kill(server) => ensemble.kill(server)?,
            Instruction::Start(server) => ensemble.spawn(server)?,
            Instruction::Wipe(server) => ensemble.wipe(server)?,
            Instruction::Stop(server) => ensemble.signal(server, "STOP")?,
            Instruction::Continue(server) => ensemble.signal(server, "CONT")?,
            Instruction::Block(routes) => network.block(&routes),
            Instruction::CheckRunning => {
                let died = ensemble.check_running().err();
                return Ok(died.map_or(Value::Null, |error| json!(format!("{error:#}"))));
            }
            Instruction::Prepare { .. } => unreachable!("handled above"),
        }
        Ok(Value::Null)
    }

    fn prepare(&mut self, servers: usize, clients: usize, lines: &str) -> Result<Value> {
        ensure!(self.servers.is_none(), "servers are prepared once");
        let parent = target().join("ensembles");
        let command = self.command.clone();
        let ensemble = Ensemble::prepare_with(command, &parent, "real", servers, lines)?;
        let network = Network::start_proxies(&ensemble, clients, lines)?;
        if self.is_apache {
            network.adapt_to_apache(&ensemble);
        }
        let (ensemble, network) = self.servers.insert((ensemble, network));
        start(ensemble, self.is_apache)?;
        let addresses = |all: Vec<SocketAddr>| -> Vec<String> {
            all.iter().map(SocketAddr::to_string).collect()
        };
        let homes = (0..servers).map(|server| ensemble.home(server).join("data"));
        Ok(json!({
            "servers": addresses(ensemble.clients()),
            "clients": (0..clients).map(|client| addresses(network.client(client))).collect::<Vec<_>>(),
            "homes": homes.collect::<Vec<_>>(),
        }))
    }

    /// Kills the servers, and removes their directories after a success.
    fn end(self, succeeded: bool) {
        let Some((ensemble, network)) = self.servers else {
            return;
        };
        drop(network);
        if succeeded {
            ensemble.discard();
        }
    }
}

/// Starts the servers so that the last one leads, as in a fault-free simulation. Vivarium
/// bootstraps only once all members are up. Apache elects a leader as soon as it has a quorum, so
/// the last server must be in the first quorum.
fn start(ensemble: &mut Ensemble, is_apache: bool) -> Result<()> {
    let last = ensemble.size() - 1;
    let first = if is_apache { last.div_ceil(2) } else { last };
    for server in (0..first).chain([last]) {
        ensemble.spawn(server)?;
    }
    ensemble.wait_until_all_serve(START_TIMEOUT)?;
    for server in first..last {
        ensemble.spawn(server)?;
    }
    ensemble.wait_until_all_serve(START_TIMEOUT)
}
