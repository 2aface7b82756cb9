//! Starts and stops a server on any shell: the server's I/O layer for std threads, tokio or smol.

use crate::support::settings::TIMEOUT;
use futures_lite::FutureExt;
use shell_core::{Inspector, ServerFailure, ServerSettings, SpawnError, serves};
use std::net::SocketAddr;
use std::sync::mpsc::{self, Receiver};
use std::thread;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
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
    /// Dropping it stops the server.
    owner: Option<oneshot::Sender<Owner>>,
    /// Another future on the server's executor drops what it is sent.
    neighbour: UnboundedSender<oneshot::Sender<()>>,
    /// Gets a value as soon as the owner has learned of the end.
    pub(crate) outcome: Receiver<Result<(), ServerFailure>>,
}

/// What the program that has started a server does next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Owner {
    Stops,
    AwaitsFailure,
    DropsRuntime,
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
        let ((owner, order), (neighbour, calls)) = (oneshot::channel(), unbounded_channel());
        let (ended, outcome) = mpsc::channel();
        let thread = thread::spawn(move || self.run(settings, &started, order, calls, &ended));
        let Ok((address, inspector)) = on_started.recv() else {
            return Err(thread.join().unwrap().unwrap_err());
        };
        Ok(Server {
            address,
            inspector,
            roles,
            owner: Some(owner),
            neighbour,
            outcome,
        })
    }

    fn run(
        self,
        mut settings: ServerSettings,
        started: &mpsc::Sender<(SocketAddr, Inspector)>,
        order: oneshot::Receiver<Owner>,
        mut calls: UnboundedReceiver<oneshot::Sender<()>>,
        ended: &mpsc::Sender<Result<(), ServerFailure>>,
    ) -> Result<(), SpawnError> {
        let started = |address, inspector| started.send((address, inspector)).unwrap();
        let ended = |outcome| _ = ended.send(outcome);
        let order = async { order.await.unwrap_or(Owner::Stops) };
        let neighbour = async move {
            while calls.recv().await.is_some() {}
            std::future::pending().await
        };
        match self {
            Shell::Std { io_threads } => {
                drop(neighbour);
                settings.io_threads = io_threads;
                let server = shell_std::Server::spawn(settings)?;
                started(server.client_address(), server.inspector());
                if runtime().block_on(order) == Owner::Stops {
                    server.ask_to_stop();
                }
                ended(server.wait());
            }
            Shell::Tokio => {
                let own = runtime();
                own.spawn(neighbour);
                let mut server = own.block_on(shell_tokio::Server::start(settings))?;
                started(server.client_address(), server.inspector());
                ended(match own.block_on(order) {
                    Owner::Stops => own.block_on(server.stop()),
                    Owner::AwaitsFailure => {
                        own.block_on(server.failure());
                        own.block_on(server.wait_until_serving())
                    }
                    Owner::DropsRuntime => {
                        drop(own);
                        Err(runtime().block_on(server.failure()))
                    }
                });
            }
            Shell::Smol => {
                let (server, address, inspector) = shell_smol::Server::new(settings)?;
                started(address, inspector);
                let (stop, stopped) = oneshot::channel::<()>();
                let owner = async {
                    match order.await {
                        Owner::Stops => drop(stop),
                        Owner::AwaitsFailure => {}
                        Owner::DropsRuntime => return Ok(()),
                    }
                    neighbour.await
                };
                let serving = server.serve(async { _ = stopped.await });
                ended(async_io::block_on(serving.or(owner)));
            }
        }
        Ok(())
    }
}

impl Server {
    /// Waits for the next role in which the server serves clients.
    pub(crate) fn wait_until_serving(&self) {
        while !serves(self.roles.recv_timeout(TIMEOUT).unwrap()) {}
    }

    pub(crate) fn next_role(&self) -> Role {
        self.roles.recv_timeout(TIMEOUT).unwrap()
    }

    pub(crate) async fn wait_for_executor(&self) {
        let (call, dropped) = oneshot::channel();
        drop(self.neighbour.send(call));
        dropped.await.unwrap_err();
    }

    pub(crate) fn tell(&mut self, order: Owner) {
        let _ = self.owner.take().unwrap().send(order);
    }

    pub(crate) fn failure(mut self) -> ServerFailure {
        self.tell(Owner::AwaitsFailure);
        self.outcome.recv_timeout(TIMEOUT).unwrap().unwrap_err()
    }

    pub(crate) fn stop(mut self) {
        self.tell(Owner::Stops);
        self.outcome.recv_timeout(TIMEOUT).unwrap().unwrap();
    }
}

pub(crate) fn runtime() -> Runtime {
    Builder::new_current_thread().enable_all().build().unwrap()
}
