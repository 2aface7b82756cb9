//! The sessions in which recipes go on after their client's session has expired. They share one at
//! a time, because servers limit the connections per address.

use super::{Client, Shared};
use crate::lock;
use client_core::ConnectionState;
use std::sync::{Arc, Weak};

/// What a client shares with its successors.
#[derive(Debug, Default)]
pub(super) struct Successors {
    /// Weak, so that the session closes with its last recipe.
    latest: Weak<Shared>,
    is_closed: bool,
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

    /// Allows no further successor, and returns the present one.
    pub(crate) fn end_succession(&self) -> Option<Client> {
        let mut successors = lock(&self.shared.successors);
        successors.is_closed = true;
        successors.latest.upgrade().map(|it| self.view_of(it))
    }
}
