//! Takes a lock and follows a watch on a blocking socket, with one thread and no async runtime.
//!
//! ```text
//! cargo run -p recipes --example blocking -- 127.0.0.1:2181
//! ```
//!
//! It takes `/locks/config`, and prints the changes of `/config`. Once that znode is deleted, it
//! releases the lock and ends.

use client_core::{
    Acl, AddWatchMode, ChaCha8Rng, Client, ClientConfig, ClientError, ClientRequest, EventKind,
    Input, Instant, Output, Response, SeedableRng, Ticket, WatchedEvent, Watcher,
};
use recipes::{Ask, Claim, Contender, Driver, DriverInput, DriverOutput, Place, Standing};
use std::collections::{BTreeMap, VecDeque};
use std::error::Error;
use std::io::{self, ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

#[cfg_attr(test, allow(dead_code, reason = "a test calls `run`"))]
#[expect(clippy::print_stdout, reason = "this is the program's output")]
fn main() -> Result<(), Box<dyn Error>> {
    let servers = std::env::args()
        .nth(1)
        .ok_or("usage: blocking IP:PORT,...")?;
    let servers = servers.split(',').map(str::parse);
    let servers = servers.collect::<Result<_, _>>()?;
    run(servers, Duration::from_secs(10), |line| println!("{line}"))
}

/// Holds the lock and reports changes, until `/config` is deleted.
pub(crate) fn run(
    servers: Vec<SocketAddr>,
    session_timeout: Duration,
    mut report: impl FnMut(String),
) -> Result<(), Box<dyn Error>> {
    let mut program = Program::new(servers, session_timeout);
    while !program.holds() {
        if let Standing::Failed(error) = program.lock.recipe().standing() {
            return Err(error.into());
        } else if program.lock.is_over() {
            return Err("another client deleted the lock's znode".into());
        }
        program.step();
    }
    program.watch("/config")?;
    report("holds the lock, and watches /config".to_owned());
    // Ask before each piece of work: the lock is lost without any input when the lease runs out.
    while program.holds() {
        match program.events.pop_front() {
            None => program.step(),
            Some(event) if event.is_gap() => report("may have missed changes".to_owned()),
            Some(event) if event.kind == EventKind::NodeDeleted => return program.end(),
            Some(event) if event.kind == EventKind::None => {}
            Some(event) => report(format!("{} has changed", event.path)),
        }
    }
    program.end()?;
    Err("the lock was lost".into())
}

/// Limits a blocking call, so that it does not hold up the timers for long.
const BLOCKING_MAX: Duration = Duration::from_secs(1);

/// The program's only request. The lock's tickets follow it.
const OWN_REQUEST: Ticket = Ticket(0);

struct Program {
    session: Client,
    lock: Driver<Contender>,
    servers: Vec<SocketAddr>,
    socket: Option<TcpStream>,
    origin: std::time::Instant,
    last_ticket: Ticket,
    /// The lock's requests, while it expects their replies or events.
    asks: BTreeMap<Ticket, Ask>,
    /// The reply to [`OWN_REQUEST`], and the events of its watch.
    reply: Option<Result<Response, ClientError>>,
    events: VecDeque<WatchedEvent>,
}

impl Program {
    #[expect(clippy::disallowed_methods, reason = "this is the program's clock")]
    fn new(servers: Vec<SocketAddr>, session_timeout: Duration) -> Program {
        let mut config = ClientConfig::new(servers.len());
        config.session_timeout = session_timeout;
        let contender = Contender::new(Place {
            directory: "/locks/config".to_owned(),
            claim: Claim::Lock,
            // Two contenders with the same token would both hold the lock.
            token: format!("{:032x}", rand::random::<u128>()),
            data: b"blocking".to_vec(),
            acl: Acl::open().to_vec(),
        });
        Program {
            session: Client::new(config, ChaCha8Rng::from_seed(rand::random())),
            lock: Driver::new(contender, rand::random()),
            servers,
            socket: None,
            origin: std::time::Instant::now(),
            last_ticket: OWN_REQUEST,
            asks: BTreeMap::new(),
            reply: None,
            events: VecDeque::new(),
        }
    }

    /// On a machine that may be suspended, use a clock that counts that time too.
    fn now(&self) -> Instant {
        Instant::ZERO + self.origin.elapsed()
    }

    fn holds(&self) -> bool {
        (self.lock.recipe()).holds(self.now(), self.session.certain_until())
    }

    fn new_ticket(&mut self) -> Ticket {
        self.last_ticket.0 += 1;
        self.last_ticket
    }

    fn watch(&mut self, path: &str) -> Result<(), ClientError> {
        let request = ClientRequest::AddWatch {
            path: path.to_owned(),
            mode: AddWatchMode::Persistent,
            watcher: Watcher::Own,
        };
        let ticket = OWN_REQUEST;
        self.feed(Input::Request { ticket, request });
        loop {
            match self.reply.take() {
                Some(reply) => return reply.map(drop),
                None => self.step(),
            }
        }
    }

    /// Releases the lock, and closes the session.
    fn end(&mut self) -> Result<(), Box<dyn Error>> {
        self.lock.update(Contender::release);
        self.feed(Input::Timeout);
        while !self.lock.is_over() {
            self.step();
        }
        self.feed(Input::Close);
        while self.session.next_deadline().is_some() {
            self.step();
        }
        Ok(())
    }

    /// Waits for the socket, for a deadline, or for the end of the lease.
    fn step(&mut self) {
        let now = self.now();
        let lease_end = self.session.certain_until().filter(|end| now < *end);
        let deadlines = [
            self.session.next_deadline(),
            self.lock.next_deadline(),
            lease_end,
        ];
        let due = deadlines.into_iter().flatten().min().unwrap_or(now);
        // A socket refuses a timeout of zero.
        let wait = due.max(now).since(now).max(Duration::from_millis(1));
        let mut bytes = [0; 16_384];
        let read = |socket: &mut TcpStream| {
            socket.set_read_timeout(Some(wait))?;
            socket.read(&mut bytes)
        };
        match self.socket.as_mut().map(read) {
            None => std::thread::park_timeout(wait),
            Some(Ok(count @ 1..)) => self.feed(Input::Bytes(&bytes[..count])),
            Some(Err(error)) if is_harmless(&error) => {}
            Some(Ok(0) | Err(_)) => {
                self.socket = None;
                self.feed(Input::Closed);
            }
        }
        self.lock.handle(self.now(), DriverInput::Timeout);
        self.feed(Input::Timeout);
    }

    /// Passes an input to the session, and then all that follow from it. The session takes an input
    /// only when it has no outputs left.
    fn feed(&mut self, input: Input<'_>) {
        let mut next = Some(input);
        while let Some(input) = next.take().or_else(|| self.input_from_lock()) {
            self.session.handle(self.now(), input);
            while let Some(output) = self.session.poll_output() {
                next = self.carry_out(output).or(next);
            }
        }
        self.asks.retain(|_, ask| self.lock.expects(*ask));
    }

    fn input_from_lock(&mut self) -> Option<Input<'static>> {
        match self.lock.poll_output(self.now(), &mut self.session)? {
            DriverOutput::Request { ask, request } => {
                let ticket = self.new_ticket();
                self.asks.insert(ticket, ask);
                Some(Input::Request { ticket, request })
            }
            DriverOutput::Unwatch { ask } => {
                let (&ticket, _) = self.asks.iter().rfind(|(_, it)| **it == ask)?;
                Some(Input::Unwatch { ticket })
            }
            output => unreachable!("this version of recipes has no {output:?}"),
        }
    }

    /// Returns the result of a connection attempt.
    fn carry_out(&mut self, output: Output) -> Option<Input<'static>> {
        let now = self.now();
        match output {
            Output::Connect { server } => {
                self.socket = connect(self.servers[server]).ok();
                return Some(match self.socket {
                    Some(_) => Input::Connected,
                    None => Input::ConnectFailed,
                });
            }
            Output::Send(bytes) => {
                if let Some(socket) = &mut self.socket
                    && socket.write_all(&bytes).is_err()
                {
                    // Nothing may follow half a frame. The next read reports the end.
                    let _ = socket.shutdown(std::net::Shutdown::Both);
                }
            }
            Output::Disconnect => self.socket = None,
            Output::Reply { ticket, result, .. } => match self.asks.get(&ticket) {
                Some(&ask) => self.lock.handle(now, DriverInput::Answer { ask, result }),
                None if ticket == OWN_REQUEST => self.reply = Some(result),
                None => {}
            },
            Output::Event { event, watchers } => {
                for ticket in watchers {
                    let event = &event;
                    match self.asks.get(&ticket) {
                        Some(&ask) => self.lock.handle(now, DriverInput::Event { ask, event }),
                        None if ticket == OWN_REQUEST => self.events.push_back(event.clone()),
                        None => {}
                    }
                }
            }
            Output::WatchEnded { ticket } => {
                if let Some(&ask) = self.asks.get(&ticket) {
                    self.lock.handle(now, DriverInput::WatchEnded { ask });
                }
            }
            Output::State(_) | Output::ConnectionLost { .. } => {}
        }
        None
    }
}

fn connect(server: SocketAddr) -> io::Result<TcpStream> {
    let socket = TcpStream::connect_timeout(&server, BLOCKING_MAX)?;
    socket.set_nodelay(true)?;
    socket.set_write_timeout(Some(BLOCKING_MAX))?;
    Ok(socket)
}

fn is_harmless(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        ErrorKind::WouldBlock | ErrorKind::TimedOut | ErrorKind::Interrupted
    )
}
