//! Writes backups to files, and restores a directory from one.

use crate::driver::BackupDone;
use crate::members_file::{MembersFile, resolve};
use crate::thread::{STACK_BYTES, open_disk};
use crate::{StartError, clock};
use std::fs::{self, File};
use std::io::{self, BufWriter, ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::panic::resume_unwind;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, Sender};
use std::thread;
use wal_fs::{DataDirectories, WhenMissing};
use zab_node::{Backup, Settings, StateMachine};

type Job = (PathBuf, Backup, BackupDone);

/// Writes a node's backups in order, so that an older one never replaces a newer one. Its thread
/// starts with the first backup, and finishes its work even if the node stops.
#[derive(Default)]
pub(crate) struct BackupWriter(Option<Sender<Job>>);

impl BackupWriter {
    pub(crate) fn push(&mut self, data_directory: &Path, job: Job) {
        let jobs = match self
            .0
            .take()
            .map_or_else(|| start_thread(data_directory), Ok)
        {
            Ok(jobs) => self.0.insert(jobs),
            Err(error) => {
                let (_, _, done) = job;
                return done(Err(error));
            }
        };
        jobs.send(job).expect("the thread outlives its sender");
    }
}

fn start_thread(data_directory: &Path) -> io::Result<Sender<Job>> {
    let (sender, jobs) = mpsc::channel::<Job>();
    let data_directory = data_directory.to_owned();
    let thread = thread::Builder::new().name("zab-backup".into());
    thread.spawn(move || {
        for (path, backup, done) in jobs {
            done(save(&path, &backup, &data_directory));
        }
    })?;
    Ok(sender)
}

/// A crash or a failure leaves the old file or the new one.
fn save(path: &Path, backup: &Backup, data_directory: &Path) -> io::Result<()> {
    let refused = |reason| Err(io::Error::new(ErrorKind::InvalidInput, reason));
    let path = resolve(path)?;
    if path.starts_with(resolve(data_directory)?) {
        return refused("it is inside the data directory, and would be lost with it");
    }
    // A rename would replace even a device, such as `/dev/null`.
    if fs::metadata(&path).is_ok_and(|it| !it.is_file()) {
        return refused("it exists, and is not a regular file");
    }
    let draft = path.with_added_extension(format!("{:016x}.tmp", rand::random::<u64>()));
    let mut options = File::options();
    let file = options
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(&draft)?;
    if let Err(error) = write(&file, backup).and_then(|()| fs::rename(&draft, &path)) {
        let _ = fs::remove_file(&draft);
        return Err(error);
    }
    File::open(path.parent().unwrap_or(&path))?.sync_all()
}

fn write(file: &File, backup: &Backup) -> io::Result<()> {
    let mut writer = BufWriter::new(file);
    backup.write(|bytes| writer.write_all(bytes))?;
    writer.flush()?;
    file.sync_all()
}

/// See [`crate::Builder::restore`].
pub(crate) fn restore<M: StateMachine>(
    path: &Path,
    settings: &Settings,
    directory: &Path,
    members_file: Option<&Path>,
) -> Result<(), StartError> {
    let bytes = fs::read(path).map_err(|source| StartError::BackupFile {
        path: path.to_owned(),
        source,
    })?;
    let own_directory = directory.join(DataDirectories::SUBDIRECTORY);
    let paths = [Some(own_directory.as_path()), members_file]
        .into_iter()
        .flatten();
    let missing = paths.flat_map(|path| path.ancestors().take_while(|it| !it.exists()));
    let missing: Vec<&Path> = missing.collect();

    let locate = |it| MembersFile::locate(it, settings.me, directory, WhenMissing::Create);
    let members_file = members_file.map(locate).transpose()?;
    let mut disk = open_disk(directory, WhenMissing::Create)?;
    let restore = || zab_node::restore::<M, _>(settings, &mut disk, &bytes, clock::wall_time());
    if let Err(source) = on_large_stack(restore).map_err(StartError::Thread)? {
        // A directory that stayed would pass the check of `Builder::create_directory`.
        if missing.contains(&own_directory.as_path()) {
            let _ = fs::remove_file(own_directory.join("lock"));
        }
        for directory in missing {
            let _ = fs::remove_dir(directory);
        }
        return Err(StartError::Restore {
            path: path.to_owned(),
            directory: directory.to_owned(),
            source: Box::new(source),
        });
    }
    let members = settings.members.clone().into_iter().collect();
    members_file.map_or(Ok(()), |file| file.replace(&members))
}

/// A state that the node's thread could save may be too deep for the caller's stack.
fn on_large_stack<T: Send>(work: impl FnOnce() -> T + Send) -> io::Result<T> {
    thread::scope(|scope| {
        let thread = thread::Builder::new().stack_size(STACK_BYTES);
        let ended = thread.spawn_scoped(scope, work)?.join();
        Ok(ended.unwrap_or_else(|panic| resume_unwind(panic)))
    })
}
