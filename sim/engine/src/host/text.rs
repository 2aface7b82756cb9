//! Crashes, recoveries and disk operations as text.

use replica::Replica;
use sim_environment::{SimDisk, Survival};
use sim_script::fault::CrashKind;
use wal::{Directory, DiskOp};

/// `running` are the disk operations that the crash interrupts.
pub(super) fn crash_text(kind: CrashKind, running: &[DiskOp]) -> &'static str {
    let syncs = |op| matches!(op, &DiskOp::Sync { .. } | &DiskOp::Truncate { .. });
    match kind {
        CrashKind::Process => "the process, not the machine",
        CrashKind::Disk => "an operation of its disk failed",
        CrashKind::Refusal => "it cannot use its disk",
        CrashKind::Power(Survival::Lost) if running.iter().any(syncs) => {
            "power loss, a running sync may have completed, other unsynced writes are gone"
        }
        CrashKind::Power(Survival::Lost) => "power loss, everything unsynced is gone",
        CrashKind::Power(Survival::Mixed) => "power loss, some unsynced sectors survived",
        CrashKind::Power(Survival::Torn) => "power loss, some unsynced sectors survived in part",
    }
}

/// The files from which a server has just recovered its state, unless that is empty.
pub(super) fn recovered_files(replica: &Replica, disk: &SimDisk) -> Option<String> {
    let names = disk.durable_files().map(|(file, _)| &file.name);
    let mut segments = names.filter(|name| name.starts_with("log."));
    let log = segments.next().map(|first| match segments.last() {
        Some(last) => format!("`{first}` to `{last}`"),
        None => format!("`{first}`"),
    });
    let snapshot = replica
        .newest_snapshot()
        .map(|id| format!("`{}`", wal::snapshot_file(id).name));
    let files = Vec::from_iter(snapshot.into_iter().chain(log)).join(" and ");
    (replica.summary().last.0 > 0).then_some(files)
}

pub(super) fn op_name(op: &DiskOp) -> &'static str {
    match op {
        DiskOp::Allocate { .. } => "allocate",
        DiskOp::Write { .. } => "write",
        DiskOp::Sync { .. } => "sync",
        DiskOp::Truncate { .. } => "truncate",
        DiskOp::Rename { .. } => "rename",
        DiskOp::Recycle { .. } => "recycle",
        DiskOp::Remove { .. } => "remove",
        DiskOp::SyncDirectory { .. } => "sync directory",
        DiskOp::Read { .. } => "read",
    }
}

pub(super) fn op_text(op: &DiskOp) -> String {
    let name = op_name(op);
    match op {
        DiskOp::Write {
            file,
            offset,
            bytes,
        } => format!("{name} {file} at {offset}, {} bytes", bytes.len()),
        DiskOp::Read { file, offset, .. } => format!("{name} {file} at {offset}"),
        DiskOp::Allocate { file, bytes } | DiskOp::Truncate { file, bytes } => {
            format!("{name} {file} to {bytes} bytes")
        }
        DiskOp::Rename { from, to } | DiskOp::Recycle { from, to } => {
            format!("{name} {from} to {to}")
        }
        DiskOp::Sync { file } | DiskOp::Remove { file } => format!("{name} {file}"),
        DiskOp::SyncDirectory {
            directory: Directory::Log,
        } => "sync the log directory".to_owned(),
        DiskOp::SyncDirectory { .. } => "sync the data directory".to_owned(),
    }
}
