//! The I/O of one of the operator's processes: a client session and four-letter words. The operator
//! works on the first client's machine, so that machine's network faults hit the operator too.

use crate::environment::Environment;
use client_core::{
    Auth, Client, ClientConfig, ClientError, ClientRequest, ConnectionState, Input, Output,
    Response, Ticket,
};
use ops_core::members::Input as Answer;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;
use server_metrics::status::{ENSEMBLE_QUERY, EnsembleView};
use sim_environment::{ConnNumber, Micros, Port, Rng, Side, SocketEvent, SocketIo};
use sim_script::bound::Bound;
use sim_script::members::address;
use sim_script::policy::SUPER_LOGIN;
use std::time::Duration;
use zk_types::Instant;

/// Who the operator logs in as.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Login {
    Super,
    /// A user without permission to write `/zookeeper/config`.
    Ordinary,
}

/// Makes one call at a time, and answers it in bounded time.
#[derive(Clone, Debug)]
pub(super) struct Terminal {
    login: Login,
    session: Option<Session>,
    /// The call in progress, and when it times out.
    call: Option<(Call, Micros)>,
    answer: Option<Answer>,
    tickets: u64,
}

#[derive(Clone, Debug)]
enum Call {
    Connect,
    /// Ends with the reply to this ticket, or with the first error.
    Requests(Ticket),
    /// A request without a session, and the answer so far.
    Status(ConnNumber, &'static [u8], Vec<u8>),
}

#[derive(Clone, Debug)]
struct Session {
    client: Client,
    servers: Vec<usize>,
    conn: Option<ConnNumber>,
    is_connected: bool,
}

/// The client address of a server, as an operator types it.
pub(super) fn client_address(server: usize) -> String {
    format!("{}:2181", address(server))
}

impl Terminal {
    pub(super) fn new(login: Login) -> Terminal {
        Terminal {
            login,
            session: None,
            call: None,
            answer: None,
            tickets: 0,
        }
    }

    pub(super) fn login(&self) -> Login {
        self.login
    }

    /// Replaces the session by one at any of the comma-separated addresses.
    pub(super) fn connect(&mut self, addresses: &str, rng: &mut Rng, env: &mut Environment) {
        self.close(env);
        let servers: Vec<usize> = addresses.split(',').map(|one| resolve(one, env)).collect();
        let login = match self.login {
            Login::Super => SUPER_LOGIN,
            Login::Ordinary => "intern:password",
        };
        let settings = &env.settings;
        let config = ClientConfig {
            session_timeout: Duration::from_micros(settings.session_timeout.1),
            backoff_min: Duration::from_micros(settings.tick / 10),
            backoff_max: Duration::from_micros(settings.tick * 2),
            auths: vec![Auth {
                scheme: "digest".to_owned(),
                auth: login.into(),
            }],
            ..ClientConfig::new(servers.len())
        };
        self.session = Some(Session {
            client: Client::new(config, client_rng(rng)),
            servers,
            conn: None,
            is_connected: false,
        });
        self.begin_call(Call::Connect, env);
        self.handle(Input::Timeout, env);
    }

    /// Sends requests in the session. The answer is the data in the last reply.
    pub(super) fn request(&mut self, requests: Vec<ClientRequest>, env: &mut Environment) {
        let count = u64::try_from(requests.len()).expect("few requests");
        self.begin_call(Call::Requests(Ticket(self.tickets + count)), env);
        for request in requests {
            self.tickets += 1;
            let ticket = Ticket(self.tickets);
            self.handle(Input::Request { ticket, request }, env);
        }
    }

    /// Sends `srvr` on a connection of its own.
    pub(super) fn ask_status(&mut self, address: &str, env: &mut Environment) {
        let conn = dial(resolve(address, env), env);
        self.begin_call(Call::Status(conn, b"srvr", Vec::new()), env);
    }

    /// Asks for a server's view of the ensemble, on a connection of its own.
    pub(super) fn ask_ensemble(&mut self, address: &str, env: &mut Environment) {
        let conn = dial(resolve(address, env), env);
        self.begin_call(Call::Status(conn, ENSEMBLE_QUERY, Vec::new()), env);
    }

    /// Takes network events and due timers. Returns the answer once the call has ended.
    pub(super) fn poll(&mut self, inbox: &[SocketEvent], env: &mut Environment) -> Option<Answer> {
        for event in inbox {
            self.receive(event, env);
        }
        let now = env.queue.now();
        if self.client_deadline().is_some_and(|due| due <= now) {
            self.handle(Input::Timeout, env);
        }
        if self.call.as_ref().is_some_and(|(_, until)| *until <= now) {
            self.end_call(Answer::Failed("timed out".to_owned()), env);
        }
        self.answer.take()
    }

    pub(super) fn deadline(&self) -> Option<Micros> {
        let call = self.call.as_ref().map(|(_, until)| *until);
        call.into_iter().chain(self.client_deadline()).min()
    }

    /// Closes the session, as on a normal exit.
    pub(super) fn close(&mut self, env: &mut Environment) {
        self.handle(Input::Close, env);
        self.kill(env);
    }

    /// Drops all connections, as when the process is killed.
    pub(super) fn kill(&mut self, env: &mut Environment) {
        self.end_call(Answer::Timeout, env);
        self.answer = None;
        if let Some(conn) = self.session.take().and_then(|session| session.conn) {
            hang_up(conn, env);
        }
    }

    fn client_deadline(&self) -> Option<Micros> {
        Some(self.session.as_ref()?.client.next_deadline()?.as_micros())
    }

    fn begin_call(&mut self, call: Call, env: &Environment) {
        let timeout = match call {
            Call::Status(..) => 2 * env.settings.tick,
            Call::Connect | Call::Requests(_) => 8 * env.settings.tick,
        };
        self.call = Some((call, env.queue.now() + timeout + 1_000_000));
    }

    fn end_call(&mut self, answer: Answer, env: &mut Environment) {
        let Some((call, _)) = self.call.take() else {
            return;
        };
        if let Call::Status(conn, ..) = call {
            hang_up(conn, env);
        }
        self.answer = Some(answer);
    }

    fn receive(&mut self, event: &SocketEvent, env: &mut Environment) {
        if let Some((Call::Status(conn, request, text), _)) = &mut self.call
            && *conn == event.conn
        {
            match &event.io {
                SocketIo::Connected => env.net.send(*conn, Side::Dialler, request.to_vec()),
                SocketIo::Bytes(bytes) => text.extend_from_slice(bytes),
                SocketIo::Closed => {
                    let answer = if *request == ENSEMBLE_QUERY {
                        EnsembleView::from_frame(text).map(Answer::Ensemble)
                    } else {
                        let text = String::from_utf8_lossy(text).into_owned();
                        (!text.is_empty()).then_some(Answer::Answered(text))
                    };
                    let answer = answer.unwrap_or_else(|| Answer::Failed("no answer".to_owned()));
                    self.end_call(answer, env);
                }
                SocketIo::Sent(_) | SocketIo::Accepted(_) => {}
            }
            return;
        }
        let Some(session) = self.session.as_mut() else {
            return;
        };
        if session.conn != Some(event.conn) {
            return;
        }
        let input = match &event.io {
            SocketIo::Connected => {
                session.is_connected = true;
                Input::Connected
            }
            SocketIo::Bytes(bytes) => Input::Bytes(bytes),
            SocketIo::Closed => {
                session.conn = None;
                if session.is_connected {
                    Input::Closed
                } else {
                    Input::ConnectFailed
                }
            }
            SocketIo::Sent(_) | SocketIo::Accepted(_) => return,
        };
        self.handle(input, env);
    }

    fn handle(&mut self, input: Input<'_>, env: &mut Environment) {
        let Some(mut session) = self.session.take() else {
            return;
        };
        let now = Instant::from_micros(env.queue.now());
        session.client.handle(now, input);
        let mut bound = Bound::default();
        while let Some(output) = session.client.poll_output() {
            bound.step();
            match output {
                Output::Connect { server } => {
                    session.conn = Some(dial(session.servers[server], env));
                    session.is_connected = false;
                }
                Output::Send(bytes) => {
                    let conn = session.conn.expect("a client sends on an open connection");
                    env.net.send(conn, Side::Dialler, bytes);
                }
                Output::Disconnect => {
                    if let Some(conn) = session.conn.take() {
                        hang_up(conn, env);
                    }
                }
                Output::Reply { ticket, result, .. } => self.on_reply(ticket, result, env),
                Output::State(ConnectionState::Connected) => {
                    if let Some((Call::Connect, _)) = self.call {
                        self.end_call(Answer::Answered(String::new()), env);
                    }
                }
                Output::State(_)
                | Output::Event { .. }
                | Output::WatchEnded { .. }
                | Output::ConnectionLost { .. } => {}
            }
        }
        self.session = Some(session);
    }

    fn on_reply(
        &mut self,
        ticket: Ticket,
        result: Result<Response, ClientError>,
        env: &mut Environment,
    ) {
        let Some((Call::Requests(last), _)) = self.call else {
            return;
        };
        let answer = match result {
            Ok(Response::Data { data, .. }) if ticket == last => {
                Answer::Answered(String::from_utf8_lossy(&data.unwrap_or_default()).into_owned())
            }
            Ok(_) => return,
            Err(ClientError::Server(code)) => Answer::Rejected(code),
            Err(error) => Answer::Failed(error.to_string()),
        };
        self.end_call(answer, env);
    }
}

fn resolve(address: &str, env: &Environment) -> usize {
    let server = (0..env.settings.servers).find(|server| client_address(*server) == address);
    server.expect("members have the addresses of simulated servers")
}

fn dial(server: usize, env: &mut Environment) -> ConnNumber {
    let conn = env.net.dial(env.settings.servers, server, Port::Client);
    env.net.operator_conns.insert(conn);
    conn
}

fn hang_up(conn: ConnNumber, env: &mut Environment) {
    env.net.close(conn, Side::Dialler);
}

fn client_rng(rng: &mut Rng) -> ChaCha8Rng {
    let mut key = [0; 32];
    rng.fill(&mut key);
    ChaCha8Rng::from_seed(key)
}
