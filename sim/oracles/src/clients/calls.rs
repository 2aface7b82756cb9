//! Compares what the client library's caller sees with the wire. The oracles of the history read
//! only the wire, so they would accept a request or a result that the library has changed.

mod requests;
mod results;

use super::{Record, absolute, is_removal};
use crate::rule::Rule;
use crate::violation::Violation;
use client_core::{
    Auth, ClientError, ClientRequest, ConnectionState, End, EventKind, KeeperState, Ticket,
    WatchedEvent,
};
use sim_model::login::Login;
use sim_model::wire::{Exchange, FrameKind, Request, Tap};
use std::collections::BTreeSet;
use zk_types::ErrorCode;

/// The calls of one session.
#[derive(Clone, Debug)]
pub struct Calls {
    client: usize,
    chroot: &'static str,
    /// The session and its password's hash, once a server with a quorum has granted them.
    session: Option<(i64, u64)>,
    /// The credentials that were added or sent, apart from SASL's.
    credentials: BTreeSet<Vec<u8>>,
    /// Those that were sent on the current connection.
    presented: BTreeSet<Vec<u8>>,
    /// The writes that were sent, and have neither a reply nor a `ConnectionLoss`.
    open_writes: usize,
    last_answered: Option<Ticket>,
    state: ConnectionState,
    /// Whether the session event for that state is still to come.
    owes_event: bool,
}

impl Calls {
    pub fn new(client: usize, chroot: &'static str) -> Calls {
        Calls {
            client,
            chroot,
            session: None,
            credentials: BTreeSet::new(),
            presented: BTreeSet::new(),
            open_writes: 0,
            last_answered: None,
            state: ConnectionState::Connecting,
            owes_event: false,
        }
    }

    pub fn on_auth(&mut self, auth: &Auth) {
        if auth.scheme != "sasl" {
            self.credentials.insert(auth.auth.clone());
        }
    }

    /// The client has sent the tap's last frame.
    pub fn on_sent(&mut self, tap: &Tap) -> Result<(), Violation> {
        let last = &tap.frames.last().expect("it has sent a frame").what;
        if let FrameKind::Connect {
            session, password, ..
        } = *last
        {
            self.presented.clear();
            let is_own = self.session.is_none_or(|own| own == (session, password));
            return self.require(Rule::FaithfulRequest, is_own, || {
                "reconnects without its session or its password".to_owned()
            });
        }
        let (_, request) = last.request().expect("requests follow the handshake");
        if let Request::Login(login) = request
            && let Login::Packet { auth, .. } = &**login
        {
            self.credentials.insert(auth.clone());
            self.presented.insert(auth.clone());
        }
        if !request.is_from_application() {
            return Ok(());
        }
        self.open_writes += usize::from(request.is_write());
        let has_all = self.presented.len() == self.credentials.len();
        self.require(Rule::FaithfulRequest, has_all, || {
            format!("sends {} without its credentials", request.words())
        })
    }

    /// `exchange` is the next one of the caller's on the connection, if the result has a zxid.
    pub fn on_result(
        &mut self,
        record: &Record<'_>,
        exchange: Option<Exchange<'_>>,
    ) -> Result<(), Violation> {
        let (call, result, number) = (record.request, record.result, record.ticket.0);
        let is_write = !call.is_read()
            && !matches!(
                call,
                ClientRequest::RemoveWatches { .. } | ClientRequest::Reconfig { .. }
            );
        if is_write && (record.zxid.is_some() || *result == Err(ClientError::ConnectionLoss)) {
            self.require(Rule::LossCause, self.open_writes > 0, || {
                format!("reports an outcome of request {number}, which it has not sent")
            })?;
            self.open_writes -= 1;
        }
        let Some(zxid) = record.zxid else {
            let fits =
                matches!(result, Err(ClientError::TooLong { bytes, limit }) if bytes <= limit);
            return self.require(Rule::FaithfulRequest, !fits, || {
                format!("refuses request {number} as too long, although it fits")
            });
        };
        let Some(exchange) = exchange.filter(|it| it.zxid.cast_unsigned() == zxid.0) else {
            return self.require(Rule::FaithfulResult, false, || {
                format!("returned a result at {zxid} that is not the next reply")
            });
        };
        // Apache answers an unknown opcode out of turn.
        if *result != Err(ClientError::Server(ErrorCode::Unimplemented)) {
            let earlier = self.last_answered.replace(record.ticket);
            self.require(Rule::FaithfulRequest, earlier < Some(record.ticket), || {
                format!("has sent request {number} after a later one")
            })?;
        }
        let is_faithful = requests::is_sent_as(self.chroot, call, exchange.request);
        self.require(Rule::FaithfulRequest, is_faithful, || {
            format!(
                "has changed request {number}, to {}",
                exchange.request.words()
            )
        })?;
        let is_faithful = results::is_result_of(self.chroot, result, &exchange);
        self.require(Rule::FaithfulResult, is_faithful, || {
            format!("has changed the reply to {}", exchange.request.words())
        })
    }

    /// `tap` is that of the current connection.
    pub fn on_state(&mut self, state: ConnectionState, tap: Option<&Tap>) -> Result<(), Violation> {
        let grant = tap.and_then(|tap| tap.frames.get(1));
        let is_true = match (state, grant.map(|frame| &frame.what)) {
            (ConnectionState::Connecting | ConnectionState::Over(_), _) => true,
            (
                _,
                Some(&FrameKind::Connected {
                    session,
                    password,
                    read_only,
                    ..
                }),
            ) => {
                if !read_only {
                    self.session = Some((session, password));
                }
                session != 0 && read_only == (state == ConnectionState::ConnectedReadOnly)
            }
            (ConnectionState::Connected | ConnectionState::ConnectedReadOnly, _) => false,
        };
        self.check_session_event()?;
        (self.state, self.owes_event) = (state, true);
        self.require(Rule::FaithfulEvent, is_true, || {
            format!("reports {state:?}, which its server has not granted")
        })
    }

    pub fn on_event(&mut self, event: &WatchedEvent, taps: &[Tap]) -> Result<(), Violation> {
        let expected = match self.state {
            ConnectionState::Connecting => KeeperState::Disconnected,
            ConnectionState::Connected => KeeperState::SyncConnected,
            ConnectionState::ConnectedReadOnly => KeeperState::ConnectedReadOnly,
            ConnectionState::Over(End::Expired) => KeeperState::Expired,
            ConnectionState::Over(End::AuthFailed) => KeeperState::AuthFailed,
            ConnectionState::Over(End::Closed) => KeeperState::Closed,
        };
        let has_cause = match (event.kind, event.zxid) {
            (EventKind::None, None) => std::mem::take(&mut self.owes_event),
            // W12 checks gaps, and W13 removals. The library derives a change of the children from
            // a creation or deletion without a zxid.
            (EventKind::None, Some(_)) | (EventKind::NodeChildrenChanged, None) => true,
            (kind, _) => is_removal(kind) || self.has_received(event, taps),
        };
        let is_true = has_cause && event.state == expected;
        self.require(Rule::FaithfulEvent, is_true, || {
            format!("reports {event:?}, which has not happened")
        })
    }

    fn has_received(&self, event: &WatchedEvent, taps: &[Tap]) -> bool {
        let own = taps.iter().filter(|tap| tap.client == self.client);
        let full_path = absolute(self.chroot, &event.path);
        let stated = event.zxid.map_or(-1, |zxid| zxid.0.cast_signed());
        own.flat_map(|tap| &tap.frames).rev().any(|frame| {
            matches!(&frame.what, FrameKind::Event { kind, path, zxid }
                if (*kind, *zxid) == (event.kind.code(), stated) && *path == full_path)
        })
    }

    /// After each input. `pending` is the number of requests that have not completed.
    pub fn check(
        &self,
        state: ConnectionState,
        is_connected: bool,
        pending: usize,
    ) -> Result<(), Violation> {
        self.check_session_event()?;
        let (rule, what) = if state != self.state {
            (Rule::FaithfulEvent, "has not reported its new state")
        } else if !is_connected && self.open_writes > 0 {
            let what = "has not reported that the outcome of a write is unknown";
            (Rule::LossCause, what)
        } else if matches!(state, ConnectionState::Over(_)) && pending > 0 {
            let what = "has ended without completing all requests";
            (Rule::SingleCompletion, what)
        } else {
            return Ok(());
        };
        self.require(rule, false, || what.to_owned())
    }

    fn check_session_event(&self) -> Result<(), Violation> {
        if !self.owes_event {
            return Ok(());
        }
        self.require(Rule::FaithfulEvent, false, || {
            format!("has given no session event for {:?}", self.state)
        })
    }

    fn require(
        &self,
        rule: Rule,
        holds: bool,
        what: impl FnOnce() -> String,
    ) -> Result<(), Violation> {
        rule.checked();
        if holds {
            return Ok(());
        }
        let name = sim_script::names::client_name(self.client);
        Err(rule
            .violated(format!("{name} {}", what()))
            .client(self.client))
    }
}
