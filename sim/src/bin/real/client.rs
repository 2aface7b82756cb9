//! A `client-core` client on a real socket, whose traffic is captured.

use client_core::{
    Auth, Client, ClientConfig, ClientRequest, ConnectionState, End, EventKind, Input, Output,
    Roster, Ticket, Unreachable,
};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;
use sim::real::{Blob, Chunk, Conversation, Sender, SentRequest};
use sim::{Ask, Line, Micros};
use sim_script::bound::Bound;
use sim_script::names::server_name;
use sim_script::scenario::print_request;
use std::collections::{BTreeMap, VecDeque};
use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;
use zk_types::Instant;

/// How long a client whose session is over waits before it opens another.
const NEW_SESSION_AFTER: Micros = 100_000;
const BUFFER_BYTES: usize = 64 * 1024;

/// The conversations of the clients, in a common order.
#[derive(Default)]
pub(crate) struct Capture {
    order: u64,
    pub(crate) conversations: Vec<Conversation>,
}

impl Capture {
    fn write(&mut self, conversation: usize, time: Micros, from: Sender, bytes: &[u8]) {
        self.order += 1;
        self.conversations[conversation].pieces.push(Chunk {
            order: self.order,
            time,
            from,
            bytes: Blob(bytes.to_vec()),
        });
    }
}

/// An event to log.
pub(crate) enum ClientEvent {
    /// What follows the client's name in the transcript.
    Text(String),
    /// A watch event, as a transcript shows it.
    Watch(String),
}

pub(crate) struct RealClient {
    index: usize,
    /// The servers that the client may use, with the addresses of their proxies.
    servers: Vec<(usize, SocketAddr)>,
    /// The only one of them that it uses for now.
    home: Option<usize>,
    /// The server of the latest connection.
    dialled: usize,
    machine: Client,
    /// The credentials that the scenario has added.
    logins: Vec<Auth>,
    timeout: Micros,
    socket: Option<TcpStream>,
    /// Whether the connection was cut, and the paused client has yet to notice.
    is_cut: bool,
    conversation: Option<usize>,
    unsent: VecDeque<u8>,
    next_ticket: u64,
    pending: usize,
    /// The requests that come from a scenario's lines.
    pub(crate) requests: BTreeMap<Ticket, SentRequest>,
    /// Requests that a server answered.
    pub(crate) answered: u64,
    /// How often it has had each watch event.
    pub(crate) seen: BTreeMap<String, u64>,
    paused_until: Micros,
    new_session_at: Option<Micros>,
    generation: u8,
    is_lost: bool,
    pub(crate) events: Vec<ClientEvent>,
}

impl RealClient {
    pub(crate) fn new(index: usize, servers: Vec<(usize, SocketAddr)>, timeout: Micros) -> Self {
        RealClient {
            machine: machine(index, 0, servers.len(), timeout),
            logins: Vec::new(),
            index,
            servers,
            timeout,
            home: None,
            dialled: 0,
            socket: None,
            is_cut: false,
            conversation: None,
            unsent: VecDeque::new(),
            next_ticket: 0,
            pending: 0,
            requests: BTreeMap::new(),
            answered: 0,
            seen: BTreeMap::new(),
            paused_until: 0,
            new_session_at: None,
            generation: 0,
            is_lost: false,
            events: Vec::new(),
        }
    }

    pub(crate) fn is_connected(&self) -> bool {
        self.machine.state() == ConnectionState::Connected
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.pending == 0
    }

    pub(crate) fn pause_until(&mut self, until: Micros) {
        self.paused_until = until;
    }

    /// Closes the connection. The client notices when it next runs.
    pub(crate) fn cut(&mut self) {
        if self.socket.is_some() {
            self.disconnect();
            self.is_cut = true;
        }
    }

    /// Restricts this and later sessions to one server; `None` allows all servers again.
    pub(crate) fn point_at(&mut self, home: Option<usize>, now: Micros, capture: &mut Capture) {
        if std::mem::replace(&mut self.home, home) == home {
            return;
        }
        let names = Vec::from_iter((0..self.servers.len()).map(server_name));
        // A roster numbers the servers in the order in which it first sees them.
        let mut roster = Roster::new(&names);
        if let Some(home) = home {
            roster.replace(&names[home..=home]);
        }
        self.machine.use_servers(Instant::from_micros(now), &roster);
        self.apply_outputs(false, now, capture);
    }

    /// Records that the current connection stayed open until the end of the run.
    pub(crate) fn mark_open(&self, capture: &mut Capture) {
        if let (true, Some(conversation)) = (self.is_connected(), self.conversation) {
            capture.conversations[conversation].is_open = true;
        }
    }

    /// Whether it is running, and has or will get a session.
    pub(crate) fn can_execute(&self, now: Micros) -> bool {
        self.new_session_at.is_none() && self.paused_until <= now
    }

    pub(crate) fn execute(&mut self, ask: &Ask, line: &Line, now: Micros, capture: &mut Capture) {
        if !self.can_execute(now) {
            return;
        }
        let ticket = Ticket(self.next_ticket);
        // The requests of a seed have no lines, and are too many to read.
        if line.number > 0 {
            let request = SentRequest {
                line: line.clone(),
                text: print_request(ask).unwrap_or_else(|_| "a request".to_owned()),
                sent_at: now,
                reply: None,
            };
            self.requests.insert(ticket, request);
        }
        match ask {
            Ask::Request(request) => self.ask(request.clone(), now, capture),
            Ask::Close => {
                self.next_ticket += 1;
                // The client's next state shows the outcome.
                self.record_reply(ticket, now, "closing".to_owned());
                self.handle(Input::Close, now, capture);
            }
            Ask::Auth(login) => {
                self.next_ticket += 1;
                self.record_reply(ticket, now, "authenticating".to_owned());
                let auth = Auth {
                    scheme: "digest".to_owned(),
                    auth: login.clone(),
                };
                self.logins.push(auth.clone());
                self.handle(Input::AddAuth(auth), now, capture);
            }
        }
    }

    fn record_reply(&mut self, ticket: Ticket, now: Micros, reply: String) {
        if let Some(request) = self.requests.get_mut(&ticket) {
            let text = format!("{} -> {reply}", request.text);
            self.events.push(ClientEvent::Text(text));
            request.reply = Some((now, reply));
        }
    }

    pub(crate) fn ask(&mut self, request: ClientRequest, now: Micros, capture: &mut Capture) {
        let ticket = Ticket(self.next_ticket);
        self.next_ticket += 1;
        self.pending += 1;
        self.handle(Input::Request { ticket, request }, now, capture);
    }

    /// Reads received bytes, sends waiting bytes, and handles due timers.
    pub(crate) fn poll(&mut self, now: Micros, capture: &mut Capture) {
        if self.paused_until > now {
            return;
        }
        if std::mem::take(&mut self.is_cut) {
            self.handle(Input::Closed, now, capture);
        }
        if self.new_session_at.is_some_and(|at| at <= now) {
            self.begin_new_session(now, capture);
        }
        self.receive(now, capture);
        self.flush();
        let deadline = self.machine.next_deadline();
        if self.new_session_at.is_none() && deadline.is_some_and(|at| at.as_micros() <= now) {
            self.handle(Input::Timeout, now, capture);
        }
    }

    pub(crate) fn start(&mut self, now: Micros, capture: &mut Capture) {
        self.handle(Input::Timeout, now, capture);
    }

    fn begin_new_session(&mut self, now: Micros, capture: &mut Capture) {
        self.disconnect();
        self.new_session_at = None;
        self.generation = self.generation.wrapping_add(1);
        self.pending = 0;
        let servers = self.servers.len();
        self.machine = machine(self.index, self.generation, servers, self.timeout);
        for auth in self.logins.clone() {
            self.handle(Input::AddAuth(auth), now, capture);
        }
        let home = self.home.take();
        self.point_at(home, now, capture);
        self.handle(Input::Timeout, now, capture);
    }

    fn receive(&mut self, now: Micros, capture: &mut Capture) {
        let mut buffer = [0; BUFFER_BYTES];
        while let (Some(socket), Some(conversation)) = (&mut self.socket, self.conversation) {
            match socket.read(&mut buffer) {
                Ok(length) if length > 0 => {
                    let bytes = &buffer[..length];
                    capture.write(conversation, now, Sender::Server, bytes);
                    self.handle(Input::Bytes(bytes), now, capture);
                }
                Err(error) if is_retryable(&error) => return,
                Ok(_) | Err(_) => {
                    self.disconnect();
                    self.handle(Input::Closed, now, capture);
                }
            }
        }
    }

    fn flush(&mut self) {
        let Some(socket) = &mut self.socket else {
            return;
        };
        while !self.unsent.is_empty() {
            match socket.write(self.unsent.make_contiguous()) {
                Ok(length) => drop(self.unsent.drain(..length)),
                // The next read reports a broken connection.
                Err(_) => return,
            }
        }
    }

    fn handle(&mut self, input: Input<'_>, now: Micros, capture: &mut Capture) {
        let is_from_server = matches!(input, Input::Bytes(_));
        self.machine.handle(Instant::from_micros(now), input);
        self.apply_outputs(is_from_server, now, capture);
    }

    fn apply_outputs(&mut self, is_from_server: bool, now: Micros, capture: &mut Capture) {
        let mut bound = Bound::default();
        while let Some(output) = self.machine.poll_output() {
            bound.step();
            match output {
                Output::Connect { server } => {
                    let up = self.dial(server, capture);
                    let input = if up {
                        Input::Connected
                    } else {
                        Input::ConnectFailed
                    };
                    self.machine.handle(Instant::from_micros(now), input);
                }
                Output::Send(bytes) => {
                    if let Some(conversation) = self.conversation {
                        capture.write(conversation, now, Sender::Client, &bytes);
                        self.unsent.extend(bytes);
                        self.flush();
                    }
                }
                Output::Disconnect => self.disconnect(),
                Output::Reply {
                    ticket,
                    zxid,
                    result,
                } => {
                    self.record_reply(ticket, now, sim_engine::reply_text(&result));
                    self.answered += u64::from(zxid.is_some());
                    self.pending = self.pending.saturating_sub(1);
                }
                Output::State(state) => {
                    self.is_lost &= state != ConnectionState::Connected;
                    if matches!(state, ConnectionState::Over(_)) {
                        self.new_session_at = Some(now + NEW_SESSION_AFTER);
                    }
                    let text = describe_state(state, self.dialled, is_from_server);
                    self.events.push(ClientEvent::Text(text));
                }
                Output::ConnectionLost { server, loss } => {
                    let (server, _) = self.servers[server];
                    // Log only the first of a series of failed attempts.
                    if !std::mem::replace(&mut self.is_lost, true) {
                        let text = format!("lost {}: {loss:?}", server_name(server));
                        self.events.push(ClientEvent::Text(text));
                    }
                }
                Output::Event { event, .. } if event.kind != EventKind::None => {
                    let text = format!("sees {:?} {}", event.kind, event.path);
                    *self.seen.entry(text.clone()).or_default() += 1;
                    self.events.push(ClientEvent::Watch(text));
                }
                Output::Event { .. } | Output::WatchEnded { .. } => {}
            }
        }
    }

    fn dial(&mut self, server: usize, capture: &mut Capture) -> bool {
        // A proxy always accepts, and closes the connection if its server refuses.
        let (server, proxy) = self.servers[server];
        let socket = TcpStream::connect(proxy).and_then(|socket| {
            socket.set_nonblocking(true)?;
            socket.set_nodelay(true)?;
            Ok(socket)
        });
        let Ok(socket) = socket else { return false };
        self.socket = Some(socket);
        self.dialled = server;
        self.conversation = Some(capture.conversations.len());
        capture.conversations.push(Conversation {
            client: self.index,
            server,
            is_open: false,
            pieces: Vec::new(),
        });
        true
    }

    fn disconnect(&mut self) {
        self.socket = None;
        self.is_cut = false;
        self.conversation = None;
        self.unsent.clear();
    }
}

fn machine(index: usize, generation: u8, servers: usize, timeout: Micros) -> Client {
    let config = ClientConfig {
        session_timeout: Duration::from_micros(timeout),
        backoff_min: Duration::from_millis(20),
        backoff_max: Duration::from_millis(400),
        // As in the simulator, so that a scenario asks the same question in both.
        unreachable: match index % 2 {
            0 => Unreachable::GiveUp,
            _ => Unreachable::KeepTrying,
        },
        ..ClientConfig::new(servers)
    };
    let mut seed = [generation; 32];
    seed[0] = u8::try_from(index).unwrap_or(u8::MAX);
    Client::new(config, ChaCha8Rng::from_seed(seed))
}

fn describe_state(state: ConnectionState, server: usize, is_from_server: bool) -> String {
    let server = server_name(server);
    match state {
        ConnectionState::Connecting => "is connecting".into(),
        ConnectionState::Connected => format!("is connected to {server}"),
        ConnectionState::ConnectedReadOnly => format!("is connected read-only to {server}"),
        ConnectionState::Over(End::Expired) if is_from_server => "has an expired session".into(),
        ConnectionState::Over(End::Expired) => "has an expired session: it gave up".into(),
        ConnectionState::Over(End::Closed) => "has closed its session".into(),
        ConnectionState::Over(End::AuthFailed) => "was rejected".into(),
    }
}

fn is_retryable(error: &std::io::Error) -> bool {
    matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted)
}
