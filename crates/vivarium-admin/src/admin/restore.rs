//! The admin command `restore`: receives and verifies a whole backup, then does the I/O for [`ops_core::restore`].

use super::json::{Json, member};
use super::{Admin, failed};
use crate::http::{Body, Request, Response};
use crate::server_handle::ServerHandle;
use apache_convert::{NO_BACKUP, may_be_backup, read_backup};
use ops_core::restore::{Failure, Input, Limits, Output, Progress, Restore};
use replica::Restoration;
use replica::io::RestoreError;
use shell_core::Clock;
use std::io;
use std::sync::{Arc, Mutex};
use tokio::time::{sleep, timeout};
use zk_types::ZnodePath;

/// Takes a backup and restores it, at and below `path` if the request names one.
pub(super) async fn answer(admin: &Admin, request: &Request, body: &mut Body) -> Response {
    let refuse = |status, why: &str| failed(status, "restore", why);
    if !admin.restores {
        return refuse(503, "Restore command is disabled");
    }
    let Ok(_turn) = Arc::clone(&admin.restoring).try_lock_owned() else {
        return refuse(429, "another backup is being restored");
    };
    let top = request.query.iter().find(|(key, _)| key == "path");
    let top = top.map_or("/", |(_, path)| path.as_str()).to_owned();
    if ZnodePath::validate(&top).is_err() {
        return refuse(400, &format!("{top} is not a valid znode path"));
    }
    let file = match receive(body).await {
        Ok(Some(file)) => file,
        Ok(None) => return refuse(400, &format!("nothing was changed: {NO_BACKUP}")),
        Err(error) => {
            return refuse(
                400,
                &format!("nothing was changed: the upload of the backup failed: {error}"),
            );
        }
    };
    let read = tokio::task::spawn_blocking(move || {
        let state = read_backup(&file)?;
        drop(file);
        let zxid = state.tree.last_zxid();
        let missing = |_| format!("the backup has no znode {top}, or it is ephemeral");
        let restoration = Restoration::new(state.tree, &top).map_err(missing)?;
        Ok::<_, String>((restoration, zxid))
    });
    let read = read
        .await
        .unwrap_or_else(|_| Err("the backup cannot be read".to_owned()));
    let (restoration, zxid) = match read {
        Ok(read) => read,
        Err(why) => return refuse(400, &format!("nothing was changed: {why}")),
    };
    match restore(&admin.server, restoration).await {
        Ok(done) => super::answer(
            200,
            vec![
                member("last_zxid", zxid.0),
                member("transactions", done.transactions),
                member("changes", done.changes),
                member("command", "restore"),
                member("error", Json::Null),
            ],
        ),
        Err(failure) => refuse(503, &failure.to_string()),
    }
}

/// Takes the file into memory, where it is read anyway: the server may need the rest of its volume for the log. `None` if
/// the file begins as no backup does. Then nothing of it is kept, however long it is.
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
            // A client that still sends would lose the answer.
            while body.next().await?.is_some() {}
            return Ok(None);
        }
    }
    Ok(Some(file))
}

/// Does the I/O for a [`Restore`] until it has finished.
async fn restore(server: &ServerHandle, restoration: Restoration) -> Result<Progress, Failure> {
    let clock = Clock::start();
    // The server's thread runs the comparisons, so it shares the machine.
    let shared = Arc::new(Mutex::new(Restore::new(
        clock.now(),
        restoration,
        Limits::default(),
    )));
    let machine = || shared.lock().expect("a restore does not panic");
    loop {
        let (output, deadline) = {
            let mut machine = machine();
            (machine.poll_output(), machine.next_deadline())
        };
        let wait = clock.until(deadline.unwrap_or_default());
        let input = match output {
            Some(Output::ReadTree) => {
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

/// Enough to tell what a compressed file holds.
const BEGINNING_BYTES: usize = 64 * 1024;
