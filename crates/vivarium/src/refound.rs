//! `vivarium refound`: bootstraps a new ensemble from one server's data.

use crate::cli::RefoundArguments;
use crate::outcome::ServeError;
use crate::serve::{Configured, configure};
use shell_core::Clock;
use shell_std::{DataDirectories, DirectoryError, FileDisk, WhenMissing};
use vivarium_log::Log;
use wal::{Losses, RefoundError};

/// A restore skips fewer epochs than `refound`, and cannot tell that one came after its backup.
const TAKE_A_BACKUP: &str = "take a new backup once the ensemble serves: restoring an earlier one on empty servers would make zxids go back";

/// Prepares the data of a stopped server.
///
/// # Errors
/// When the server has no data, or damaged data, still runs, or cannot be elected.
pub fn refound(arguments: &RefoundArguments, log: Log) -> Result<(), ServeError> {
    let configured = load(arguments, log)?;
    if arguments.accept_data_loss {
        return refound_with_losses(&configured, log);
    }
    let config = &configured.server;
    let me = config.replica.me;
    let others = config.servers.iter().filter(|line| line.id != me);
    let others: Vec<String> = others.map(|line| line.id.to_string()).collect();
    on_disk(&configured, log, Losses::Refused)?;
    if others.is_empty() {
        log.info(format_args!(
            "server {me} can now serve its data alone, because {} lists no other server; keep its former peers \
             stopped, and empty their data directories before you list them again",
            arguments.file
        ));
    } else {
        log.info(format_args!(
            "the data of server {me} can begin a new ensemble: run `vivarium refound` on the servers {} too; where \
             it reports that data is missing or lost, move everything except myid out of the data directories to a \
             safe place; then start all servers; the ensemble serves clients as soon as every server runs",
            others.join(", ")
        ));
    }
    log.warn(TAKE_A_BACKUP);
    Ok(())
}

/// Prepares the data of a server that has lost its vote or its history id.
fn refound_with_losses(configured: &Configured, log: Log) -> Result<(), ServeError> {
    on_disk(configured, log, Losses::Accepted)?;
    log.warn(
        "this server can begin a new ensemble with what it has, which may be little or nothing: start it, and any \
         other listed server with empty data directories; then check the tree, and restore a backup if writes are \
         missing; `replaced-*` files are kept, and docs/backup.md says how to read them",
    );
    log.warn(TAKE_A_BACKUP);
    Ok(())
}

fn load(arguments: &RefoundArguments, log: Log) -> Result<Configured, ServeError> {
    let configured = configure(std::slice::from_ref(&arguments.file), &arguments.defines)?;
    for warning in &configured.warnings {
        log.line(warning.level(), &warning.text);
    }
    Ok(configured)
}

fn on_disk(configured: &Configured, log: Log, losses: Losses) -> Result<(), ServeError> {
    let (config, me) = (&configured.server, configured.server.replica.me);
    ops_core::refound::check(&configured.members, me)
        .map_err(|error| ServeError::Arguments(error.to_string()))?;
    let opened = DataDirectories::open(&config.data_dir, &config.data_log_dir, WhenMissing::Refuse);
    let directories = match opened {
        Err(DirectoryError::Missing(path)) => {
            log.info(format_args!("{} does not exist", path.display()));
            return Err(RefoundError::Empty.into());
        }
        opened => opened?,
    };
    let mut disk = FileDisk::new(directories);
    let refounded = replica::refound(&mut disk, me, losses, Clock::start().wall());
    Ok(refounded.map_err(|error| error.with_paths(&|file| disk.display(file)))?)
}
