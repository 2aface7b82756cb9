//! `vivarium export`: converts a server's data to an Apache ZooKeeper `dataDir`.

use super::MoveError;
use super::new_directory::{
    NewDirectory, create_directory, create_file, sync_directory, sync_with_parents,
};
use crate::arguments::ExportArguments;
use apache_files::{Compression, FileName, OPEN_ACCESS, SnapshotWriter};
use replica::{ReadStateError, StoredState};
use std::collections::BTreeMap;
use std::fs::{self, File, TryLockError};
use std::io::{self, Write};
use std::path::Path;
use vivarium_log::Log;
use wal::{Disk, DiskOp};
use wal_fs::{DataDirectories, DiskError, FileDisk};
use zk_types::{Acl, WallTime, Zxid};
use znode_tree::{AccessList, Tree, TreeConfig};

/// Apache's directory, and its name until it is complete.
const FINISHED: &str = "version-2";
const UNFINISHED: &str = "version-2.part";

/// Until the end, a file with this text has the name of Apache's directory. Apache would start with
/// an empty tree if the directory were missing or had half a snapshot, but it cannot start on a
/// file.
const PLACEHOLDER: &str =
    "`vivarium export` has not finished. If it was interrupted, run it again.\n";

/// Writes a snapshot, from which Apache's servers start without a log. It is durable when this
/// returns. What an interrupted export left behind is replaced.
///
/// # Errors
/// When the data is incomplete or in use by a server, or the new directory cannot be written.
pub fn export(arguments: &ExportArguments, log: Log) -> Result<(), MoveError> {
    let log_dir = arguments.log_dir.as_ref().unwrap_or(&arguments.from);
    let directories = DataDirectories::open_read_only(&arguments.from, log_dir)?;
    let mut disk = ReadOnly(FileDisk::new(directories));
    let state = StoredState::read(&mut disk, TreeConfig::new(rand::random()));
    if matches!(state, Err(ReadStateError::Empty)) {
        return Err(MoveError::LogElsewhere(log_dir.clone()));
    }
    let mut state = state.map_err(|source| MoveError::Ours {
        path: arguments.from.clone(),
        source: source.with_paths(&|file| disk.0.display(file)),
    })?;
    let last = state.tree.last_zxid();
    if last == Zxid::ZERO {
        return Err(MoveError::NothingToExport(arguments.from.clone()));
    }
    // A standalone Apache server would show the stored members, and clients would try to connect to
    // them.
    let tree = &mut state.tree;
    tree.set_config(b"", Zxid::ZERO, WallTime(0), &mut |_| {});

    let myid = crate::import::myid_text(&arguments.from.join("myid"))?;

    let _lock = claim(&arguments.to, log)?;
    let data = NewDirectory::create(&arguments.to)?;
    data.write(FINISHED, PLACEHOLDER)?;
    sync_directory(data.path())?;
    let (unfinished, finished) = (data.path().join(UNFINISHED), data.path().join(FINISHED));
    create_directory(&unfinished)?;
    let epoch = last.epoch().0.to_string();
    data.write(&format!("{UNFINISHED}/currentEpoch"), &epoch)?;
    data.write(&format!("{UNFINISHED}/acceptedEpoch"), &epoch)?;
    if let Some(myid) = myid {
        data.write("myid", &myid)?;
    }
    let path = unfinished.join(FileName::Snapshot(last, Compression::None).text());
    write_snapshot(&state, last, &path).map_err(MoveError::file("write", &path))?;
    sync_directory(&unfinished)?;
    sync_directory(data.path())?;
    replace_placeholder(&unfinished, &finished).map_err(MoveError::file("rename", &unfinished))?;
    sync_with_parents(data.path())?;
    data.keep();
    log.info(format_args!(
        "{} nodes and {} sessions up to zxid {last} are in {}",
        state.tree.node_count(),
        state.sessions.len(),
        arguments.to.display()
    ));
    warn_of_settings(&state.tree, log);
    if let count @ 1.. = state.sessions.hashed() {
        log.warn(format_args!(
            "{count} sessions have random passwords, which Apache rejects; their clients must open \
             new sessions, and their ephemeral znodes stay until the old ones time out"
        ));
    }
    Ok(())
}

/// Swaps the two where the file system can, so that Apache never finds the name free.
fn replace_placeholder(directory: &Path, placeholder: &Path) -> io::Result<()> {
    #[cfg(any(target_os = "linux", target_os = "macos"))]
    {
        use rustix::fs::{CWD, RenameFlags, renameat_with};
        if renameat_with(CWD, directory, CWD, placeholder, RenameFlags::EXCHANGE).is_ok() {
            return fs::remove_file(directory);
        }
    }
    fs::remove_file(placeholder)?;
    fs::rename(directory, placeholder)
}

/// Creates the directory, and locks it against another export. Empties it if it holds an
/// interrupted export and nothing else.
fn claim(directory: &Path, log: Log) -> Result<File, MoveError> {
    create_directory(directory)?;
    let lock = File::open(directory).map_err(MoveError::file("read", directory))?;
    // Some file systems cannot lock a directory.
    if let Err(TryLockError::WouldBlock) = lock.try_lock() {
        let busy = io::Error::new(
            io::ErrorKind::ResourceBusy,
            "another export is writing to it",
        );
        return Err(MoveError::file("use", directory)(busy));
    }
    let [myid, unfinished, placeholder] =
        ["myid", UNFINISHED, FINISHED].map(|name| directory.join(name));
    let is_leftover = |path: &Path| {
        path == myid
            || path == unfinished
            || path == placeholder && path.is_file()
            || path.ends_with("lost+found")
    };
    let mut entries = fs::read_dir(directory).map_err(MoveError::file("read", directory))?;
    if (placeholder.is_file() || unfinished.is_dir())
        && entries.all(|entry| entry.is_ok_and(|entry| is_leftover(&entry.path())))
    {
        log.warn(format_args!(
            "an earlier export to {} was interrupted; replacing its files",
            directory.display()
        ));
        // `NewDirectory::create` refuses the directory if any of them stays.
        let _ = fs::remove_file(myid);
        let _ = fs::remove_dir_all(unfinished);
        let _ = fs::remove_file(placeholder);
    }
    Ok(lock)
}

/// Warns about settings that Apache needs in order to load or keep this data.
fn warn_of_settings(tree: &Tree, log: Log) {
    if tree.has_ttl_nodes() {
        log.warn(
            "there are TTL znodes; start Apache with \
             -Dzookeeper.extendedTypesEnabled=true, or it deletes them",
        );
    }
    let (mut longest, mut has_quota_of_root) = (0_usize, false);
    tree.each_stored(&mut |node| {
        longest = longest.max(node.data.map_or(0, <[u8]>::len));
        has_quota_of_root |= is_quota_of_root(node.path);
    });
    if longest > DATA_BYTES_MAX {
        log.warn(format_args!(
            "a znode has {longest} bytes of data; start Apache with -Djute.maxbuffer={longest} \
             or more, or it may refuse the snapshot"
        ));
    }
    if has_quota_of_root {
        log.warn(format_args!(
            "{QUOTA_OF_ROOT} was left out, because Apache ZooKeeper does not start with a quota on /"
        ));
    }
}

/// Apache reads limits at this path as the quota of an empty path, and refuses to start.
const QUOTA_OF_ROOT: &str = "/zookeeper/quota/zookeeper_limits";

fn is_quota_of_root(path: &str) -> bool {
    path.starts_with(QUOTA_OF_ROOT)
}

/// The default of `jute.maxbuffer`.
const DATA_BYTES_MAX: usize = 0xf_ffff;

fn write_snapshot(state: &StoredState, last: Zxid, path: &Path) -> io::Result<()> {
    let tree = &state.tree;
    let acl_ids = acl_numbers(tree);
    let mut acl_table: Vec<(i64, &[Acl])> =
        acl_ids.iter().map(|(list, at)| (*at, &**list)).collect();
    acl_table.retain(|(number, _)| *number != OPEN_ACCESS);
    let sessions: Vec<_> = state.sessions.iter().collect();
    let mut writer = SnapshotWriter::new(sessions.into_iter(), acl_table.into_iter());
    let mut file = create_file(path)?;
    let mut outcome = Ok(());
    let mut buffered = 0;
    tree.each_stored(&mut |node| {
        if is_quota_of_root(node.path) {
            return;
        }
        writer.node(node.path, node.data, acl_ids[node.acl], &node.stat);
        buffered += node.path.len() + node.data.map_or(0, <[u8]>::len) + NODE_OVERHEAD_BYTES;
        if buffered >= WRITE_BUFFER_BYTES && outcome.is_ok() {
            outcome = file.write_all(&writer.take());
            buffered = 0;
        }
    });
    outcome?;
    file.write_all(&writer.finish(last, tree.digest()))?;
    file.sync_all()
}

/// The ACLs of the tree, with their numbers in the snapshot.
fn acl_numbers(tree: &Tree) -> BTreeMap<AccessList, i64> {
    let mut acl_ids = BTreeMap::new();
    tree.each_stored(&mut |node| {
        if !acl_ids.contains_key(node.acl) {
            let number = i64::try_from(acl_ids.len()).expect("the count fits i64") + 1;
            let is_open = **node.acl == Acl::open();
            acl_ids.insert(node.acl.clone(), if is_open { OPEN_ACCESS } else { number });
        }
    });
    acl_ids
}

const WRITE_BUFFER_BYTES: usize = 1 << 20;
/// Length of a node without path and data.
const NODE_OVERHEAD_BYTES: usize = 76;

/// A disk that ignores writes: recovery rewrites the end of the log, and an export changes no data
/// of the server.
struct ReadOnly(FileDisk);

impl Disk for ReadOnly {
    type Error = DiskError;

    fn is_unreadable(error: &DiskError) -> bool {
        FileDisk::is_unreadable(error)
    }

    fn list(&mut self) -> Result<Vec<(wal::File, u64)>, DiskError> {
        self.0.list()
    }

    fn run(&mut self, op: &DiskOp) -> Result<Vec<u8>, DiskError> {
        match op {
            DiskOp::Read { .. } => self.0.run(op),
            DiskOp::Allocate { .. }
            | DiskOp::Write { .. }
            | DiskOp::Sync { .. }
            | DiskOp::Truncate { .. }
            | DiskOp::Rename { .. }
            | DiskOp::Recycle { .. }
            | DiskOp::Remove { .. }
            | DiskOp::SyncDirectory { .. } => Ok(Vec::new()),
        }
    }
}
