//! The driver's side of [`crate::SessionLease`].

use client_core::{Client, ConnectionState};
use tokio::sync::{oneshot, watch};
use zk_types::Instant;

/// Those who rely on the session lease.
#[derive(Default)]
pub(super) struct Holders {
    count: usize,
    unconfirmed: Vec<oneshot::Sender<()>>,
    /// The end of the lease. An extension wakes nobody.
    end: watch::Sender<Option<Instant>>,
}

impl Holders {
    pub(super) fn subscribe(&self) -> watch::Receiver<Option<Instant>> {
        self.end.subscribe()
    }

    pub(super) fn add(&mut self, confirm: oneshot::Sender<()>, core: &mut Client) {
        self.count += 1;
        self.unconfirmed.push(confirm);
        core.renew_lease(true);
    }

    pub(super) fn remove(&mut self, core: &mut Client) {
        self.count -= 1;
        self.unconfirmed.retain(|confirm| !confirm.is_closed());
        core.renew_lease(self.count > 0);
    }

    pub(super) fn publish(&self, until: Option<Instant>) {
        if self.count > 0 {
            let is_shorter = |end: &mut _| until < std::mem::replace(end, until);
            self.end.send_if_modified(is_shorter);
        }
    }

    /// Answers the new holders, once the published lease is fresh or the session has ended.
    pub(super) fn confirm(&mut self, now: Instant, core: &Client) {
        if let ConnectionState::Over(_) = core.state() {
            self.unconfirmed.clear();
        } else if !self.unconfirmed.is_empty() && core.has_fresh_lease(now) {
            for confirm in self.unconfirmed.drain(..) {
                let _ = confirm.send(());
            }
        }
    }
}
