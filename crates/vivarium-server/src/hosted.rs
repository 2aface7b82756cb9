//! An async handle to a server that runs on threads of this process.

use shell_std::{Inspector, Server, ServerFailure, ServerSettings, SpawnError, serves};
use std::net::SocketAddr;
use std::thread;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time;
use zab_core::Role;

/// A running server.
pub struct Hosted {
    server: Server,
    /// The channel closes when the server's directories and ports are free.
    role: watch::Receiver<Role>,
}

impl Hosted {
    /// Starts a server.
    ///
    /// # Errors
    /// As [`Server::spawn`].
    pub fn start(settings: impl Into<ServerSettings>) -> Result<Hosted, SpawnError> {
        let mut settings = settings.into();
        let (role, role_seen) = watch::channel(Role::Looking);
        // `send_replace` keeps the role even without a receiver.
        settings.on_role(move |now| {
            role.send_replace(now);
        });
        Ok(Hosted {
            server: Server::spawn(settings)?,
            role: role_seen,
        })
    }

    /// Starts all servers before any election, so that the first server finds its peers.
    ///
    /// # Errors
    /// The first error of [`Hosted::start`]; no server is left running.
    pub fn start_all<S>(settings: Vec<S>) -> Result<Vec<Hosted>, SpawnError>
    where
        S: Into<ServerSettings> + Send,
    {
        let started: Vec<_> = thread::scope(|scope| {
            let start = |settings| scope.spawn(|| Hosted::start(settings));
            let starting: Vec<_> = settings.into_iter().map(start).collect();
            let started = starting.into_iter().map(|thread| {
                let joined = thread.join();
                joined.expect("a server that panics does so on a thread of its own")
            });
            started.collect()
        });
        let mut servers = Vec::new();
        let mut failure = None;
        for outcome in started {
            match outcome {
                Ok(server) => servers.push(server),
                Err(error) => failure = failure.or(Some(error)),
            }
        }
        match failure {
            None => Ok(servers),
            Some(error) => {
                Hosted::stop_all(servers);
                Err(error)
            }
        }
    }

    /// Stops the servers, and ignores their earlier failures.
    pub(crate) fn stop_all(servers: Vec<Hosted>) {
        for server in &servers {
            server.server.ask_to_stop();
        }
        for server in servers {
            let _ = server.server.stop();
        }
    }

    /// The server itself.
    pub fn server(&self) -> &Server {
        &self.server
    }

    pub(crate) fn into_server(self) -> Server {
        self.server
    }

    /// Where clients connect, with the real port.
    pub fn client_address(&self) -> SocketAddr {
        self.server.client_address()
    }

    /// The current role. [`Hosted::changed`] waits for the next.
    pub(crate) fn role(&mut self) -> Role {
        *self.role.borrow_and_update()
    }

    pub(crate) fn has_ended(&self) -> bool {
        self.role.has_changed().is_err()
    }

    /// Waits for a role change. Returns false if the server has stopped.
    pub(crate) async fn changed(&mut self) -> bool {
        self.role.changed().await.is_ok()
    }

    /// Access to the server's metrics and admin commands.
    pub fn inspector(&self) -> Inspector {
        self.server.inspector()
    }

    /// Waits until the server serves clients. Returns false if it fails first.
    pub async fn serves(&mut self) -> bool {
        self.role.wait_for(|role| serves(*role)).await.is_ok()
    }

    /// Waits until the server has failed, and its directories and ports are free.
    /// [`Hosted::stop`] then returns the error.
    pub async fn ended(&mut self) {
        while self.changed().await {}
    }

    /// Stops the server. Acknowledged writes are on disk, so the call waits for a second at most.
    /// A slower file operation keeps the directories locked until it ends.
    ///
    /// # Errors
    /// If it has already failed.
    pub async fn stop(mut self) -> Result<(), ServerFailure> {
        self.server.ask_to_stop();
        match time::timeout(STOP_TIMEOUT, self.ended()).await {
            Ok(()) => self.server.stop(),
            Err(_) => Ok(()),
        }
    }
}

pub(crate) const STOP_TIMEOUT: Duration = Duration::from_millis(900);
