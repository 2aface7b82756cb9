//! `load drive`: keeps a fixed number of requests in flight on each connection, and measures the
//! results.

use super::connection::{BUFFER_BYTES, Connection, connector};
use super::outcome::{Meter, Stats};
use super::work::{self, Kind, Mix};
use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use mio::{Events, Poll, Token};
use std::cell::Cell;
use std::collections::VecDeque;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::{Duration, Instant};
use xtask::codec;

#[derive(Args, Clone)]
pub(crate) struct Options {
    /// Client addresses, comma-separated; connections are assigned round-robin.
    #[arg(long, value_delimiter = ',', required = true)]
    pub(crate) servers: Vec<SocketAddr>,
    /// The servers' process IDs, for measuring their CPU time.
    #[arg(long, value_delimiter = ',')]
    pub(crate) pids: Vec<u32>,
    #[arg(long, default_value_t = 32)]
    pub(crate) connections: usize,
    /// Connect over TLS, trusting the CA in this file.
    #[arg(long)]
    pub(crate) ca: Option<PathBuf>,
    /// Requests in flight per connection.
    #[arg(long, default_value_t = 16)]
    pub(crate) depth: usize,
    /// The request mix: get, set, create, delete, multi and list, in percent.
    #[arg(long, default_value = "get=100")]
    pub(crate) mix: Mix,
    /// Bytes of a value.
    #[arg(long, default_value_t = 100)]
    pub(crate) value: usize,
    /// Nodes to read and change; missing nodes are created first.
    #[arg(long, default_value_t = 1_000)]
    pub(crate) nodes: u32,
    /// Requests per second; unlimited by default.
    #[arg(long)]
    pub(crate) rate: Option<u32>,
    /// How long to load before anything is counted, in milliseconds.
    #[arg(long, default_value_t = 1_000)]
    pub(crate) warm_up_ms: u64,
    /// How long to count, in milliseconds.
    #[arg(long, default_value_t = 5_000)]
    pub(crate) ms: u64,
}

/// How long a server may take to open a session.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(20);
pub(crate) const SESSION_MS: i32 = 40_000;
const CREATES_IN_FLIGHT: usize = 500;
const POLL_TIMEOUT: Duration = Duration::from_millis(100);
/// How often a rate-limited load checks for due requests.
const PACE_EVERY: Duration = Duration::from_millis(1);

/// Loads the servers, and prints the results.
pub(crate) fn run(options: &Options) -> Result<()> {
    let mut load = Load::connect(options)?;
    load.prepare()?;
    load.run_for(Duration::from_millis(options.warm_up_ms))?;
    load.stats = Stats::new()?;
    let meter = Meter::start(&options.pids)?;
    load.run_for(Duration::from_millis(options.ms))?;
    println!("{}", serde_json::to_string(&meter.stop(&load.stats)?)?);
    load.clear()
}

/// A connection, and its unanswered requests.
struct Client {
    connection: Connection,
    has_session: bool,
    in_flight: VecDeque<Instant>,
    xid: i32,
    created: u64,
    deleted: u64,
}

struct Load<'o> {
    options: &'o Options,
    poll: Poll,
    clients: Vec<Client>,
    value: Vec<u8>,
    rng: Cell<u64>,
    stats: Stats,
    refills_pipelines: bool,
}

/// The schedule of a rate-limited load.
struct Pace {
    interval: Duration,
    next: Instant,
    /// The connection that makes the next request.
    next_client: usize,
}

impl Pace {
    fn new(per_second: u32) -> Self {
        Pace {
            interval: Duration::from_secs(1) / per_second.max(1),
            next: Instant::now(),
            next_client: 0,
        }
    }

    /// The time at which the next request was due; `None` if no request is due. Latency counts from
    /// this time, so a request that is held up by a slow answer is charged for the delay, as its
    /// user would feel it.
    fn pop_due(&mut self, now: Instant) -> Option<Instant> {
        let due = self.next;
        (due <= now).then(|| {
            self.next += self.interval;
            due
        })
    }
}

impl<'o> Load<'o> {
    fn connect(options: &'o Options) -> Result<Self> {
        let poll = Poll::new()?;
        let tls = connector(options.ca.as_deref())?;
        let mut clients = Vec::new();
        for index in 0..options.connections.max(1) {
            let address = options.servers[index % options.servers.len()];
            let (tls, registry) = (tls.as_ref(), poll.registry());
            let mut connection =
                Connection::dial(address, tls, BUFFER_BYTES, registry, Token(index))?;
            codec::handshake(&mut connection.to_send, SESSION_MS);
            connection.flush()?;
            clients.push(Client {
                connection,
                has_session: false,
                in_flight: VecDeque::new(),
                xid: 0,
                created: 0,
                deleted: 0,
            });
        }
        let mut load = Load {
            options,
            poll,
            clients,
            value: work::value(options.value),
            rng: Cell::new(work::SEED),
            stats: Stats::new()?,
            refills_pipelines: false,
        };
        let deadline = Instant::now() + TIMEOUT;
        while !load.clients.iter().all(|client| client.has_session) {
            ensure!(Instant::now() < deadline, "a server opens no session");
            load.poll_once(Duration::from_millis(100))?;
        }
        Ok(load)
    }

    /// Creates the nodes that the load reads and changes; existing nodes stay.
    fn prepare(&mut self) -> Result<()> {
        let mix = &self.options.mix;
        let mut paths = vec![work::ROOT.to_owned()];
        if mix.has(Kind::List) {
            paths.push(work::list_path());
            paths.extend((0..work::CHILDREN).map(work::child_path));
        }
        self.create_all(paths.into_iter())?;
        let mut last = work::ROOT.to_owned();
        let mix = &self.options.mix;
        if [Kind::Get, Kind::Set, Kind::Multi]
            .iter()
            .any(|kind| mix.has(*kind))
        {
            last = work::node_path(self.options.nodes.saturating_sub(1), self.options.value);
            // Nodes are made in order: if the last node exists, the earlier nodes do too.
            if !self.exists(0, &last)? {
                let value = self.options.value;
                self.create_all(
                    (0..self.options.nodes).map(|number| work::node_path(number, value)),
                )?;
            }
        }
        // Wait until the znodes have reached every follower.
        for index in 0..self.clients.len().min(self.options.servers.len()) {
            let deadline = Instant::now() + TIMEOUT;
            while !self.exists(index, &last)? {
                ensure!(
                    Instant::now() < deadline,
                    "a server does not come to know {last}"
                );
            }
        }
        Ok(())
    }

    fn create_all(&mut self, paths: impl Iterator<Item = String>) -> Result<()> {
        for path in paths {
            self.send(0, Kind::Create, &path, Instant::now());
            if self.clients[0].in_flight.len() >= CREATES_IN_FLIGHT {
                self.await_replies()?;
            }
        }
        self.await_replies()
    }

    /// Deletes the znodes that the measured creates left behind, so that the next load starts from
    /// the same tree.
    fn clear(&mut self) -> Result<()> {
        for index in 0..self.clients.len() {
            while self.clients[index].deleted < self.clients[index].created {
                self.delete_own(index, Instant::now());
                if self.clients[index].in_flight.len() >= CREATES_IN_FLIGHT {
                    self.await_replies()?;
                }
            }
        }
        self.await_replies()
    }

    /// Deletes the oldest znode that this connection created.
    fn delete_own(&mut self, index: usize, due: Instant) {
        self.clients[index].deleted += 1;
        let path = work::unique_path(index, self.clients[index].deleted);
        self.send(index, Kind::Delete, &path, due);
    }

    fn exists(&mut self, index: usize, path: &str) -> Result<bool> {
        let before = self.stats.errors;
        self.send(index, Kind::Get, path, Instant::now());
        self.await_replies()?;
        Ok(self.stats.errors == before)
    }

    fn await_replies(&mut self) -> Result<()> {
        for client in &mut self.clients {
            client.connection.flush()?;
        }
        let deadline = Instant::now() + TIMEOUT;
        while self
            .clients
            .iter()
            .any(|client| !client.in_flight.is_empty())
        {
            ensure!(Instant::now() < deadline, "a server does not answer");
            self.poll_once(POLL_TIMEOUT)?;
        }
        Ok(())
    }

    fn run_for(&mut self, length: Duration) -> Result<()> {
        let until = Instant::now() + length;
        match self.options.rate.map(Pace::new) {
            Some(mut pace) => {
                while Instant::now() < until {
                    self.send_due(&mut pace)?;
                    self.poll_once(PACE_EVERY)?;
                }
            }
            None => {
                self.refills_pipelines = true;
                (0..self.clients.len()).try_for_each(|index| self.refill_pipeline(index))?;
                while Instant::now() < until {
                    self.poll_once(POLL_TIMEOUT)?;
                }
            }
        }
        self.refills_pipelines = false;
        // Requests still in flight have cost the servers CPU time, so they count too.
        self.await_replies()
    }

    fn poll_once(&mut self, timeout: Duration) -> Result<()> {
        let mut events = Events::with_capacity(1024);
        if let Err(error) = self.poll.poll(&mut events, Some(timeout)) {
            if error.kind() == std::io::ErrorKind::Interrupted {
                return Ok(());
            }
            bail!(error);
        }
        for event in &events {
            let index = event.token().0;
            loop {
                let more = self.clients[index].connection.fill()?;
                self.read_replies(index)?;
                if !more {
                    break;
                }
            }
            if self.refills_pipelines {
                self.refill_pipeline(index)?;
            }
            self.clients[index].connection.flush()?;
        }
        Ok(())
    }

    fn read_replies(&mut self, index: usize) -> Result<()> {
        let now = Instant::now();
        let client = &mut self.clients[index];
        while let Some(body) = client.connection.next_frame() {
            if !client.has_session {
                let timeout = codec::int(body, codec::TIMEOUT_OFFSET)
                    .context("a short answer to the first frame")?;
                ensure!(timeout > 0, "the server opens no session");
                client.has_session = true;
                continue;
            }
            let xid = codec::int(body, 0).context("an answer without a number")?;
            if xid < 0 {
                continue;
            }
            let code = codec::int(body, codec::ERROR_OFFSET).context("an answer without a code")?;
            let sent_at = client
                .in_flight
                .pop_front()
                .context("an answer to nothing")?;
            self.stats.errors += u64::from(code != 0);
            self.stats.record(sent_at, now);
        }
        Ok(())
    }

    fn refill_pipeline(&mut self, index: usize) -> Result<()> {
        while self.clients[index].in_flight.len() < self.options.depth {
            self.send_random(index, Instant::now());
        }
        self.clients[index].connection.flush()
    }

    /// Sends the due requests round-robin, skipping connections whose pipeline is full.
    fn send_due(&mut self, pace: &mut Pace) -> Result<()> {
        let now = Instant::now();
        let count = self.clients.len();
        let mut full = 0;
        while full < count {
            let index = pace.next_client;
            if self.clients[index].in_flight.len() < self.options.depth {
                let Some(due) = pace.pop_due(now) else { break };
                self.send_random(index, due);
                full = 0;
            } else {
                full += 1;
            }
            pace.next_client = (index + 1) % count;
        }
        let mut clients = self.clients.iter_mut();
        clients.try_for_each(|client| client.connection.flush())
    }

    /// Sends a random request from the mix.
    fn send_random(&mut self, index: usize, due: Instant) {
        let percent = work::random_below(&self.rng, 100);
        let mut kind = self.options.mix.pick(percent);
        let client = &mut self.clients[index];
        if kind == Kind::Delete && client.deleted == client.created {
            kind = Kind::Create;
        }
        let path = match kind {
            Kind::Get | Kind::Set | Kind::Multi => work::node_path(
                work::random_below(&self.rng, self.options.nodes),
                self.options.value,
            ),
            Kind::List => work::list_path(),
            Kind::Create => {
                client.created += 1;
                work::unique_path(index, client.created)
            }
            Kind::Delete => return self.delete_own(index, due),
        };
        self.send(index, kind, &path, due);
    }

    fn send(&mut self, index: usize, kind: Kind, path: &str, due: Instant) {
        let client = &mut self.clients[index];
        client.xid = client.xid.checked_add(1).unwrap_or(1);
        work::write(
            &mut client.connection.to_send,
            client.xid,
            kind,
            path,
            &self.value,
        );
        client.in_flight.push_back(due);
    }
}
