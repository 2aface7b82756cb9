//! A server as a task on the caller's runtime, and the handle to it.

use crate::inbox::{Event, Inbox};
use crate::io::{self, TokioIo};
use futures_lite::FutureExt;
use shell_core::{Inspector, Running, ServerFailure, ServerSettings, SpawnError, serves};
use std::net::SocketAddr;
use std::panic::AssertUnwindSafe;
use tokio::sync::{oneshot, watch};
use tokio::task;
use zab_core::Role;

/// A running server. Dropping the handle leaves it running until its runtime shuts down;
/// [`Server::stop`] stops it.
#[derive(Debug)]
pub struct Server {
    client_address: SocketAddr,
    inbox: Inbox,
    role: watch::Receiver<Role>,
    outcome: oneshot::Receiver<Result<(), ServerFailure>>,
    /// What [`Server::failure`] has returned.
    failure: Option<ServerFailure>,
}

impl Server {
    /// Binds the ports, recovers the data, and spawns the server on the current runtime, which
    /// needs its I/O and time drivers. Dropping the future stops the server in the background.
    ///
    /// # Errors
    /// If a port cannot be bound, a thread cannot be started, or the data cannot be recovered.
    pub async fn start(mut settings: ServerSettings) -> Result<Server, SpawnError> {
        let (set_role, role) = watch::channel(Role::Looking);
        settings.on_role(move |role| _ = set_role.send_replace(role));
        let (set_outcome, outcome) = oneshot::channel();
        // The server is never part of this future, because dropping it would block the executor.
        let starting = task::spawn_blocking(move || {
            let mut server = io::start(settings)?;
            let address = server.io().listeners.client_address();
            let unclaimed = StopOnDrop(Some(server.io().inbox.clone()));
            if !set_outcome.is_closed() {
                tokio::spawn(serve(Running::new(server, |it| _ = set_outcome.send(it))));
            }
            Ok::<_, SpawnError>((address, unclaimed))
        });
        let (client_address, mut unclaimed) = starting.await.map_err(std::io::Error::other)??;
        Ok(Server {
            client_address,
            inbox: unclaimed.0.take().expect("it is taken once"),
            role,
            outcome,
            failure: None,
        })
    }

    /// The address that the client port had at the start, with the real port.
    pub fn client_address(&self) -> SocketAddr {
        self.client_address
    }

    /// Access to the server's metrics and admin commands.
    pub fn inspector(&self) -> Inspector {
        Inspector::new(self.inbox.mailbox())
    }

    /// The server's role, as a channel that reports every change. It ends with [`Role::Looking`],
    /// and closes when the directories and ports are free.
    pub fn serving(&self) -> watch::Receiver<Role> {
        self.role.clone()
    }

    /// Waits until the server serves clients.
    ///
    /// # Errors
    /// If the server fails first.
    pub async fn wait_until_serving(&mut self) -> Result<(), ServerFailure> {
        if self.role.wait_for(|role| serves(*role)).await.is_ok() {
            return Ok(());
        }
        Err(self.failure().await)
    }

    /// Waits until the server has failed, and its directories and ports are free. Returns why.
    pub async fn failure(&mut self) -> ServerFailure {
        if let Some(failure) = &self.failure {
            return failure.clone();
        }
        let outcome = (&mut self.outcome).await;
        let outcome = outcome.unwrap_or(Err(ServerFailure::Panicked));
        let failure = outcome.expect_err("only `stop` ends a server without a failure");
        self.failure = Some(failure.clone());
        failure
    }

    /// Stops the server, and waits until its directories and ports are free.
    ///
    /// # Errors
    /// If it has failed, unless [`Server::failure`] has already returned the reason.
    pub async fn stop(self) -> Result<(), ServerFailure> {
        self.inbox.send(Event::Stop);
        if self.failure.is_some() {
            return Ok(());
        }
        self.outcome.await.unwrap_or(Err(ServerFailure::Panicked))
    }
}

/// A runtime that shuts down drops this task, and so waits for the server's last file operation.
async fn serve(mut server: Running<TokioIo>) {
    // Tokio's budget would make sockets look full in the middle of a batch.
    let serving = task::coop::unconstrained(io::run(&mut server));
    let outcome = AssertUnwindSafe(serving).catch_unwind().await;
    server.end(outcome.unwrap_or(Err(ServerFailure::Panicked)));
    task::spawn_blocking(move || drop(server));
}

/// Stops a server whose handle nobody has received.
struct StopOnDrop(Option<Inbox>);

impl Drop for StopOnDrop {
    fn drop(&mut self) {
        if let Some(inbox) = &self.0 {
            inbox.send(Event::Stop);
        }
    }
}
