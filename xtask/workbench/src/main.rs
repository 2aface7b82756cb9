//! Development tasks that drive real servers or search for mutants. `cargo xtask <command>` builds
//! and runs this.
#![expect(clippy::print_stdout, reason = "these commands print their results")]
#![allow(
    clippy::disallowed_methods,
    reason = "these commands drive real processes: they read the clock and wait for it"
)]

mod apache;
mod bench;
mod coverage;
mod differential;
mod ensemble;
mod interop;
mod mutants;
mod processes;
mod proxy;
mod real;
mod zk;

use anyhow::Result;
use clap::{Parser, Subcommand};
use std::process::ExitCode;
use xtask as process;

#[derive(Parser)]
#[command(name = "cargo xtask", bin_name = "cargo xtask")]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Test third-party clients and systems against real servers.
    Interop(interop::Options),
    /// Benchmark Vivarium against Apache ZooKeeper, etcd and Raft libraries.
    Bench(bench::Options),
    /// Build the server with profile-guided optimisation. Compiles it twice, and needs
    /// `rustup component add llvm-tools`.
    Dist,
    /// Enable each deliberate bug in turn, and search for a seed that detects it.
    Mutants(mutants::Options),
    /// Measure the simulator's line coverage of the protocol crates.
    Coverage(coverage::Options),
    /// Run a scenario on real Vivarium or Apache servers, and apply the simulator's checks.
    Real(real::Options),
    /// Replaces `java` and `zkServer.sh` in third-party test suites.
    #[command(hide = true)]
    StandIn(interop::stand_in::Options),
}

fn main() -> ExitCode {
    if let Some(code) = coverage::wrap_compiler() {
        return code;
    }
    match run(Arguments::parse().command) {
        Ok(code) => code,
        Err(error) => {
            println!("failed: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn run(command: Command) -> Result<ExitCode> {
    match command {
        Command::Interop(options) => interop::run(&options),
        Command::Bench(options) => bench::run(&options),
        Command::Dist => bench::dist(),
        Command::Mutants(options) => mutants::run(&options),
        Command::Coverage(options) => coverage::run(&options),
        Command::Real(options) => real::run(&options),
        Command::StandIn(options) => interop::stand_in::run(&options),
    }
}
