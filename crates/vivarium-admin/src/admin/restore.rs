//! The admin command `restore`: receives and verifies a whole backup, then does the I/O for
//! [`ops_core::restore`].

use super::json::{Fields, Json, field};
use super::operation::Operation;
use super::{Admin, json_error};
use crate::http::{Body, Request, Response};
use crate::server_handle::ServerHandle;
use apache_convert::{NO_BACKUP, spool_backup};
use hyper::body::{Buf, Bytes};
use ops_core::restore::{Circumstances, Failure, Input, Limits, Output, Progress, Restore};
use replica::io::RestoreError;
use replica::{Replica, Restoration, RestoreCounts};
use shell_core::Clock;
use std::io::{self, Read};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::{OwnedMutexGuard, mpsc};
use tokio::time::{sleep, timeout};
use zk_types::{ZnodePath, Zxid};

/// Sends the chunks of a streamed progress response.
type ChunkSender = mpsc::Sender<io::Result<Vec<u8>>>;

/// A verified backup, ready to be restored.
struct Job {
    restoration: Restoration,
    zxid: Zxid,
    limits: Limits,
    is_dry_run: bool,
    checks_sessions: bool,
    _guard: OwnedMutexGuard<()>,
}

/// Receives a backup and restores it. The query parameters are `path`, `to`, `dry_run`,
/// `check_sessions` and `progress`. With `progress=true`, status 200 is sent before the restore starts, then
/// `{done, total}` objects, and then the result.
pub(super) async fn answer(
    admin: &Admin,
    mut operation: Operation,
    request: &Request,
    body: &mut Body,
) -> Response {
    let job = match prepare(admin, &mut operation, request, body).await {
        Ok(job) => job,
        Err((status, why)) => {
            operation.log_failure(&why);
            admin.server.count_restore(status, Duration::ZERO);
            return json_error(status, "restore", &why);
        }
    };
    let (chunks, receiver) = mpsc::channel(1);
    let server = admin.server.clone();
    // The restore runs in its own task, so that it continues if the client disconnects.
    if request.parameter("progress") == Some("true") {
        tokio::spawn(async move {
            let (_, result) = job.run(&server, &operation, Some(&chunks)).await;
            let _ = chunks.send(Ok(json_chunk(result))).await;
        });
        return Response::stream("application/json", None, receiver);
    }
    let task = tokio::spawn(async move { job.run(&server, &operation, None).await });
    let (status, result) = task.await.expect("a restore does not panic");
    super::answer(status, result)
}

/// Checks the request and reads the backup. An error has its HTTP status.
async fn prepare(
    admin: &Admin,
    operation: &mut Operation,
    request: &Request,
    body: &mut Body,
) -> Result<Job, (u16, String)> {
    let invalid = |why: &str| (400, format!("nothing was changed: {why}"));
    if !admin.restores {
        return Err((503, "Restore command is disabled".to_owned()));
    }
    let subtree = request.parameter("path").unwrap_or("/").to_owned();
    let to = request.parameter("to").map(str::to_owned);
    let is_invalid = |path: &&String| ZnodePath::validate(path).is_err();
    if let Some(path) = to.iter().chain([&subtree]).find(is_invalid) {
        let path = path.escape_debug();
        return Err(invalid(&format!("{path} is not a valid znode path")));
    }
    operation.path = Some(to.as_ref().unwrap_or(&subtree).clone());
    let flag = |name: &str| {
        let value = request.parameter(name).map_or(Ok(false), str::parse);
        value.map_err(|_| invalid(&format!("{name} must be true or false")))
    };
    let (is_dry_run, checks_sessions) = (flag("dry_run")?, flag("check_sessions")?);
    if is_dry_run {
        operation.name = "restoreDryRun";
    }
    let guard = Arc::clone(&admin.restoring).try_lock_owned();
    let guard = guard.map_err(|_| (429, "another backup is being restored".to_owned()))?;
    let memory = admin.server.query_privileged(Memory::of).await;
    let memory = memory.map_err(|why| (503, why.message().to_owned()))?;
    let (parts, receiver) = mpsc::channel(4);
    let directory = admin.process.directory.clone();
    let read = tokio::task::spawn_blocking(move || {
        let unwritable = |error| {
            format!(
                "cannot create a temporary file in {}: {error}",
                directory.display()
            )
        };
        let spool = tempfile::tempfile_in(&directory).map_err(unwritable)?;
        // The log needs the other half.
        let volume = rustix::fs::fstatvfs(&spool)
            .ok()
            .filter(|it| it.f_blocks > 0);
        let spool_max = volume.map_or(u64::MAX, |it| it.f_bavail.saturating_mul(it.f_frsize) / 2);
        let mut upload = Upload(receiver, Bytes::new());
        let backup = spool_backup(&mut upload, &subtree, spool, (memory.free, spool_max))?;
        // The tree grows while this server still holds the backup.
        let beside = memory
            .tree
            .saturating_add(memory.free)
            .saturating_sub(backup.memory_bytes());
        let missing = |_| format!("the backup has no znode {subtree}, or it is ephemeral");
        let mut restoration = Restoration::new(backup, &subtree).map_err(missing)?;
        restoration.limit_memory(memory.tree_max.min(beside));
        if let Some(to) = to {
            let reserved = |_| {
                format!("cannot restore to {to}; choose a path other than / and outside /zookeeper")
            };
            restoration = restoration.to(&to).map_err(reserved)?;
        }
        Ok::<_, String>(Job {
            zxid: restoration.backup_zxid(),
            restoration,
            limits: Limits::for_memory(memory.smallest_limit),
            is_dry_run,
            checks_sessions,
            _guard: guard,
        })
    });
    let mut received = receive(body, parts).await;
    let read = read.await;
    // A client that is still sending may lose the response. That is a small price only for a file
    // that is no backup at all, and may have any size.
    let is_worth_waiting = matches!(&read, Ok(Err(why)) if why != NO_BACKUP);
    if is_worth_waiting && received.is_ok() {
        received = discard(body).await;
    }
    received.map_err(|why| invalid(&format!("the upload of the backup failed: {why}")))?;
    let read = read.map_err(|_| invalid("the backup cannot be read"))?;
    read.map_err(|why| invalid(&why))
}

impl Job {
    /// Returns the HTTP status and the result.
    async fn run(
        self,
        server: &ServerHandle,
        operation: &Operation,
        chunks: Option<&ChunkSender>,
    ) -> (u16, Fields) {
        operation.log_start(format_args!("the backup ends at zxid {}", self.zxid));
        let clock = Clock::start();
        let began = clock.now();
        let machine = if self.is_dry_run {
            Restore::dry_run(began, self.restoration, self.limits)
        } else {
            let open = |it: &Replica| it.sessions().iter().map(|(id, _)| id).collect();
            let sessions = match self.checks_sessions {
                // If the server does not answer, the restore fails at its first step.
                true => server.query_privileged(open).await.unwrap_or_default(),
                false => Vec::new(),
            };
            let wall = clock.wall();
            Restore::new(
                began,
                self.restoration,
                self.limits,
                Circumstances { wall, sessions },
            )
        };
        let command = field("command", "restore");
        let outcome = drive_restore(server, machine, clock, chunks).await;
        if !self.is_dry_run {
            let status = if outcome.is_ok() { 200 } else { 503 };
            server.count_restore(status, clock.now().since(began));
        }
        match outcome {
            Ok((progress, counts)) => {
                let verb = if self.is_dry_run { "would be" } else { "were" };
                operation.log_success(format_args!(
                    "{} znodes {verb} created, {} changed, {} deleted",
                    counts.created, counts.changed, counts.deleted
                ));
                let result = vec![
                    field("last_zxid", self.zxid.0),
                    field("transactions", progress.transactions),
                    field("changes", progress.changes),
                    field("created", counts.created),
                    field("changed", counts.changed),
                    field("deleted", counts.deleted),
                    command,
                    field("error", Json::Null),
                ];
                (200, result)
            }
            Err(failure) => {
                operation.log_failure(&failure);
                (503, vec![command, field("error", failure.to_string())])
            }
        }
    }
}

fn json_chunk(fields: Fields) -> Vec<u8> {
    format!("{}\n", Json::Object(fields)).into_bytes()
}

/// Room for the marker of an incomplete restore, and for missing ancestors.
const MARKER_BYTES: u64 = 8 << 10;

/// Memory that stays free for the process itself, the log and the clients.
const RESERVED_BYTES: u64 = 40 << 20;

/// The room for a restore, in bytes.
struct Memory {
    /// The smallest memory limit within the quorum that has the most.
    smallest_limit: u64,
    tree: u64,
    tree_max: u64,
    /// What this server can spare for the backup.
    free: u64,
}

impl Memory {
    fn of(replica: &Replica) -> Memory {
        let memory = replica.show_memory();
        let sessions = memory.data - replica.tree().memory_bytes();
        let data_limit = memory.data_limit.unwrap_or(u64::MAX);
        let taken = memory.data + memory.watches as u64;
        let limit = memory.limit.unwrap_or(u64::MAX);
        let reserved = RESERVED_BYTES.clamp(limit / 8, limit / 3);
        Memory {
            smallest_limit: data_limit.saturating_mul(2),
            tree: replica.tree().memory_bytes(),
            tree_max: data_limit.saturating_sub(sessions + MARKER_BYTES),
            free: (limit - reserved).saturating_sub(taken),
        }
    }
}

/// Passes the body on until it ends, or the backup is refused.
async fn receive(body: &mut Body, parts: mpsc::Sender<Bytes>) -> io::Result<()> {
    loop {
        let part = tokio::select! {
            part = body.next() => part?,
            () = parts.closed() => None,
        };
        let Some(part) = part else { return Ok(()) };
        let _ = parts.send(part).await;
    }
}

async fn discard(body: &mut Body) -> io::Result<()> {
    while body.next().await?.is_some() {}
    Ok(())
}

/// The body as a blocking reader: the parts to come, and the rest of the current one.
struct Upload(mpsc::Receiver<Bytes>, Bytes);

impl Read for Upload {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.1.is_empty()
            && let Some(part) = self.0.blocking_recv()
        {
            self.1 = part;
        }
        (&mut self.1).reader().read(buffer)
    }
}

/// Does the I/O for a [`Restore`] until it has finished.
async fn drive_restore(
    server: &ServerHandle,
    machine: Restore,
    clock: Clock,
    chunks: Option<&ChunkSender>,
) -> Result<(Progress, RestoreCounts), Failure> {
    // The server thread runs the comparisons, so it shares the state machine.
    let shared = Arc::new(Mutex::new(machine));
    let machine = || shared.lock().expect("a restore does not panic");
    loop {
        let (output, deadline) = {
            let mut machine = machine();
            (machine.poll_output(), machine.next_deadline())
        };
        let wait = clock.until(deadline.unwrap_or_default());
        let input = match output {
            Some(Output::ReadTree { done, total }) => {
                // A slow client misses some reports, and does not hold up the restore.
                if let Some(slot) = chunks.and_then(|chunks| chunks.try_reserve().ok()) {
                    slot.send(Ok(json_chunk(vec![
                        field("done", done),
                        field("total", total),
                    ])));
                }
                let shared = Arc::clone(&shared);
                let compared = server.query_privileged(move |replica| {
                    let mut machine = shared.lock().expect("a restore does not panic");
                    let input = if replica.is_loading() {
                        Input::Unavailable("the server is loading a snapshot from its leader")
                    } else {
                        Input::Tree(replica.tree())
                    };
                    machine.handle(clock.now(), input);
                });
                match compared.await {
                    Ok(()) => continue,
                    Err(why) => Input::Unavailable(why.message()),
                }
            }
            Some(Output::Submit(steps)) => match timeout(wait, server.restore(steps)).await {
                Ok(Ok(_)) => Input::Applied,
                Ok(Err(RestoreError::Rejected(code))) => Input::Rejected(code),
                Ok(Err(_)) => Input::Unknown,
                Err(_) => Input::Timeout,
            },
            Some(Output::Finished(result)) => return result,
            Some(_) => unreachable!("the binary is built with its version of ops-core"),
            None => {
                sleep(wait).await;
                Input::Timeout
            }
        };
        machine().handle(clock.now(), input);
    }
}
