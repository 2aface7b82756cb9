//! The beginning of a session, and of the next one.

use super::Client;
use crate::driver::{Command, Driver, Known};
use crate::error::OpenError;
use crate::runtime::Handle;
use crate::{Addresses, ConnectSettings, ServerList};
use client_core::{Auth, Chroot, ConnectionState, End, Roster};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::{Semaphore, SemaphorePermit, mpsc, watch};
use zk_types::Instant;

/// What a session began with, and what the next one takes over.
#[derive(Debug)]
pub(super) struct Origin {
    addresses: Addresses,
    /// The present servers of this session, and of those before and after it.
    roster: watch::Sender<Roster>,
    settings: ConnectSettings,
    /// The runtime of the session's task.
    pub(super) runtime: Handle,
    /// The identities of the settings, and those that were proven later.
    auths: Mutex<Vec<Auth>>,
    next: Mutex<Option<Next>>,
    /// One permit, for whoever asks the leader whether the session lives. With a mutex of tokio in its place, programs could
    /// not use the client where they catch panics.
    asking: Semaphore,
    /// When the leader last answered the holder of that permit.
    answered: Mutex<Option<Instant>>,
}

/// The session in which the recipes of a session go on. It ends with the last of them.
#[derive(Debug)]
struct Next {
    commands: mpsc::WeakSender<Command>,
    known: watch::Receiver<Known>,
    origin: Arc<Origin>,
}

impl Origin {
    fn new(
        addresses: Addresses,
        roster: watch::Sender<Roster>,
        settings: ConnectSettings,
        runtime: Handle,
    ) -> Origin {
        Origin {
            addresses,
            roster,
            auths: Mutex::new(settings.auths.clone()),
            settings,
            runtime,
            next: Mutex::new(None),
            asking: Semaphore::new(1),
            answered: Mutex::new(None),
        }
    }

    pub(super) fn roster(&self) -> &watch::Sender<Roster> {
        &self.roster
    }

    /// Notes an identity for later sessions.
    pub(super) fn note(&self, auth: &Auth) {
        let mut auths = lock(&self.auths);
        // A connection has one user by SASL.
        let is_replaced = |known: &Auth| known.scheme == SASL && auth.scheme == SASL;
        auths.retain(|known| known != auth && !is_replaced(known));
        auths.push(auth.clone());
    }
}

impl Client {
    pub(super) fn launch(addresses: &str, settings: ConnectSettings) -> Result<Self, OpenError> {
        let addresses = Addresses::parse(addresses)?;
        let millis = settings.session_timeout.as_millis();
        if i32::try_from(millis).is_err() || millis == 0 {
            return Err(OpenError::SessionTimeout);
        }
        let roster = watch::Sender::new(Roster::new(&addresses.servers));
        let origin = Origin::new(addresses, roster, settings, Handle::current());
        Ok(Client::run(origin))
    }

    /// Begins another session with the same servers and settings, for a program whose session has ended. The new client
    /// looks for a server in the background. It proves the identities of [`Client::add_auth`], too, unless this session
    /// ended because one was refused. It uses this session's [runtime](crate::runtime); with tokio, it prefers
    /// the caller's.
    #[must_use]
    pub fn new_session(&self) -> Self {
        let mut settings = self.origin.settings.clone();
        if self.session().state != ConnectionState::Over(End::AuthFailed) {
            settings.auths.clone_from(&lock(&self.origin.auths));
        }
        let runtime = self.runtime().clone();
        let (addresses, roster) = (self.origin.addresses.clone(), self.origin.roster.clone());
        let origin = Origin::new(addresses, roster, settings, runtime);
        self.beside(Client::run(origin))
    }

    /// The session after this one, for recipes that outlast sessions. All of them go on in the same session, because
    /// servers take few connections from one address.
    pub(crate) fn next_session(&self) -> Self {
        let mut next = lock(&self.origin.next);
        let client = match next.as_ref().and_then(Next::client) {
            Some(client) if matches!(client.session().state, ConnectionState::Over(_)) => {
                client.next_session()
            }
            Some(client) => client,
            None => {
                let client = self.new_session();
                *next = Some(Next {
                    commands: client.commands.downgrade(),
                    known: client.known.clone(),
                    origin: Arc::clone(&client.origin),
                });
                client
            }
        };
        self.beside(client)
    }

    /// Waits until nobody else asks the leader whether this session lives.
    pub(crate) async fn turn_to_ask(&self) -> SemaphorePermit<'_> {
        let turn = self.origin.asking.acquire().await;
        turn.expect("the semaphore is never closed")
    }

    /// When the leader last confirmed this session to a holder of a lock or lease.
    pub(crate) fn leader_answered(&self) -> MutexGuard<'_, Option<Instant>> {
        let answered = self.origin.answered.lock();
        answered.unwrap_or_else(PoisonError::into_inner)
    }

    /// A handle on the session of `client` that sees the tree as this one does.
    fn beside(&self, client: Client) -> Client {
        Client {
            root: self.root.clone(),
            repeats_reads: self.repeats_reads,
            ..client
        }
    }

    /// Starts the task of a session.
    fn run(mut origin: Origin) -> Client {
        let runtime = origin.runtime.clone();
        let settings = origin.settings.clone();
        let tls = settings.tls.clone();
        let mut core = client_core::Client::new(
            settings.into_config(&origin.addresses),
            ChaCha8Rng::from_seed(runtime.random_seed()),
        );
        if origin.settings.server_list == ServerList::Members {
            core = core.following_members();
        }
        let (commands, received) = mpsc::channel(COMMANDS_MAX);
        let (driver, known) = Driver::new(
            core,
            runtime.clone(),
            origin.roster.clone(),
            tls.clone(),
            received,
        );
        runtime.spawn(driver.run());
        // A session is taken up once.
        origin.settings.session = None;
        Client {
            commands,
            known,
            root: Chroot::default(),
            repeats_reads: false,
            tls,
            origin: Arc::new(origin),
        }
    }
}

impl Next {
    /// A handle, unless the last one is gone.
    fn client(&self) -> Option<Client> {
        Some(Client {
            commands: self.commands.upgrade()?,
            known: self.known.clone(),
            root: Chroot::default(),
            repeats_reads: false,
            tls: self.origin.settings.tls.clone(),
            origin: Arc::clone(&self.origin),
        })
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The scheme of [`Auth::sasl`].
const SASL: &str = "sasl";

/// Requests on their way from handles to the task.
const COMMANDS_MAX: usize = 1024;
