//! The sessions in which recipes go on after their client's session has expired. They share one at
//! a time, because servers limit the connections per address.

use super::{Client, Shared};
use crate::lock;
use client_core::{ClientError, ConnectionState, End};
use std::sync::{Arc, Mutex, Weak};

/// What a client shares with its successors.
#[derive(Debug, Default)]
pub(super) struct Successors {
    /// Weak, so that the session closes with its last recipe.
    latest: Weak<Shared>,
    is_closed: bool,
    /// Those of the ended clients that this one replaces, while they are in use.
    inherited: Vec<Weak<Mutex<Successors>>>,
}

impl Client {
    /// The session that replaces this one, or `None` after [`Client::close`].
    pub(crate) fn next_session(&self) -> Option<Client> {
        let mut successors = lock(&self.shared.successors);
        if successors.is_closed {
            return None;
        }
        let is_usable = |latest: &Arc<Shared>| {
            let is_over = matches!(
                latest.driver.latest.borrow().session.state,
                ConnectionState::Over(_)
            );
            !is_over && !Arc::ptr_eq(latest, &self.shared)
        };
        let start = || self.another_session(self.runtime().clone(), self.shared.successors.clone());
        let latest = successors.latest.upgrade().filter(is_usable);
        let shared = latest.unwrap_or_else(start);
        successors.latest = Arc::downgrade(&shared);
        Some(self.view_of(shared))
    }

    /// Why recipes can go on neither in this session nor in a successor, if that is so.
    pub(crate) fn final_error(&self) -> Option<ClientError> {
        if let ConnectionState::Over(End::Closed | End::AuthFailed) = self.state() {
            return Some(self.end_cause());
        }
        let is_closed = lock(&self.shared.successors).is_closed;
        is_closed.then_some(ClientError::Closed)
    }

    /// The successors of a [`Client::new_session`]. They are its own, so that closing the old
    /// client does not end the recipes of the new one.
    pub(super) fn new_succession(&self) -> Arc<Mutex<Successors>> {
        let mut successors = Successors::default();
        if let ConnectionState::Over(_) = self.state() {
            successors.inherited = self.successions().iter().map(Arc::downgrade).collect();
        }
        Arc::new(Mutex::new(successors))
    }

    fn successions(&self) -> Vec<Arc<Mutex<Successors>>> {
        let own = &self.shared.successors;
        let successors = lock(own);
        let inherited = successors.inherited.iter().filter_map(Weak::upgrade);
        inherited.chain([Arc::clone(own)]).collect()
    }

    /// Allows no further successor, and returns the present ones, if there are any.
    pub(crate) fn end_succession(&self) -> Option<Vec<Client>> {
        let end = |successors: Arc<Mutex<Successors>>| {
            let mut successors = lock(&successors);
            successors.is_closed = true;
            successors.latest.upgrade().map(|it| self.view_of(it))
        };
        let present: Vec<Client> = self.successions().into_iter().filter_map(end).collect();
        (!present.is_empty()).then_some(present)
    }
}
