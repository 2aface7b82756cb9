//! Tells the operator what to run when a server must not start beside Apache's data.

use crate::directory::{ApacheFiles, VERSION_2, is_same_directory};
use crate::shell_quote;
use apache_files::LogReader;
use shell_core::apache_data::{self, Refusal};
use std::fs;
use std::path::{self, Path};
use zk_types::Zxid;

/// Why a server must not start, and what to do.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct StartRefusal(String);

/// Checks a server's `dataDir` and `dataLogDir`. `config` is its config file, if it has one.
///
/// # Errors
/// If they have Apache's data, and it was not imported or has changed since.
pub fn check_start(
    [data_dir, log_dir]: [&Path; 2],
    config: Option<&Path>,
    has_peers: bool,
) -> Result<(), StartRefusal> {
    let Err(refusal) = apache_data::check([data_dir, log_dir]) else {
        return Ok(());
    };
    let directories = match is_same_directory(data_dir, log_dir) {
        true => vec![data_dir],
        false => vec![data_dir, log_dir],
    };
    let (command, rename) = (import_command(&directories, config), renaming(&directories));
    Err(StartRefusal(match refusal {
        Refusal::NotImported(_) if has_peers => format!(
            "{refusal}; stop all Apache servers, and import only the voter with the highest zxid, which this message \
             shows on each server (here: {}). On that server, run `{command}`. On the others, run `{rename}`. Then \
             start all servers. If the ensemble already runs Vivarium, run only the second command",
            last_zxid(&ApacheFiles::beside(data_dir, log_dir))
        ),
        Refusal::NotImported(_) => {
            format!("{refusal}; stop Apache, run `{command}`, and start this server again")
        }
        Refusal::Changed(_) => format!(
            "{refusal}. To go on with Apache's data, move vivarium-1 out of the data directories{}, and run \
             `{command}`. To go on with Vivarium's, run `{rename}`",
            if has_peers { " of all servers" } else { "" }
        ),
    }))
}

fn quoted(path: &Path) -> String {
    shell_quote(&path::absolute(path).unwrap_or_else(|_| path.to_path_buf()))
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

fn renaming(directories: &[&Path]) -> String {
    let paths = directories.iter().map(|it| it.join(VERSION_2));
    let rename = |path: &Path| format!("mv {0} {0}.apache", quoted(path));
    let commands: Vec<_> = paths
        .filter(|it| it.exists())
        .map(|it| rename(&it))
        .collect();
    commands.join(" && ")
}

/// The last transaction that can be read. The newest log may be empty after a crash.
fn last_zxid(files: &ApacheFiles) -> Zxid {
    let logged = files.logs.iter().rev().find_map(|(_, path)| {
        let bytes = fs::read(path).ok()?;
        let entries = LogReader::new(&bytes).ok()?.map_while(Result::ok);
        entries.map(|entry| entry.header.zxid).last()
    });
    let snapshot = files.snapshots.last().map(|(zxid, _)| *zxid);
    logged.max(snapshot).unwrap_or(Zxid::ZERO)
}
