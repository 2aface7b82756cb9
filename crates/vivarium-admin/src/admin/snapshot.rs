//! `snapshot`: the state of the server at one moment, as a file.
//!
//! The server writes an ordinary background snapshot. A hard link keeps the file from being purged or recycled until it
//! has been sent.

use super::json::{Json, member};
use super::operation::Operation;
use super::{Admin, failed};
use crate::http::{PART_BYTES, Request, Response};
use crate::server_handle::Unavailable;
use replica::{Command, Replica, is_old_server};
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};
use tokio::sync::{Mutex, mpsc};
use tokio::time::sleep;
use zab_core::Role;
use zk_types::SnapshotId;

#[derive(Debug)]
pub(super) struct Snapshots {
    directory: PathBuf,
    /// Whether they may be downloaded (`admin.snapshot.enabled`).
    is_enabled: bool,
    /// Locked while a snapshot is being sent.
    download_lock: Arc<Mutex<()>>,
}

impl Snapshots {
    pub(super) fn new(directory: PathBuf, is_enabled: bool) -> Snapshots {
        Snapshots {
            directory,
            is_enabled,
            download_lock: Arc::default(),
        }
    }

    /// When a snapshot was written, in seconds since 1970.
    pub(super) fn written_at(&self, id: SnapshotId) -> Option<i64> {
        let metadata = fs::metadata(self.path(id)).ok()?;
        let age = metadata.modified().ok()?.duration_since(UNIX_EPOCH).ok()?;
        i64::try_from(age.as_secs()).ok()
    }

    fn path(&self, id: SnapshotId) -> PathBuf {
        self.directory.join(wal::snapshot_file(id).name)
    }

    /// Hard-links the file for the duration of the download.
    fn keep(&self, id: SnapshotId) -> io::Result<HardLink> {
        let kept = self.directory.join(wal::kept_snapshot_file().name);
        match fs::remove_file(&kept) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => fs::hard_link(self.path(id), &kept)?,
        }
        Ok(HardLink(kept))
    }
}

/// A hard link to a snapshot, removed on drop.
struct HardLink(PathBuf);

impl Drop for HardLink {
    fn drop(&mut self) {
        // If this fails, the server removes the link at its next start.
        let _ = fs::remove_file(&self.0);
    }
}

/// Sends a snapshot that has everything the server has applied when it is asked.
pub(super) async fn answer(admin: &Admin, operation: Operation, request: &Request) -> Response {
    let refuse = |status, why: &str| {
        operation.failed(why);
        failed(status, "snapshot", why)
    };
    let snapshots = &admin.snapshots;
    if !snapshots.is_enabled {
        return refuse(503, "Snapshot command is disabled");
    }
    let Ok(download_lock) = Arc::clone(&snapshots.download_lock).try_lock_owned() else {
        return refuse(429, "another snapshot download is in progress");
    };
    let id = match fresh(admin).await {
        Ok(id) => id,
        Err(why) => return refuse(503, why),
    };
    let opened = snapshots
        .keep(id)
        .and_then(|kept| Ok((File::open(&kept.0)?, kept)));
    let (file, kept) = match opened {
        Ok(opened) => opened,
        Err(error) => return refuse(500, &format!("the snapshot cannot be read: {error}")),
    };
    let contents = format!("{} bytes up to zxid {}", id.bytes, id.zxid);
    let response = if wants_file(request) {
        let (parts, on_parts) = mpsc::channel(PARTS_AHEAD);
        tokio::task::spawn_blocking(move || {
            match send(file, &parts) {
                Ok(()) => operation.completed(format_args!("sent {contents}")),
                Err(why) => operation.failed(why),
            }
            drop((kept, download_lock));
        });
        Response::stream("application/octet-stream", Some(id.bytes), on_parts)
    } else {
        operation.completed(format_args!("wrote a snapshot of {contents}"));
        let members = vec![member("command", "snapshot"), member("error", Json::Null)];
        super::answer(200, members)
    };
    let headers = [
        ("last_zxid", id.zxid.to_string()),
        ("snapshot_size", id.bytes.to_string()),
    ];
    response.with_lowercase(&headers).await
}

/// Whether the answer is the file itself. Apache reads `streaming` as Java reads a boolean: whatever is not `true` is
/// false.
fn wants_file(request: &Request) -> bool {
    let streaming = request.query.iter().find(|(key, _)| key == "streaming");
    streaming.is_none_or(|(_, value)| value.eq_ignore_ascii_case("true"))
}

/// A snapshot with everything that is applied now, or why there is none.
async fn fresh(admin: &Admin) -> Result<SnapshotId, &'static str> {
    let state = |replica: &Replica| (replica.applied(), is_only_in_memory(replica.role()));
    let state = admin.server.query(state).await;
    let (wanted, has_none) = state.map_err(Unavailable::message)?;
    if has_none {
        return Err(
            "cannot take a snapshot during a migration, because the data is only in memory; run `vivarium migrate \
             finish` first, or back up the old ensemble",
        );
    }
    loop {
        let newest = admin.server.query(Replica::newest_snapshot).await;
        let newest = newest.map_err(Unavailable::message)?;
        if let Some(newest) = newest.filter(|newest| newest.zxid >= wanted) {
            return Ok(newest);
        }
        // Repeated, because the server ignores the command while another snapshot is in progress.
        admin.server.command(Command::TakeSnapshot);
        sleep(POLL_INTERVAL).await;
    }
}

/// Whether the server follows an Apache ensemble for a migration, and so writes no snapshots.
fn is_only_in_memory(role: Role) -> bool {
    matches!(role, Role::Following { leader, .. } if is_old_server(leader))
}

/// Streams a file until it ends or the receiver is dropped.
fn send(mut file: File, parts: &mpsc::Sender<io::Result<Vec<u8>>>) -> Result<(), String> {
    loop {
        let mut part = vec![0; PART_BYTES];
        match file.read(&mut part) {
            Ok(0) => return Ok(()),
            Ok(length) => part.truncate(length),
            Err(error) => {
                let why = format!("the snapshot cannot be read: {error}");
                // The client may be gone, too.
                let _ = parts.blocking_send(Err(error));
                return Err(why);
            }
        }
        let sent = parts.blocking_send(Ok(part));
        sent.map_err(|_| "the client closed the connection")?;
    }
}

const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The number of parts to read ahead of the client.
const PARTS_AHEAD: usize = 8;

#[cfg(test)]
mod tests {
    use super::*;
    use zk_types::{Epoch, ServerId};

    #[test]
    fn only_a_server_that_follows_an_ensemble_of_apache_has_no_snapshots() {
        let epoch = Epoch(1);
        let following = |leader| Role::Following { leader, epoch };
        assert!(is_only_in_memory(following(ServerId(u64::MAX))));
        assert!(!is_only_in_memory(following(ServerId(2))));
        assert!(!is_only_in_memory(Role::Leading { epoch }));
    }
}
