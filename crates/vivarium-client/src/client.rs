//! The handle on a client.

mod origin;
mod reads;
mod servers;
mod trees;
mod updates;
#[cfg(feature = "json")]
pub(crate) mod values;
mod watching;
mod writes;

pub(crate) use self::writes::path_of;

use self::origin::Origin;
use crate::below;
use crate::driver::{Answer, Command, Known, Listen, Session};
use crate::error::{Error, OpenError};
use crate::fault::{Reason, ServerFault};
use crate::observe::{observe, subject};
use crate::runtime::Handle;
use crate::status::{self, Status};
use crate::{ConnectSettings, Events, Tls, Watch};
use client_core::{
    Auth, Chroot, ClientError, ClientRequest, ConnectionState, End, PageEnd, Response,
};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot, watch};
use zk_types::{Stat, ZnodePath};

/// A handle on one session. Clones share it; when the last is gone, the session is closed.
///
/// Requests are sent in the order in which they are first polled and answered in that order, as
/// many at once as [`ConnectSettings::requests_max`]. Without a connection they wait for the next
/// connection. The version `None` stands for any version. A failed method returns an [`Error`] with the path;
/// [`Error::is_outcome_unknown`] tells whether the request may have been done.
#[derive(Clone, Debug)]
pub struct Client {
    commands: mpsc::Sender<Command>,
    known: watch::Receiver<Known>,
    /// The root of this handle's paths, below the chroot of the connection string.
    root: Chroot,
    repeats_reads: bool,
    tls: Option<Tls>,
    origin: Arc<Origin>,
}

/// A node that was created.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Created {
    /// Its path, number included.
    pub path: String,
    /// Its Stat.
    pub stat: Stat,
}

/// What a node holds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Node {
    /// Its data; null data is empty.
    pub data: Vec<u8>,
    /// Its Stat.
    pub stat: Stat,
}

/// The children of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Children {
    /// The children's names, in no particular order.
    pub names: Vec<String>,
    /// The parent's Stat.
    pub stat: Stat,
}

/// Some of the children of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChildrenPage {
    /// The children's names, the latest child first. Pages do not overlap.
    pub names: Vec<String>,
    /// The parent's Stat as of this page.
    pub stat: Stat,
    /// The position of the next page, `None` behind the last.
    pub end: Option<PageEnd>,
}

impl Client {
    /// Begins a session with one of the servers of `addresses`, such as `zk1:2181,zk2:2181/app`. Fails as soon
    /// as every server was tried in vain, and names the reason for each server. The client runs as a task of the
    /// current [runtime](crate::runtime), which is tokio by default.
    ///
    /// # Errors
    /// See [`OpenError`].
    pub async fn open(
        addresses: &str,
        settings: impl Into<ConnectSettings>,
    ) -> Result<Self, OpenError> {
        let settings = settings.into();
        let connect_within = settings.connect_within;
        let client = Client::start(addresses, settings)?;
        match client
            .runtime()
            .timeout(connect_within, client.connected())
            .await
        {
            Some(connected) => connected.map(|()| client),
            None => Err(OpenError::Unserved(client.faults().await)),
        }
    }

    /// As [`Client::open`], but connects in the background and never stops trying, for programs that may start before
    /// their ensemble. Requests wait for the connection.
    ///
    /// # Errors
    /// [`OpenError::Address`] and [`OpenError::SessionTimeout`].
    ///
    /// # Panics
    /// Outside a [runtime](crate::runtime): such a program uses [`crate::BlockingClient::start`].
    pub fn start(addresses: &str, settings: impl Into<ConnectSettings>) -> Result<Self, OpenError> {
        Client::launch(addresses, settings.into())
    }

    /// Another handle on the session, which sees `path` as the root of the tree. A part of a program can so be
    /// kept in its own part of the tree.
    #[must_use]
    pub fn below(&self, path: &ZnodePath) -> Self {
        let path = self.root.add(path.as_str());
        let path = ZnodePath::parse(&path).expect("paths below a path are paths");
        Client {
            root: Chroot::new(Some(path)),
            ..self.clone()
        }
    }

    /// Waits until a server serves the client. Fails as soon as every server was tried in vain; the client itself
    /// goes on trying. Servers that start, elect a leader or are slow get three seconds.
    ///
    /// # Errors
    /// See [`OpenError`].
    pub async fn connected(&self) -> Result<(), OpenError> {
        let runtime = self.runtime();
        let (mut known, start) = (self.known.clone(), runtime.now());
        let mut may_serve_soon = false;
        loop {
            let is_decided = |known: &Known| {
                let is_fruitless = known.untried == 0 && !may_serve_soon;
                is_fruitless || known.session.state != ConnectionState::Connecting
            };
            let decided = runtime.timeout(SILENCE, known.wait_for(is_decided)).await;
            // The guard in the result would keep this future from moving between threads.
            let decided = decided.map(|known| known.map(|known| known.session.state));
            let is_early = runtime.now() - start < PATIENCE;
            let is_silent = decided.is_none();
            let state = match decided {
                Some(Ok(state)) => state,
                Some(Err(_)) => ConnectionState::Over(End::Closed),
                None => ConnectionState::Connecting,
            };
            match state {
                ConnectionState::Connected | ConnectionState::ConnectedReadOnly => return Ok(()),
                ConnectionState::Over(end) => return Err(end.into()),
                ConnectionState::Connecting
                    if is_silent && (is_early || !self.is_last_silent().await) => {}
                ConnectionState::Connecting => {
                    let faults = self.faults().await;
                    may_serve_soon = faults
                        .iter()
                        .any(|fault| matches!(fault.reason, Reason::NoQuorum | Reason::TurnedAway));
                    if !may_serve_soon || !is_early {
                        return Err(OpenError::Unserved(faults));
                    }
                }
            }
        }
    }

    /// Whether the attempt at the last server has no chance: a slow server answers `srvr` at least.
    async fn is_last_silent(&self) -> bool {
        let (untried, server) = {
            let known = self.known.borrow();
            (known.untried, known.session.server.clone())
        };
        match (untried, server) {
            (0, _) => true,
            (1, Some(server)) => {
                Status::ask(self.runtime(), &server, self.tls.as_ref()).await == Status::Silent
            }
            _ => false,
        }
    }

    /// Why servers do not serve the client: an entry for each server that was tried since the last connection, or
    /// since the start. A server that closed the connection is asked for its state.
    pub async fn faults(&self) -> Vec<ServerFault> {
        let Known {
            session,
            mut faults,
            ..
        } = self.known.borrow().clone();
        let is_new = |server: &String| faults.iter().all(|fault| fault.server != *server);
        if session.state == ConnectionState::Connecting
            && let Some(server) = session.server.filter(is_new)
        {
            let reason = Reason::NoAnswer;
            faults.push(ServerFault { server, reason });
        }
        status::explain(self.runtime(), faults, self.tls.as_ref()).await
    }

    /// The current state of the session.
    pub fn session(&self) -> Session {
        self.known.borrow().session.clone()
    }

    /// The events from now on: changes of the session's state, and the events of its watches.
    pub async fn events(&self) -> Events {
        let (sender, receiver) = mpsc::channel(Watch::EVENTS_MAX);
        // Without a task there are no events, and the stream ends at once.
        let _ = self.commands.send(Command::Events(sender)).await;
        Events::new(receiver, self.root.clone())
    }

    /// Proves an identity on this connection and on all later connections, also those of [`Client::new_session`]. A
    /// refusal ends the session. The scheme `sasl` takes `user:password` and proves the user by DIGEST-MD5.
    pub async fn add_auth(&self, scheme: &str, auth: &[u8]) {
        let auth = Auth {
            scheme: scheme.to_owned(),
            auth: auth.to_vec(),
        };
        self.origin.note(&auth);
        // Without a task the session is over, which the next request will tell.
        let _ = self.commands.send(Command::AddAuth(auth)).await;
    }

    /// Ends the session, and waits until the server knows or cannot be told.
    pub async fn close(&self) {
        let mut known = self.known.clone();
        // Without a task the session is over already.
        let _ = self.commands.send(Command::Close).await;
        let is_over = |known: &Known| matches!(known.session.state, ConnectionState::Over(_));
        let _ = known.wait_for(is_over).await;
    }

    async fn ask(
        &self,
        operation: &'static str,
        path: &str,
        request: ClientRequest,
    ) -> Result<Response, Error> {
        let answer = self.exchange(request, Listen::No);
        let answer = observe(operation, path, answer).await;
        answer.result.map_err(|cause| Error {
            operation,
            path: path.to_owned(),
            cause,
        })
    }

    async fn ask_and_watch(
        &self,
        operation: &'static str,
        path: &str,
        request: ClientRequest,
    ) -> Result<(Response, Watch), Error> {
        let answer = self.exchange(request, Listen::Yes);
        let Answer { result, watch } = observe(operation, path, answer).await;
        match result {
            Ok(response) => Ok((response, watch.expect("a watch was asked for"))),
            Err(cause) => Err(Error {
                operation,
                path: path.to_owned(),
                cause,
            }),
        }
    }

    /// Another handle on the session, which repeats a read when the connection is lost before the answer. Writes
    /// are not repeated, because the lost one may have been done: see [`Error::is_outcome_unknown`].
    #[must_use]
    pub fn repeating_reads(&self) -> Self {
        Client {
            repeats_reads: true,
            ..self.clone()
        }
    }

    /// As the public methods, for a request that may set a watch.
    pub(crate) async fn perform(&self, request: ClientRequest) -> Answer {
        let sets_watch = matches!(
            request,
            ClientRequest::Exists { watch: Some(_), .. }
                | ClientRequest::GetData { watch: Some(_), .. }
                | ClientRequest::GetChildren { watch: Some(_), .. }
                | ClientRequest::AddWatch { .. }
        );
        let listen = if sets_watch { Listen::Yes } else { Listen::No };
        let (operation, path) = subject(&request);
        let path = path.to_owned();
        observe(operation, &path, self.exchange(request, listen)).await
    }

    /// Waits until the client is connected, or its session is over.
    pub(crate) async fn first_state(&self) -> ConnectionState {
        let mut known = self.known.clone();
        let known = known
            .wait_for(|known| known.session.state != ConnectionState::Connecting)
            .await;
        known.map_or(ConnectionState::Over(End::Closed), |known| {
            known.session.state
        })
    }

    pub(crate) fn runtime(&self) -> &Handle {
        &self.origin.runtime
    }

    /// The time, and until when the session lives for certain.
    pub(crate) fn certainty(&self) -> (zk_types::Instant, Option<zk_types::Instant>) {
        let known = self.known.borrow();
        (known.clock.now(), known.certain_until)
    }

    async fn exchange(&self, mut request: ClientRequest, listen: Listen) -> Answer {
        below::widen(&self.root, &mut request);
        while self.repeats_reads && request.is_read() {
            let answer = self.exchange_once(request.clone(), listen).await;
            if !matches!(answer.result, Err(ClientError::ConnectionLoss)) {
                return answer;
            }
        }
        self.exchange_once(request, listen).await
    }

    /// A runtime that shuts down ends the task. The outcome of requests that the task had taken is unknown.
    async fn exchange_once(&self, request: ClientRequest, listen: Listen) -> Answer {
        let (answer, answered) = oneshot::channel();
        let gone = |error| Answer {
            result: Err(error),
            watch: None,
        };
        let command = Command::Request {
            request,
            listen,
            answer,
        };
        if self.commands.send(command).await.is_err() {
            return gone(ClientError::Closed);
        }
        let Ok(mut answer) = answered.await else {
            return gone(ClientError::ConnectionLoss);
        };
        if let Ok(response) = &mut answer.result {
            below::narrow(&self.root, response);
        }
        answer.watch = answer.watch.map(|watch| watch.below(&self.root));
        answer
    }
}

fn node(response: Response) -> Node {
    let Response::Data { data, stat } = response else {
        mismatch()
    };
    Node {
        data: data.unwrap_or_default(),
        stat,
    }
}

fn children(response: Response) -> Children {
    let Response::Children { names, stat } = response else {
        mismatch()
    };
    Children { names, stat }
}

/// `client-core` decodes a reply by the request it answers.
fn mismatch() -> ! {
    unreachable!("a reply that is no answer to its request")
}

const SILENCE: Duration = Duration::from_secs(1);
const PATIENCE: Duration = Duration::from_secs(3);
