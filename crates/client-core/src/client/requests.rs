//! Queues and sends the caller's requests.

use super::closing::creates_ephemeral;
use super::connection::termination_error;
use super::{Client, Closing};
use crate::ClientError;
use crate::api::{ConnectionState, Output, Ticket};
use crate::config::Auth;
use crate::link::Phase;
use crate::outgoing::{encode, prepare};
use crate::pending::{Purpose, Queued};
use crate::request::ClientRequest;
use crate::watches::Table;
use alloc::borrow::Cow;
use alloc::vec::Vec;
use zk_proto::{AuthPacket, Request, WatcherType, Xid};
use zk_types::Instant;

impl Client {
    /// Calls `is_unwanted` for each request that still waits for a connection, and forgets those
    /// for which it returns true. They are never sent, and get no [`Output::Reply`]. So
    /// tell whoever waits for one, such as a recipe, yourself.
    pub fn withdraw(&mut self, is_unwanted: impl FnMut(Ticket) -> bool) {
        self.pending.withdraw(is_unwanted);
    }

    pub(super) fn on_request(&mut self, now: Instant, ticket: Ticket, request: &ClientRequest) {
        // A reused ticket would give one request's reply or events to another. Rising tickets need
        // no search.
        let is_in_use = Some(ticket) <= self.highest_ticket
            && (self.pending.has_ticket(ticket) || self.watches.has_ticket(ticket));
        assert!(
            !is_in_use,
            "{ticket:?} is in use; give each request a new ticket"
        );
        self.highest_ticket = self.highest_ticket.max(Some(ticket));
        let limit = self.config.requests_max;
        let prepared = if let Phase::Terminated(end) = self.phase {
            Err(termination_error(end))
        } else if self.closing != Closing::No {
            Err(ClientError::Closed)
        } else if self.pending.len() >= limit {
            Err(ClientError::TooManyRequests { limit })
        } else {
            prepare(&self.chroot, self.config.frame_bytes_max, ticket, request)
        };
        match prepared {
            Err(error) => self.fail_request(ticket, error),
            Ok(queued) => {
                self.session.may_own_nodes |= creates_ephemeral(request);
                self.submit(now, queued);
            }
        }
    }

    pub(super) fn fail_request(&mut self, ticket: Ticket, error: ClientError) {
        self.outputs.push_back(Output::Reply {
            ticket,
            zxid: None,
            result: Err(error),
        });
    }

    /// Sends a request, or lets it wait for the next connection.
    pub(super) fn submit(&mut self, now: Instant, queued: Queued) {
        match self.phase {
            Phase::Up { .. } if self.can_send() => self.transmit_safely(now, queued),
            Phase::Up { .. }
            | Phase::Waiting { .. }
            | Phase::Connecting { .. }
            | Phase::Handshaking { .. } => {
                self.pending.enqueue(queued);
            }
            Phase::Terminated(_) => unreachable!("a terminated client submits no requests"),
        }
    }

    /// Whether requests need not wait on an open connection.
    pub(super) fn can_send(&self) -> bool {
        self.sasl_exchange.is_none() && !self.mixed.is_asking()
    }

    pub(super) fn on_auth(&mut self, now: Instant, auth: Auth) {
        if self.config.auths.contains(&auth) {
            return;
        }
        // On a new connection, other credentials are sent only after SASL has completed.
        let is_open =
            matches!(self.phase, Phase::Up { .. }) && self.state != ConnectionState::Connecting;
        if auth.is_sasl() {
            // A connection has only one SASL user, so the new credentials replace the old ones.
            self.config.auths.retain(|known| !known.is_sasl());
            if is_open {
                self.begin_exchange(now, self.state);
            }
        } else if is_open {
            self.send_auth(now, &auth);
            zk_types::mutant!("added-login-is-not-repeated", return);
        }
        self.config.auths.push(auth);
    }

    pub(super) fn send_auth(&mut self, now: Instant, auth: &Auth) {
        let mut frame = Vec::new();
        Request::Auth(AuthPacket {
            scheme: Some(Cow::Borrowed(&auth.scheme)),
            auth: Some(Cow::Borrowed(&auth.auth)),
        })
        .encode(Xid::AUTH, &mut frame);
        self.send(now, frame);
    }

    pub(super) fn on_unwatch(&mut self, now: Instant, ticket: Ticket) {
        match self.watches.forget(ticket) {
            Some((table, path)) => self.unwatch_if_idle(now, table, &path),
            None => self.pending.forget(ticket),
        }
    }

    /// Removes a persistent watch from the server when its last listener is gone.
    pub(super) fn unwatch_if_idle(&mut self, now: Instant, table: Table, path: &str) {
        match table.removal_type() {
            Some(kind) if !self.mixed.has_one_mode() => {
                if !self.is_wanted(table, path) {
                    // Before 3.9, Apache removes a persistent watch only with all others on its
                    // path.
                    let has_others = self.is_watched(path);
                    self.unwatch(now, if has_others { kind } else { WatcherType::Any }, path);
                }
            }
            Some(_) | None => self.unwatch_left_over(now, path),
        }
    }

    /// Removes a persistent watch that stayed on the server for the sake of other watches.
    pub(super) fn unwatch_left_over(&mut self, now: Instant, path: &str) {
        if self.mixed.may_be_left_over(path) && !self.is_watched(path) {
            self.unwatch(now, WatcherType::Any, path);
        }
    }

    fn is_wanted(&self, table: Table, path: &str) -> bool {
        self.watches.contains(table, path) || self.pending.will_watch(table, path)
    }

    fn is_watched(&self, path: &str) -> bool {
        let is_set = |table| self.watches.contains(table, path);
        let is_coming = |table| self.pending.will_watch(table, path);
        Table::ALL.into_iter().any(is_set)
            || Table::ALL.into_iter().any(is_coming)
            || self.has_config_watch(path)
    }

    fn unwatch(&mut self, now: Instant, kind: WatcherType, path: &str) {
        if let (Phase::Up { .. }, Closing::No) = (self.phase, self.closing) {
            let request = Request::RemoveWatches {
                path: Some(Cow::Borrowed(path)),
                kind,
            };
            let path = path.into();
            self.submit(now, encode(&request, Purpose::Unwatch { kind, path }));
        }
    }

    pub(super) fn transmit(&mut self, now: Instant, queued: Queued) {
        let frame = self.pending.send(now, queued);
        self.send(now, frame);
    }

    pub(super) fn send(&mut self, now: Instant, frame: Vec<u8>) {
        let Phase::Up { last_sent, .. } = &mut self.phase else {
            unreachable!("frames are sent only while connected");
        };
        *last_sent = now;
        self.outputs.push_back(Output::Send(frame));
    }
}
