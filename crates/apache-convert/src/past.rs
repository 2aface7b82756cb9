//! Reads a stopped server's history, from which the tree at an earlier zxid or time can be rebuilt.

use crate::MoveError;
use replica::{Moment, ReadStateError, Replayed};
use std::path::Path;
use vivarium_log::Log;
use wal::Finding;
use wal_fs::{DataDirectories, DirectoryError, DiskError, FileDisk};
use zk_types::Record;
use znode_tree::TreeConfig;

/// Runs [`Replayed::read`] on these directories, and warns of damage. Changes nothing in them.
///
/// # Errors
/// Why they cannot be read, and what to do.
pub fn replay_log(
    data_dir: &Path,
    log_dir: Option<&Path>,
    moment: Moment,
    each: &mut dyn FnMut(&Record),
    log: Log,
) -> Result<Replayed, String> {
    let replay = |disk: &mut _, config: &_| Replayed::read(disk, config, moment, each);
    read(data_dir, log_dir, log, replay, |it| &it.damage)
}

pub(crate) fn read<T>(
    data_dir: &Path,
    log_dir: Option<&Path>,
    log: Log,
    read: impl FnOnce(&mut FileDisk, &TreeConfig) -> Result<T, ReadStateError<DiskError>>,
    damage: fn(&T) -> &[Finding],
) -> Result<T, String> {
    let log_dir = log_dir.unwrap_or(data_dir);
    let directories = DataDirectories::open_read_only(data_dir, log_dir);
    let mut disk = FileDisk::new(directories.map_err(|error| explain(&error))?);
    let past = read(&mut disk, &TreeConfig::new(rand::random()));
    let past = past.map_err(|error| match error {
        ReadStateError::Empty => MoveError::LogElsewhere(log_dir.to_path_buf()).to_string(),
        ReadStateError::Unusable(_) | _ => error.with_paths(&|file| disk.display(file)).to_string(),
    })?;
    for finding in damage(&past) {
        log.warn(finding.clone().with_path(&|file| disk.display(file)));
    }
    Ok(past)
}

/// Rewords the error, whose own message is meant for a server that is starting.
fn explain(error: &DirectoryError) -> String {
    match error {
        DirectoryError::Missing(path) => format!(
            "{} does not exist; pass a server's dataDir, or a copy of it",
            path.display()
        ),
        DirectoryError::Unusable { path, source } => {
            format!("cannot read {}: {source}", path.display())
        }
        DirectoryError::InUse(path) => format!(
            "{} is in use by a running server; stop that server first",
            path.display()
        ),
        DirectoryError::HoldsApacheData(path) => format!(
            "{} contains Apache ZooKeeper data; pass one of its files to `vivarium inspect`, or a snapshot to \
             `vivarium restore --accept-fuzzy-snapshot`",
            path.display()
        ),
    }
}
