//! Starts a session, and its successors.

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

/// The settings that a session's handles share, and that a successor session inherits.
#[derive(Debug)]
pub(super) struct Origin {
    addresses: Addresses,
    /// The server list, shared with predecessor and successor sessions.
    roster: watch::Sender<Roster>,
    settings: ConnectSettings,
    /// The runtime of the session's task.
    pub(super) runtime: Handle,
    /// The credentials from the settings and from [`Client::add_auth`].
    auths: Mutex<Vec<Auth>>,
    next: Mutex<Option<Next>>,
    /// A single permit, which serialises session lease renewals. A tokio mutex would make `Client` not unwind safe.
    asking: Semaphore,
    /// When the last renewal was answered.
    answered: Mutex<Option<Instant>>,
}

/// A weak handle on the successor session that recipes share. It closes with its last recipe.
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

    /// Stores credentials for later sessions.
    pub(super) fn remember_auth(&self, auth: &Auth) {
        let mut auths = lock(&self.auths);
        // A connection has only one SASL user.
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

    /// Starts a new session with the same servers and settings, typically after this one has ended. It connects in the
    /// background. It inherits the credentials from [`Client::add_auth`], unless this session failed to authenticate.
    /// It uses this session's [runtime](crate::runtime); with tokio, it prefers the caller's.
    #[must_use]
    pub fn new_session(&self) -> Self {
        let mut settings = self.origin.settings.clone();
        if self.session().state != ConnectionState::Over(End::AuthFailed) {
            settings.auths.clone_from(&lock(&self.origin.auths));
        }
        let runtime = self.runtime().clone();
        let (addresses, roster) = (self.origin.addresses.clone(), self.origin.roster.clone());
        let origin = Origin::new(addresses, roster, settings, runtime);
        self.with_same_view(Client::run(origin))
    }

    /// The successor session, for recipes that survive expiry. They all share it, because servers limit the connections
    /// per address.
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
        self.with_same_view(client)
    }

    /// Waits until no other task is renewing the session lease.
    pub(crate) async fn renewal_permit(&self) -> SemaphorePermit<'_> {
        let turn = self.origin.asking.acquire().await;
        turn.expect("the semaphore is never closed")
    }

    /// When the leader last confirmed this session to a holder of a lock or lease.
    pub(crate) fn last_renewal(&self) -> MutexGuard<'_, Option<Instant>> {
        let answered = self.origin.answered.lock();
        answered.unwrap_or_else(PoisonError::into_inner)
    }

    /// Gives `client` this handle's chroot and retry setting.
    fn with_same_view(&self, client: Client) -> Client {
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
        // Successor sessions must not resume the saved session again.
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

/// The capacity of the channel from the handles to the driver.
const COMMANDS_MAX: usize = 1024;
