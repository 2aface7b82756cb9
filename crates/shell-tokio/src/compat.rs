//! Superseded API, as an adapter.

use crate::server::Server;
use shell_core::{ServerSettings, SpawnError};
use std::{io, thread};
use tokio::runtime;
use tokio::sync::oneshot;

impl Server {
    /// As [`Server::start`], but on a new thread with a private runtime.
    ///
    /// # Errors
    /// As [`Server::start`].
    #[deprecated(note = "use `Server::start`, which runs on the caller's runtime")]
    #[doc(hidden)]
    pub async fn spawn(settings: impl Into<ServerSettings>) -> Result<Server, SpawnError> {
        let settings = settings.into();
        let (started, on_started) = oneshot::channel();
        let run = move || {
            let runtime = runtime::Builder::new_current_thread().enable_all().build();
            let prepared = runtime
                .map_err(SpawnError::from)
                .and_then(|runtime| Ok((runtime.block_on(Server::start(settings))?, runtime)));
            match prepared {
                Ok((server, runtime)) => {
                    let mut role = server.serving();
                    if started.send(Ok(server)).is_ok() {
                        runtime.block_on(async { while role.changed().await.is_ok() {} });
                    }
                }
                Err(error) => _ = started.send(Err(error)),
            }
        };
        thread::Builder::new()
            .name("server".to_owned())
            .spawn(run)?;
        let panicked = |_| io::Error::other("the server's thread panicked");
        on_started.await.map_err(panicked)?
    }
}
