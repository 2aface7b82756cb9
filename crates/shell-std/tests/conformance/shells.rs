//! Starts and stops a server on any shell: the server's I/O layer for std threads, tokio or smol.

use crate::support::settings::TIMEOUT;
use shell_core::{Inspector, ServerFailure, ServerSettings, SpawnError, serves};
use std::net::SocketAddr;
use std::sync::mpsc::{self, Receiver};
use std::thread::{self, JoinHandle};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::oneshot;
use zab_core::Role;

#[derive(Clone, Copy)]
pub(crate) enum Shell {
    Std { io_threads: usize },
    Tokio,
    Smol,
}

/// A server on a thread of its own, so that a test may block.
#[derive(Debug)]
pub(crate) struct Server {
    pub(crate) address: SocketAddr,
    pub(crate) inspector: Inspector,
    roles: Receiver<Role>,
    stop_on_drop: oneshot::Sender<()>,
    thread: JoinHandle<Result<Result<(), ServerFailure>, SpawnError>>,
}

impl Shell {
    /// Starts a server, and waits until it serves.
    pub(crate) fn serve(self, settings: ServerSettings) -> Server {
        let server = self.start(settings).unwrap();
        server.wait_until_serving();
        server
    }

    pub(crate) fn start(self, mut settings: ServerSettings) -> Result<Server, SpawnError> {
        let (set_role, roles) = mpsc::channel();
        settings.on_role(move |role| _ = set_role.send(role));
        let (started, on_started) = mpsc::channel();
        let (stop_on_drop, stop) = oneshot::channel();
        let thread = thread::spawn(move || self.run(settings, &started, stop));
        let Ok((address, inspector)) = on_started.recv() else {
            return Err(thread.join().unwrap().unwrap_err());
        };
        Ok(Server {
            address,
            inspector,
            roles,
            stop_on_drop,
            thread,
        })
    }

    fn run(
        self,
        mut settings: ServerSettings,
        started: &mpsc::Sender<(SocketAddr, Inspector)>,
        stop: oneshot::Receiver<()>,
    ) -> Result<Result<(), ServerFailure>, SpawnError> {
        let started = |address, inspector| started.send((address, inspector)).unwrap();
        match self {
            Shell::Std { io_threads } => {
                settings.io_threads = io_threads;
                let server = shell_std::Server::spawn(settings)?;
                started(server.client_address(), server.inspector());
                let _ = stop.blocking_recv();
                Ok(server.stop())
            }
            Shell::Tokio => runtime().block_on(async {
                let server = shell_tokio::Server::start(settings).await?;
                started(server.client_address(), server.inspector());
                let _ = stop.await;
                Ok(server.stop().await)
            }),
            Shell::Smol => {
                let (server, address, inspector) = shell_smol::Server::new(settings)?;
                started(address, inspector);
                Ok(async_io::block_on(server.serve(async { _ = stop.await })))
            }
        }
    }
}

impl Server {
    /// Waits for the next role in which the server serves clients.
    pub(crate) fn wait_until_serving(&self) {
        while !serves(self.roles.recv_timeout(TIMEOUT).unwrap()) {}
    }

    pub(crate) fn stop(self) {
        drop(self.stop_on_drop);
        self.thread.join().unwrap().unwrap().unwrap();
    }
}

pub(crate) fn runtime() -> Runtime {
    Builder::new_current_thread().enable_all().build().unwrap()
}
