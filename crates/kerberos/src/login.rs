//! The client side of the SASL GSSAPI exchange, with tickets from a keytab or a ticket cache.
//!
//! Source: RFC 4752 §3.1; `operations.md` §10.3.

use crate::context::Context;
use crate::exchange::{NO_SECURITY_LAYER, file_name};
use crate::library::{Credentials, GssApi, Usage};
use crate::tickets::Tickets;
use crate::{KerberosError, Keytab};
use std::ffi::CString;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};

/// A principal that authenticates to services.
#[derive(Debug)]
pub struct Login(Source);

#[derive(Debug)]
enum Source {
    Keytab(Arc<Tickets>),
    Cache(SharedCache),
}

impl Login {
    /// Loads the GSSAPI library and the key of `principal`. Tickets are fetched on demand and kept
    /// in memory. One that its service does not accept is replaced in the background, so try again
    /// after a failed exchange.
    ///
    /// # Errors
    /// When the library or the key is missing.
    pub fn from_keytab(path: impl AsRef<Path>, principal: &str) -> Result<Login, KerberosError> {
        let (path, gssapi) = (path.as_ref(), Arc::new(GssApi::load()?));
        Keytab::open_with(&gssapi, path, Some(principal))?;
        let tickets = Tickets::new(gssapi, principal, file_name(path)?);
        Ok(Login(Source::Keytab(Arc::new(tickets))))
    }

    /// Uses a ticket cache that another program, such as `kinit`, maintains: `path`, or the
    /// system's default. Only that program replaces a ticket that is refused.
    ///
    /// # Errors
    /// When the GSSAPI library is missing.
    pub fn from_ticket_cache(
        path: Option<&Path>,
        principal: Option<&str>,
    ) -> Result<Login, KerberosError> {
        Ok(Login(Source::Cache(SharedCache {
            name: path.map(file_name).transpose()?,
            gssapi: Arc::new(GssApi::load()?),
            principal: principal.map(str::to_owned),
            acquire_lock: Mutex::new(()),
        })))
    }

    /// A new exchange with a service, such as `zkquorum/zk1.example.org@EXAMPLE.ORG`. May wait for
    /// the key distribution centre.
    ///
    /// # Errors
    /// When no ticket can be obtained. With a keytab, that error is repeated for a second, without
    /// another request to the key distribution centre.
    pub fn exchange(&self, service: &str) -> Result<ServiceExchange, KerberosError> {
        let (credentials, tickets) = match &self.0 {
            Source::Keytab(tickets) => (tickets.present(service)?, Some(Arc::clone(tickets))),
            Source::Cache(cache) => (Arc::new(cache.acquire()?), None),
        };
        Ok(ServiceExchange {
            context: Context::new(credentials),
            service: service.to_owned(),
            stage: Stage::Ticket,
            tickets,
        })
    }
}

/// A ticket cache that another program maintains.
#[derive(Debug)]
struct SharedCache {
    gssapi: Arc<GssApi>,
    name: Option<CString>,
    principal: Option<String>,
    /// Held while the library looks for credentials: it empties a ticket cache before it writes a
    /// new ticket.
    acquire_lock: Mutex<()>,
}

impl SharedCache {
    fn acquire(&self) -> Result<Credentials, KerberosError> {
        let store = self.name.as_deref().map(|name| (c"ccache", name));
        let principal = self.principal.as_deref();
        let error_context = format!(
            "cannot get a ticket as {}",
            principal.unwrap_or("the default principal")
        );
        let _held = self
            .acquire_lock
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        Credentials::acquire(
            &self.gssapi,
            Usage::Initiate,
            principal,
            store.as_slice(),
            &error_context,
        )
    }
}

/// The exchange with one service.
#[derive(Debug)]
pub struct ServiceExchange {
    context: Context,
    service: String,
    stage: Stage,
    /// Where to report that the service has accepted the ticket.
    tickets: Option<Arc<Tickets>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// The context is being established. The first token carries the ticket.
    Ticket,
    AwaitingLayerOffer,
    Finished,
}

/// The result of processing a service's token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ServiceStep {
    /// The next token for the service, which answers it.
    Token(Vec<u8>),
    /// The last token for the service, which is now authenticated.
    Last(Vec<u8>),
}

impl ServiceExchange {
    /// Processes the service's next token (empty on the first call). May block on the KDC.
    ///
    /// # Errors
    /// When there is no ticket, or the service fails to authenticate. This ends the exchange.
    pub fn step(&mut self, token: &[u8]) -> Result<ServiceStep, KerberosError> {
        match std::mem::replace(&mut self.stage, Stage::Finished) {
            Stage::Ticket => {
                let (answer, is_established) = self.context.initiate(&self.service, token)?;
                self.stage = if is_established {
                    Stage::AwaitingLayerOffer
                } else {
                    Stage::Ticket
                };
                Ok(ServiceStep::Token(answer))
            }
            Stage::AwaitingLayerOffer => match self.context.unwrap(token)?[..] {
                [layers, _, _, _] if layers & NO_SECURITY_LAYER != 0 => {
                    let choice = self.context.wrap(&[NO_SECURITY_LAYER, 0, 0, 0])?;
                    if let Some(tickets) = &self.tickets {
                        tickets.on_accepted(&self.service);
                    }
                    Ok(ServiceStep::Last(choice))
                }
                _ => Err(KerberosError(format!(
                    "{} requires Kerberos encryption, which is not supported; use TLS",
                    self.service
                ))),
            },
            Stage::Finished => Err(KerberosError("the exchange is over".to_owned())),
        }
    }
}
