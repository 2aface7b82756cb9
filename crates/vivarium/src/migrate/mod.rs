//! `vivarium migrate`: the state of a live migration from Apache ZooKeeper, and its cutover.

mod finish;
mod status;

use crate::cli::{MigrateArguments, MigrateCommand};
use std::io::{self, Write as _};
use std::process::ExitCode;
use std::thread;
use vivarium_log::Log;
use vivarium_shell::Transport;

/// Prints the state of the migration, or finishes it.
pub fn migrate(arguments: &MigrateArguments, log: Log) -> ExitCode {
    match run(arguments, log) {
        Ok(text) => {
            // A closed standard output is not an error.
            let _ = write!(io::stdout(), "{text}");
            ExitCode::SUCCESS
        }
        Err(why) => {
            log.error(why);
            ExitCode::FAILURE
        }
    }
}

fn run(arguments: &MigrateArguments, log: Log) -> Result<String, String> {
    let options = &arguments.session;
    let transport = Transport::of(options)?;
    let auth = options.credentials()?;
    match arguments.command {
        MigrateCommand::Status if options.json => {
            Ok(format!("{}\n", status::json(arguments, &transport)))
        }
        MigrateCommand::Status => Ok(status::table(arguments, &transport)),
        MigrateCommand::Finish => {
            finish::run(arguments, &transport, &auth, log)?;
            Ok(if options.json { "{\"ok\":true}\n" } else { "" }.to_owned())
        }
    }
}

/// Runs a blocking request for every item at once, so that the timeouts of unreachable servers do
/// not add up.
fn concurrently<T: Send, R: Send>(items: Vec<T>, request: impl Fn(T) -> R + Sync) -> Vec<R> {
    thread::scope(|scope| {
        let spawn = |item| scope.spawn(|| request(item));
        let threads: Vec<_> = items.into_iter().map(spawn).collect();
        let results = threads.into_iter().map(|thread| thread.join());
        results
            .map(|result| result.expect("a request does not panic"))
            .collect()
    })
}

fn ask(transport: &Transport, server: &str, word: &str) -> Result<String, String> {
    transport
        .ask(server, word)
        .map_err(|error| error.to_string())
}
