//! A server on its own thread, and the handle to it.

use crate::addresses::Addresses;
use crate::closing::Closing;
use crate::encryption::PeerEncryption;
use crate::failure::{ServerFailure, SpawnError};
use crate::handshakes::TlsAcceptors;
use crate::inbox::{Event, Inbox};
use crate::inspector::Inspector;
use crate::io_threads::IoThreads;
use crate::pair::Pair;
use crate::reactor::{self, Reactor};
use crate::server_loop::ServerLoop;
use crate::settings::ServerSettings;
use crate::sockets::Sockets;
use crate::starting::{Ports, Recovered};
use mio::{Poll, Waker};
use std::convert::Infallible;
use std::io;
use std::mem;
use std::net::SocketAddr;
use std::panic;
use std::sync::mpsc::{self, Sender};
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::Duration;
use wal::Disk;
use wal_fs::DiskThreads;
use wal_fs::{DiskError, FileDisk};
use zab_core::Role;

/// A running server. Dropping the handle leaves the server running; [`Server::stop`] ends it.
#[derive(Debug)]
pub struct Server {
    client_address: SocketAddr,
    inbox: Inbox,
    role: Arc<RoleWatch>,
    thread: JoinHandle<Result<(), ServerFailure>>,
}

impl Server {
    /// Takes the ports, recovers, and starts to serve on threads of its own.
    ///
    /// # Errors
    /// When a port, a thread or the data is not to be had; nothing runs then.
    pub fn spawn(settings: impl Into<ServerSettings>) -> Result<Server, SpawnError> {
        let mut settings = settings.into();
        let ports = settings.bind()?;
        let role = RoleWatch::over(&mut settings);
        let (started, on_started) = mpsc::channel();
        // Recovery runs on the server's thread, too: memory is best freed by the thread that
        // allocated it.
        let thread =
            thread::Builder::new()
                .name("server".to_owned())
                .spawn(move || match prepare(settings, ports, |disk| disk) {
                    Ok(pair) => run(pair, &started),
                    Err(error) => {
                        // The caller of `spawn` waits for the error.
                        let _ = started.send(Err(error));
                        Ok(())
                    }
                })?;
        let panicked = |_| Err(io::Error::other("the server's thread panicked").into());
        let (inbox, client_address) = on_started.recv().unwrap_or_else(panicked)?;
        Ok(Server {
            client_address,
            inbox,
            role,
            thread,
        })
    }

    /// Where clients connect, with the real port.
    pub fn client_address(&self) -> SocketAddr {
        self.client_address
    }

    /// What the server is now.
    pub fn role(&self) -> Role {
        *self.role.lock()
    }

    /// Shows the server to other threads.
    pub fn inspector(&self) -> Inspector {
        Inspector::new(self.inbox.clone())
    }

    /// Waits until the server serves clients, for at most `patience`; returns whether it does.
    pub fn wait_until_serving(&self, patience: Duration) -> bool {
        self.role.wait_until_serving(patience)
    }

    /// Takes the other servers out of the server's reach, and the server out of theirs. Clients still
    /// reach it. Tests of programs need it.
    pub fn cut_off(&self) {
        self.inbox.send(Event::CutOff);
    }

    /// Ends what [`Server::cut_off`] began.
    pub fn heal(&self) {
        self.inbox.send(Event::Heal);
    }

    /// Stops the server's loop until the result is dropped, as the signal `STOP` would stop the server's
    /// process: all connections stay open, and nobody is answered. [`Server::stop`] waits for that, too.
    pub fn pause(&self) -> Pause {
        let (resumer, resumed) = mpsc::channel();
        self.inbox.send(Event::Pause(resumed));
        Pause { _resumer: resumer }
    }

    /// Asks the server to stop, without waiting for it.
    pub fn ask_to_stop(&self) {
        self.inbox.send(Event::Stop);
    }

    /// Stops the server and waits until its last file operation is over.
    ///
    /// # Errors
    /// When it had stopped by itself before.
    pub fn stop(self) -> Result<(), ServerFailure> {
        self.ask_to_stop();
        self.thread.join().unwrap_or(Err(ServerFailure::Panicked))
    }
}

/// A server stands still as long as this exists.
#[derive(Debug)]
#[must_use = "the server goes on when this is dropped"]
pub struct Pause {
    _resumer: Sender<Infallible>,
}

/// Whether a server in this role serves clients.
pub fn serves(role: Role) -> bool {
    match role {
        Role::Leading { .. } | Role::Following { .. } => true,
        Role::Looking | Role::LeadingPrepare { .. } | Role::FollowingPrepare { .. } => false,
    }
}

/// The role of a server, for threads that wait until the server serves clients.
#[derive(Debug)]
pub(crate) struct RoleWatch {
    role: Mutex<Role>,
    changed: Condvar,
}

impl RoleWatch {
    /// Watches the server that these settings will make.
    pub(crate) fn over(settings: &mut ServerSettings) -> Arc<RoleWatch> {
        let watch = Arc::new(RoleWatch::default());
        let told = Arc::clone(&watch);
        settings.on_role(move |role| {
            *told.lock() = role;
            told.changed.notify_all();
        });
        watch
    }

    pub(crate) fn wait_until_serving(&self, patience: Duration) -> bool {
        let looking = |role: &mut Role| !serves(*role);
        let waited = self
            .changed
            .wait_timeout_while(self.lock(), patience, looking);
        let (role, _) = waited.unwrap_or_else(PoisonError::into_inner);
        serves(*role)
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, Role> {
        self.role.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Default for RoleWatch {
    fn default() -> Self {
        RoleWatch {
            role: Mutex::new(Role::Looking),
            changed: Condvar::new(),
        }
    }
}

/// Recovers. The log is written through what `log_disk` makes of the disk.
pub(crate) fn prepare<D: Disk<Error = DiskError> + Clone>(
    mut settings: ServerSettings,
    ports: Ports,
    log_disk: impl FnOnce(FileDisk) -> D,
) -> Result<Pair<D>, SpawnError> {
    let Recovered {
        replica,
        clock,
        disk,
    } = settings.recover()?;
    let encryption = mem::take(&mut settings.encryption);
    let poll = Poll::new()?;
    let inbox = Inbox::new(Waker::new(poll.registry(), reactor::WAKER)?);
    let to_loop = inbox.clone();
    let report = move |report| to_loop.send(Event::Lane(report));
    let around = Sockets {
        clock,
        registry: poll.registry().try_clone()?,
        inbox: inbox.clone(),
        background: DiskThreads::start_background(&disk, report)?,
        log_tasks: Vec::new(),
        names: Addresses::default(),
        io_threads: IoThreads::start(settings.io_threads, clock, &inbox)?,
        closing: Closing::default(),
        listen: None,
        file_jobs: Vec::new(),
        unread: Vec::new(),
        peer_hosts: Default::default(),
        peer_connector: encryption
            .peers
            .as_ref()
            .and_then(PeerEncryption::connector),
    };
    let tls_acceptors = TlsAcceptors::start(encryption, clock, &inbox)?;
    let ports = (ports.all, settings.backlog);
    let server = ServerLoop::new(replica, around, settings);
    let reactor = Reactor::new(poll, inbox.clone(), ports, server, tls_acceptors)?;
    Ok(Pair::new(reactor, inbox, clock, log_disk(disk)))
}

/// Works for the server on this thread and another, until it is over and the disk has finished.
fn run(
    pair: Pair<FileDisk>,
    started: &Sender<Result<(Inbox, SocketAddr), SpawnError>>,
) -> Result<(), ServerFailure> {
    let client_address = pair.client_address();
    let outcome = thread::scope(|scope| {
        let other = thread::Builder::new().name("standby".to_owned());
        let other = match other.spawn_scoped(scope, || pair.assist()) {
            Ok(other) => other,
            Err(error) => {
                let _ = started.send(Err(error.into()));
                return Ok(());
            }
        };
        let _ = started.send(Ok((pair.inbox(), client_address)));
        let here = pair.work();
        let there = other
            .join()
            .unwrap_or_else(|panic| panic::resume_unwind(panic));
        here.or(there)
            .expect("one of them ran the loop until it ended")
    });
    pair.into_reactor().finish();
    outcome
}
