//! Tells the operator what to run when a server must not start beside Apache's data.

use crate::directory::{ApacheFiles, VERSION_2, is_same_directory};
use crate::shell_quote;
use shell_core::apache_data::{self, RENAMED, Refusal, ours};
use std::fs::File;
use std::path::{self, Path, PathBuf};
use zk_types::Zxid;

/// Why a server must not start, and what to do.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct StartRefusal(String);

/// Checks a server's `dataDir` and `dataLogDir`. `config` is its config file, if it has one.
///
/// # Errors
/// If they have Apache's data, and it was not imported or Apache has run since.
pub fn check_start(
    [data_dir, log_dir]: [&Path; 2],
    config: Option<&Path>,
    has_peers: bool,
) -> Result<(), StartRefusal> {
    let Err(refusal) = apache_data::check([data_dir, log_dir]) else {
        return Ok(());
    };
    let files = ApacheFiles::beside(data_dir, log_dir);
    if let Err(backup) = files.refuse_backup() {
        return Err(StartRefusal(backup.to_string()));
    }
    let directories = match is_same_directory(data_dir, log_dir) {
        true => vec![data_dir],
        false => vec![data_dir, log_dir],
    };
    let command = import_command(&directories, config);
    let in_each = |commands: &dyn Fn(&Path) -> Vec<String>| {
        let all: Vec<_> = directories.iter().flat_map(|it| commands(it)).collect();
        all.join(" && ")
    };
    let rename = in_each(&|it| replacing(&it.join(VERSION_2), &it.join(RENAMED)));
    Err(StartRefusal(match refusal {
        Refusal::NotImported(_) if has_peers => format!(
            "{refusal}; stop all Apache servers, and import only the voter with the highest zxid, which this message \
             shows on each server (here: {}). On that server, run `{command}`. On the others, run `{rename}`. Then \
             start all servers. If the ensemble already runs Vivarium, run only the second command",
            last_zxid(&files)
        ),
        Refusal::NotImported(_) => {
            format!("{refusal}; stop Apache, run `{command}`, and start this server again")
        }
        Refusal::Changed { place, .. } => {
            let reset = in_each(&|it| resetting(it, place));
            let keep = in_each(&|it| setting_aside(&[it.join(VERSION_2), it.join(RENAMED)]));
            let import = match has_peers {
                true => format!(
                    "stop all servers, and move vivarium-1 aside on all of them (here: `{reset}`); the next start \
                     then says which one to import"
                ),
                false => format!("run `{reset}`, and then `{command}`"),
            };
            format!(
                "{refusal}. To go on with Apache's data, {import}. To keep Vivarium's data instead, run `{keep}`"
            )
        }
    }))
}

fn quoted(path: &Path) -> String {
    shell_quote(path::absolute(path).unwrap_or_else(|_| path.to_path_buf()))
}

fn import_command(directories: &[&Path], config: Option<&Path>) -> String {
    if let Some(config) = config {
        return format!("vivarium import {}", quoted(config));
    }
    let data = quoted(directories[0]);
    let log = directories.get(1).map(|log| quoted(log));
    let log = log.map(|log| format!(" --log-dir {log} --to-log-dir {log}"));
    format!(
        "vivarium import {data} --to {data}{}",
        log.unwrap_or_default()
    )
}

/// The commands that return a directory to its state before an import, with the files in `place`.
fn resetting(directory: &Path, place: &str) -> Vec<String> {
    let mut commands = setting_aside(&[ours(directory)]);
    // The operator may have renamed Apache's files in only one of the two directories.
    let places = [place, VERSION_2, RENAMED].map(|name| directory.join(name));
    if let Some(newest) = places.iter().find(|it| it.exists()) {
        commands.extend(replacing(newest, &directory.join(VERSION_2)));
    }
    commands
}

/// Frees the new name first, because `mv` would move one directory into the other.
fn replacing(from: &Path, to: &Path) -> Vec<String> {
    if from == to || !from.exists() {
        return Vec::new();
    }
    let mut commands = setting_aside(&[to.to_path_buf()]);
    commands.push(format!("mv {} {}", quoted(from), quoted(to)));
    commands
}

/// The commands that give these directories unused names, at which no server looks.
fn setting_aside(paths: &[PathBuf]) -> Vec<String> {
    let command = |path: &PathBuf| {
        let name = |number| PathBuf::from(format!("{}.old-{number}", path.display()));
        let free = (1..u32::MAX).map(name).find(|it| !it.exists())?;
        Some(format!("mv {} {}", quoted(path), quoted(&free)))
    };
    let existing = paths.iter().filter(|it| it.exists());
    existing.filter_map(command).collect()
}

/// The last transaction that can be read. The newest log may be empty after a crash.
fn last_zxid(files: &ApacheFiles) -> String {
    // The zxid of an older file could make the operator import a server that lags.
    if let Some((_, newest)) = files.logs.last()
        && let Err(error) = File::open(newest)
    {
        return format!(
            "unknown, because {} cannot be read: {error}",
            newest.display()
        );
    }
    let mut logs = files.logs.iter().rev();
    let logged = logs.find_map(|(_, path)| apache_data::last_logged(path));
    let snapshot = files.snapshots.last().map(|(zxid, _)| *zxid);
    logged.max(snapshot).unwrap_or(Zxid::ZERO).to_string()
}
