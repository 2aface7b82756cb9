//! A server on its own thread, and the handle to it.

use crate::inbox::{Event, Inbox};
use crate::loop_threads::LoopThreads;
use crate::reactor::Reactor;
use crate::sockets::Sockets;
use crate::tokens::WAKER;
use mio::{Poll, Waker};
use shell_core::{
    Inspector, Ports, Recovered, Running, ServerFailure, ServerLoop, ServerSettings, SpawnError,
    serves,
};
use std::io;
use std::net::SocketAddr;
use std::panic;
use std::sync::mpsc::{self, Sender};
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::Duration;
use wal::Disk;
use wal_fs::{DiskError, FileDisk};
use zab_core::Role;

/// A running server. Dropping the handle leaves the server running; [`Server::stop`] ends it.
#[derive(Debug)]
pub struct Server {
    client_address: SocketAddr,
    pub(crate) inbox: Inbox,
    role: Arc<RoleWatch>,
    thread: JoinHandle<Result<(), ServerFailure>>,
}

impl Server {
    /// Binds the ports, recovers the data, and starts the server's threads.
    ///
    /// # Errors
    /// If a port cannot be bound, a thread cannot be started, or the data cannot be recovered.
    pub fn spawn(settings: impl Into<ServerSettings>) -> Result<Server, SpawnError> {
        let mut settings = settings.into();
        let ports = settings.bind()?;
        let role = RoleWatch::subscribe(&mut settings);
        let (started, on_started) = mpsc::channel();
        // Recovery runs on the server's thread, too: memory is best freed by the thread that
        // allocated it.
        let thread = thread::Builder::new().name("server".to_owned());
        let thread = thread.spawn(move || {
            run(settings, ports, &started).unwrap_or_else(|error| {
                let _ = started.send(Err(error));
                Ok(())
            })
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

    /// The address that the client port had at the start, with the real port.
    pub fn client_address(&self) -> SocketAddr {
        self.client_address
    }

    /// The server's current role, which is [`Role::Looking`] once it has ended.
    pub fn role(&self) -> Role {
        self.role.lock().unwrap_or(Role::Looking)
    }

    /// Access to the server's metrics and admin commands.
    pub fn inspector(&self) -> Inspector {
        Inspector::new(self.inbox.mailbox())
    }

    /// Waits until the server serves clients, for at most `timeout`; returns whether it does. The
    /// wait ends with the server.
    pub fn wait_until_serving(&self, timeout: Duration) -> bool {
        self.role.wait_until_serving(timeout)
    }

    /// Asks the server to stop, without waiting for it.
    pub fn ask_to_stop(&self) {
        self.inbox.send(Event::Stop);
    }

    /// Stops the server and waits until its directories and ports are free.
    ///
    /// # Errors
    /// If it had already failed.
    pub fn stop(self) -> Result<(), ServerFailure> {
        self.ask_to_stop();
        self.wait()
    }

    /// [`Server::ask_to_stop`] as a function, for use while another thread is in [`Server::wait`].
    pub fn stopper(&self) -> impl Fn() + Send + Sync + use<> {
        let inbox = self.inbox.clone();
        move || inbox.send(Event::Stop)
    }

    /// Waits until the server has stopped, and its directories and ports are free.
    ///
    /// # Errors
    /// If it has failed.
    pub fn wait(self) -> Result<(), ServerFailure> {
        self.thread.join().unwrap_or(Err(ServerFailure::Panicked))
    }
}

/// The role of a server, for threads that wait until the server serves clients.
#[derive(Debug)]
pub(crate) struct RoleWatch {
    /// `None` once the server has ended.
    role: Mutex<Option<Role>>,
    changed: Condvar,
}

impl RoleWatch {
    /// Subscribes to the role changes of the server that will use these settings.
    pub(crate) fn subscribe(settings: &mut ServerSettings) -> Arc<RoleWatch> {
        let watch = Arc::new(RoleWatch::default());
        let publisher = Publisher(Arc::clone(&watch));
        settings.on_role(move |role| publisher.set(Some(role)));
        watch
    }

    pub(crate) fn wait_until_serving(&self, timeout: Duration) -> bool {
        let looking = |role: &mut Option<Role>| role.is_some_and(|role| !serves(role));
        let waited = self
            .changed
            .wait_timeout_while(self.lock(), timeout, looking);
        let (role, _) = waited.unwrap_or_else(PoisonError::into_inner);
        role.is_some_and(serves)
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, Option<Role>> {
        self.role.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Default for RoleWatch {
    fn default() -> Self {
        RoleWatch {
            role: Mutex::new(Some(Role::Looking)),
            changed: Condvar::new(),
        }
    }
}

/// The server's side of a [`RoleWatch`].
struct Publisher(Arc<RoleWatch>);

impl Publisher {
    fn set(&self, role: Option<Role>) {
        *self.0.lock() = role;
        self.0.changed.notify_all();
    }
}

impl Drop for Publisher {
    fn drop(&mut self) {
        self.set(None);
    }
}

/// A started server's inbox and client address.
pub(crate) type Started = (Inbox, SocketAddr);

/// Recovers, and opens the ports. `log_disk` may wrap the disk through which the log is written.
pub(crate) fn prepare<D: Disk<Error = DiskError> + Clone>(
    mut settings: ServerSettings,
    ports: Ports,
    log_disk: impl FnOnce(FileDisk) -> D,
) -> Result<(LoopThreads<D>, Started), SpawnError> {
    let Recovered {
        replica,
        clock,
        disk,
    } = settings.recover()?;
    let poll = Poll::new()?;
    let inbox = Inbox::new(Waker::new(poll.registry(), WAKER)?);
    let registry = poll.registry().try_clone()?;
    let io = Sockets::start(&mut settings, ports, clock, &disk, registry, &inbox)?;
    let mut server = ServerLoop::new(replica, io, settings);
    let started = (inbox.clone(), server.io().listeners.client_address());
    // The outcome is the result of the server's thread.
    let reactor = Reactor::new(poll, inbox.clone(), Running::new(server, drop));
    Ok((LoopThreads::new(reactor, inbox, log_disk(disk)), started))
}

/// Runs the server on this thread and a standby thread until it stops. The outer error means that
/// it did not start.
fn run(
    settings: ServerSettings,
    ports: Ports,
    report_start: &Sender<Result<Started, SpawnError>>,
) -> Result<Result<(), ServerFailure>, SpawnError> {
    let (threads, started) = prepare(settings, ports, |disk| disk)?;
    thread::scope(|scope| {
        let standby = thread::Builder::new().name("standby".to_owned());
        let standby = standby.spawn_scoped(scope, || threads.work_as_standby())?;
        let _ = report_start.send(Ok(started));
        let own_outcome = threads.work();
        let standby_outcome = standby
            .join()
            .unwrap_or_else(|panic| panic::resume_unwind(panic));
        Ok(own_outcome
            .or(standby_outcome)
            .expect("one thread ran the loop to its end"))
    })
}
