//! The load generator of `cargo xtask bench`, and the stateless server that it calls the floor.
#![expect(clippy::print_stdout, reason = "its output is its product")]
#![allow(
    clippy::disallowed_methods,
    reason = "a load drives real servers: it reads the clock and waits for it"
)]

mod connection;
mod drive;
mod fill;
mod floor;
mod outcome;
// This file uses `nix::time`, which is why this package depends on `nix`.
#[path = "../../workbench/src/processes.rs"]
mod processes;
mod sessions;
mod shape;
mod work;

use anyhow::Result;
use clap::{Parser, Subcommand};
use rustix::process;

#[derive(Parser)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Load servers, and print one JSON object.
    Drive(drive::Options),
    /// Create many znodes with pipelined multis, and print one JSON object.
    Fill(fill::Options),
    /// Set many watches, and print one JSON object.
    FillWatches(fill::Options),
    /// Open many sessions, hold them open, and print one JSON object.
    Sessions(sessions::Options),
    /// Have many connections watch a node, change it, and print one JSON object.
    Watch(sessions::Options),
    /// Run a stateless server that only does socket I/O and logs writes.
    Floor(floor::Options),
}

fn main() -> Result<()> {
    let command = Arguments::parse().command;
    if !matches!(command, Command::Floor(_)) {
        detach_from_session()?;
    }
    // Each connection needs a file descriptor. If this fails, connecting reports the error later.
    let _ = rlimit::increase_nofile_limit(u64::MAX);
    match command {
        Command::Drive(options) => drive::run(&options),
        Command::Fill(options) => fill::znodes(&options),
        Command::FillWatches(options) => fill::watches(&options),
        Command::Sessions(options) => sessions::sessions(&options),
        Command::Watch(options) => sessions::watch(&options),
        Command::Floor(options) => floor::run(&options),
    }
}

/// Calls `setsid`, so that the kernel schedules the load generator independently of the servers,
/// like a real client. In a shared session it wakes idle CPUs for both, and unpipelined writes take
/// 50% longer. The process still exits with its parent.
fn detach_from_session() -> Result<()> {
    #[cfg(target_os = "linux")]
    process::set_parent_process_death_signal(Some(process::Signal::TERM))?;
    // `setsid` fails for a process group leader, such as a command started from a shell.
    if process::getpgrp() != process::getpid() {
        process::setsid()?;
    }
    Ok(())
}
