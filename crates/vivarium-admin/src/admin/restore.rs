//! The admin command `restore`: receives and verifies a whole backup, then does the I/O for [`ops_core::restore`].

use super::json::{Json, Members, member};
use super::operation::Operation;
use super::{Admin, failed};
use crate::http::{Body, Request, Response};
use crate::server_handle::ServerHandle;
use apache_convert::{NO_BACKUP, may_be_backup, read_backup};
use ops_core::restore::{Failure, Input, Limits, Output, Progress, Restore};
use replica::io::RestoreError;
use replica::{Restoration, RestoreCounts};
use shell_core::Clock;
use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::{OwnedMutexGuard, mpsc};
use tokio::time::{sleep, timeout};
use zk_types::{ZnodePath, Zxid};

/// The parts of a response that reports progress.
type Parts = mpsc::Sender<io::Result<Vec<u8>>>;

/// A verified backup, ready to be restored.
struct Job {
    restoration: Restoration,
    zxid: Zxid,
    is_dry_run: bool,
    _guard: OwnedMutexGuard<()>,
}

/// Takes a backup and restores it. The parameters are `path`, `to`, `dry_run` and `progress`. With the last, the status is
/// sent before the restore begins, and the result follows a series of objects with the members `done` and `total`.
pub(super) async fn answer(
    admin: &Admin,
    mut operation: Operation,
    request: &Request,
    body: &mut Body,
) -> Response {
    let job = match prepare(admin, &mut operation, request, body).await {
        Ok(job) => job,
        Err((status, why)) => {
            operation.failed(&why);
            admin.server.count_restore(status, Duration::ZERO);
            return failed(status, "restore", &why);
        }
    };
    let (parts, on_parts) = mpsc::channel(1);
    let server = admin.server.clone();
    // In a task of its own, a restore continues when its client goes away.
    if request.parameter("progress") == Some("true") {
        tokio::spawn(async move {
            let (_, result) = job.run(&server, &operation, Some(&parts)).await;
            let _ = parts.send(Ok(part(result))).await;
        });
        return Response::stream("application/json", None, on_parts);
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
    let top = request.parameter("path").unwrap_or("/").to_owned();
    let to = request.parameter("to").map(str::to_owned);
    let is_invalid = |path: &&String| ZnodePath::validate(path).is_err();
    if let Some(path) = to.iter().chain([&top]).find(is_invalid) {
        let path = path.escape_debug();
        return Err(invalid(&format!("{path} is not a valid znode path")));
    }
    operation.path = Some(to.as_ref().unwrap_or(&top).clone());
    let is_dry_run = match request.parameter("dry_run") {
        None | Some("false") => false,
        Some("true") => true,
        Some(_) => return Err(invalid("dry_run must be true or false")),
    };
    if is_dry_run {
        operation.name = "restoreDryRun";
    }
    let guard = Arc::clone(&admin.restoring).try_lock_owned();
    let guard = guard.map_err(|_| (429, "another backup is being restored".to_owned()))?;
    let file = receive(body).await;
    let file = file.map_err(|why| invalid(&format!("the upload of the backup failed: {why}")))?;
    let file = file.ok_or_else(|| invalid(NO_BACKUP))?;
    let read = tokio::task::spawn_blocking(move || {
        let state = read_backup(&file)?;
        drop(file);
        let zxid = state.tree.last_zxid();
        let missing = |_| format!("the backup has no znode {top}, or it is ephemeral");
        let mut restoration = Restoration::new(state.tree, &top).map_err(missing)?;
        if let Some(to) = to {
            let reserved = |_| {
                format!("cannot restore to {to}; choose a path other than / and outside /zookeeper")
            };
            restoration = restoration.to(&to).map_err(reserved)?;
        }
        Ok::<_, String>(Job {
            restoration,
            zxid,
            is_dry_run,
            _guard: guard,
        })
    });
    let read = read
        .await
        .map_err(|_| invalid("the backup cannot be read"))?;
    read.map_err(|why| invalid(&why))
}

impl Job {
    /// Returns the HTTP status and the result.
    async fn run(
        self,
        server: &ServerHandle,
        operation: &Operation,
        parts: Option<&Parts>,
    ) -> (u16, Members) {
        operation.started(format_args!("the backup ends at zxid {}", self.zxid));
        let start = if self.is_dry_run {
            Restore::dry_run
        } else {
            Restore::new
        };
        let clock = Clock::start();
        let began = clock.now();
        let machine = start(began, self.restoration, Limits::default());
        let command = member("command", "restore");
        let outcome = restore(server, machine, clock, parts).await;
        if !self.is_dry_run {
            let status = if outcome.is_ok() { 200 } else { 503 };
            server.count_restore(status, clock.now().since(began));
        }
        match outcome {
            Ok((progress, counts)) => {
                let verb = if self.is_dry_run { "would be" } else { "were" };
                operation.completed(format_args!(
                    "{} znodes {verb} created, {} changed, {} deleted",
                    counts.created, counts.changed, counts.deleted
                ));
                let result = vec![
                    member("last_zxid", self.zxid.0),
                    member("transactions", progress.transactions),
                    member("changes", progress.changes),
                    member("created", counts.created),
                    member("changed", counts.changed),
                    member("deleted", counts.deleted),
                    command,
                    member("error", Json::Null),
                ];
                (200, result)
            }
            Err(failure) => {
                operation.failed(&failure);
                (503, vec![command, member("error", failure.to_string())])
            }
        }
    }
}

fn part(members: Members) -> Vec<u8> {
    format!("{}\n", Json::Object(members)).into_bytes()
}

/// Buffers the upload in memory, where it is parsed anyway: the server may need its free disk space for the log.
/// Returns `None`, and discards the rest, if the first bytes are not those of a backup.
async fn receive(body: &mut Body) -> io::Result<Option<Vec<u8>>> {
    let mut file = Vec::new();
    let mut is_known = false;
    while let Some(part) = body.next().await? {
        file.extend_from_slice(&part);
        if is_known || file.len() < BEGINNING_BYTES {
            continue;
        }
        is_known = may_be_backup(&file[..BEGINNING_BYTES]);
        if !is_known {
            // Drain the body: a client that is still sending would lose the response.
            while body.next().await?.is_some() {}
            return Ok(None);
        }
    }
    Ok(Some(file))
}

/// Does the I/O for a [`Restore`] until it has finished.
async fn restore(
    server: &ServerHandle,
    machine: Restore,
    clock: Clock,
    parts: Option<&Parts>,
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
                if let Some(slot) = parts.and_then(|parts| parts.try_reserve().ok()) {
                    slot.send(Ok(part(vec![member("done", done), member("total", total)])));
                }
                let shared = Arc::clone(&shared);
                let compared = server.query_privileged(move |replica| {
                    let mut machine = shared.lock().expect("a restore does not panic");
                    machine.handle(clock.now(), Input::Tree(replica.tree()));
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

/// Enough to detect the content type of a compressed file.
const BEGINNING_BYTES: usize = 64 * 1024;
