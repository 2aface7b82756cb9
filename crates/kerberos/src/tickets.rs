//! The tickets of a principal with a keytab, and when to replace them.
//!
//! A service refuses a valid ticket once its key has been replaced, so a ticket that is not
//! accepted must not be kept until it expires. But a refusal looks like a broken connection, and
//! the KDC may be down. So a ticket is given up only when its successor has arrived, and no
//! exchange waits for that. Each service has its own ticket cache, because the library empties a
//! cache when it logs in again.

use crate::KerberosError;
use crate::context::Context;
use crate::library::{Credentials, GssApi};
use std::collections::BTreeMap;
use std::ffi::CString;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

/// How long a service has to accept a ticket. Exchanges that merely overlap are no refusal.
const ACCEPT_TIMEOUT: Duration = Duration::from_secs(1);
/// The pause between requests to the KDC while a service accepts no ticket.
const RENEWAL_PAUSE: Duration = Duration::from_secs(10);
/// The pause between requests to the KDC while there is no valid ticket. Servers redial every few
/// milliseconds, and a longer pause would delay their election when the KDC returns.
const FAILURE_PAUSE: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(crate) struct Tickets {
    gssapi: Arc<GssApi>,
    principal: String,
    keytab: CString,
    /// Never locked during a request to the KDC.
    by_service: Mutex<BTreeMap<String, Kept>>,
}

#[derive(Debug, Default)]
struct Kept {
    credentials: Option<Arc<Credentials>>,
    /// When and why the latest attempt left this service without a valid ticket.
    failure: Option<(Instant, KerberosError)>,
    renewal: Renewal,
}

impl Kept {
    /// The credentials to try first, or a failure that is too recent for another attempt.
    fn candidate(&self, now: Instant) -> Result<Option<Arc<Credentials>>, KerberosError> {
        match &self.failure {
            Some((at, error)) if now < *at + FAILURE_PAUSE => Err(error.clone()),
            _ => Ok(self.credentials.clone()),
        }
    }
}

impl Tickets {
    pub(crate) fn new(gssapi: Arc<GssApi>, principal: &str, keytab: CString) -> Tickets {
        Tickets {
            gssapi,
            principal: principal.to_owned(),
            keytab,
            by_service: Mutex::default(),
        }
    }

    /// Credentials with a ticket for a new exchange with `service`. Waits for the KDC only if there
    /// is no ticket, or it has expired.
    pub(crate) fn present(
        self: &Arc<Tickets>,
        service: &str,
    ) -> Result<Arc<Credentials>, KerberosError> {
        let credentials = match self.update(service, |kept| kept.candidate(now()))? {
            Some(kept) if ensure_ticket(&kept, service).is_ok() => kept,
            _ => self.fetch(service).inspect_err(|error| {
                self.update(service, |kept| kept.failure = Some((now(), error.clone())));
            })?,
        };
        if self.update(service, |kept| kept.renewal.on_presented(now())) {
            let (tickets, service) = (Arc::clone(self), service.to_owned());
            let renew = move || drop(tickets.fetch(&service));
            // After any failure the old ticket stays in use, and the renewal is tried again.
            let _ = thread::Builder::new().name("kerberos".into()).spawn(renew);
        }
        Ok(credentials)
    }

    pub(crate) fn on_accepted(&self, service: &str) {
        self.update(service, |kept| kept.renewal.on_accepted());
    }

    /// Gets a new ticket from the KDC, and keeps it in place of the old one.
    fn fetch(&self, service: &str) -> Result<Arc<Credentials>, KerberosError> {
        let new = Credentials::log_in(&self.gssapi, &self.principal, &self.keytab)?;
        let new = Arc::new(new);
        ensure_ticket(&new, service)?;
        self.update(service, |kept| kept.credentials.replace(Arc::clone(&new)));
        Ok(new)
    }

    fn update<T>(&self, service: &str, change: impl FnOnce(&mut Kept) -> T) -> T {
        change(self.lock().entry(service.to_owned()).or_default())
    }

    /// Ignores poisoning: no update leaves the map inconsistent.
    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Kept>> {
        (self.by_service.lock()).unwrap_or_else(PoisonError::into_inner)
    }
}

/// Makes the library find an unexpired ticket for `service` in the cache, or fetch one into it.
fn ensure_ticket(credentials: &Arc<Credentials>, service: &str) -> Result<(), KerberosError> {
    let mut context = Context::new(Arc::clone(credentials));
    context.initiate(service, b"").map(drop)
}

#[expect(
    clippy::disallowed_methods,
    reason = "the Kerberos library reads the clock too, so no caller can supply the time"
)]
fn now() -> Instant {
    Instant::now()
}

/// Decides when a service's ticket is replaced.
#[derive(Debug, Default)]
struct Renewal {
    /// `None` unless a ticket was presented after the last one that the service accepted.
    due: Option<Instant>,
}

impl Renewal {
    /// Returns whether to fetch a new ticket now.
    fn on_presented(&mut self, now: Instant) -> bool {
        let is_due = *self.due.get_or_insert(now + ACCEPT_TIMEOUT) <= now;
        if is_due {
            self.due = Some(now + RENEWAL_PAUSE);
        }
        is_due
    }

    fn on_accepted(&mut self) {
        self.due = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refused_ticket_is_replaced_after_a_second_and_then_every_ten() {
        let (mut renewal, start) = (Renewal::default(), now());
        let renewals: Vec<u64> = (0..30_000)
            .step_by(20)
            .filter(|&millis| renewal.on_presented(start + Duration::from_millis(millis)))
            .collect();
        assert_eq!(renewals, [1_000, 11_000, 21_000]);
    }

    #[test]
    fn without_a_ticket_the_kdc_is_asked_once_a_second() {
        let (start, error) = (now(), KerberosError("unknown principal".into()));
        let kept = Kept {
            failure: Some((start, error.clone())),
            ..Kept::default()
        };
        let after = |millis| kept.candidate(start + Duration::from_millis(millis)).err();
        assert_eq!([after(999), after(1_000)], [Some(error), None]);
    }

    #[test]
    fn an_accepted_ticket_is_kept_although_exchanges_overlap() {
        let (mut renewal, start) = (Renewal::default(), now());
        for minute in 0..3 {
            let now = start + Duration::from_secs(60 * minute);
            assert!(!renewal.on_presented(now));
            assert!(!renewal.on_presented(now + Duration::from_millis(50)));
            renewal.on_accepted();
        }
    }

    #[test]
    fn a_new_refusal_does_not_wait_for_the_pause_of_an_earlier_one() {
        let (mut renewal, start) = (Renewal::default(), now());
        for second in [0, 2] {
            let now = start + Duration::from_secs(second);
            assert!(!renewal.on_presented(now));
            assert!(renewal.on_presented(now + Duration::from_secs(1)));
            renewal.on_accepted();
        }
    }
}
