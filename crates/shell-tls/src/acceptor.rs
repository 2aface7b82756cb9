//! A thread that completes the TLS handshakes of accepted connections. They run outside the server
//! loop, because one costs as much as hundreds of requests, and some never finish.

use crate::established::{Established, EstablishedSink};
use crate::stream::Stream;
use mio::net::TcpStream;
use mio::{Events, Interest, Poll, Token, Waker};
use shell_core::{
    Accepts, ClientEncryption, Clock, Incoming, Listener, Mailbox, PeerEncryption, ServerEvent,
    TlsWarning,
};
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::panic;
use std::sync::mpsc::{self, Receiver, Sender, TryRecvError};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::Duration;
use tls::{Acceptor, Connector, HostLookup, Session, TlsError, is_tls};
use zk_types::Instant;

/// The connector for dials, which is replaced when the certificates change.
pub(crate) type SharedConnector = Arc<Mutex<Option<Connector>>>;

/// The certificates of the ports that one thread serves.
pub(crate) enum Certificates {
    Clients(ClientEncryption),
    Peers(PeerEncryption, SharedConnector),
}

impl Certificates {
    fn acceptor(&self) -> &Acceptor {
        match self {
            Certificates::Clients(clients) => clients.acceptor(),
            Certificates::Peers(peers, _) => peers.acceptor(),
        }
    }

    fn reload(&mut self) -> Option<Result<(), TlsError>> {
        match self {
            Certificates::Clients(clients) => clients.reload(),
            Certificates::Peers(peers, connector) => peers.reload().inspect(|_| {
                *connector.lock().unwrap_or_else(PoisonError::into_inner) = peers.connector();
            }),
        }
    }
}

pub(crate) struct AcceptorThread {
    incoming: Sender<(Incoming, Arc<[String]>)>,
    waker: Waker,
    thread: JoinHandle<()>,
}

impl AcceptorThread {
    pub(crate) fn start(
        certificates: Certificates,
        mailbox: &Mailbox,
        done: &EstablishedSink,
    ) -> io::Result<AcceptorThread> {
        let poll = Poll::new()?;
        let waker = Waker::new(poll.registry(), WAKER)?;
        let (sender, incoming) = mpsc::channel();
        let mut worker = Worker {
            poll,
            incoming,
            certificates,
            clock: Clock::start(),
            mailbox: mailbox.clone(),
            done: Arc::clone(done),
            pending: BTreeMap::new(),
            next_token: 0,
            lookups: Arc::new(()),
        };
        let thread = thread::Builder::new().name("handshakes".to_owned());
        Ok(AcceptorThread {
            incoming: sender,
            waker,
            thread: thread.spawn(move || worker.work())?,
        })
    }

    /// Takes over a connection until it is authenticated. `members` are the hosts of all known
    /// members.
    pub(crate) fn start_handshake(&self, incoming: Incoming, members: Arc<[String]>) {
        let sent = self.incoming.send((incoming, members));
        sent.expect("the thread outlives its sender");
        // This only fails if a wake-up is already pending.
        let _ = self.waker.wake();
    }

    pub(crate) fn close(self) {
        drop(self.incoming);
        let _ = self.waker.wake();
        if let Err(panic) = self.thread.join() {
            panic::resume_unwind(panic);
        }
    }
}

struct Worker {
    poll: Poll,
    incoming: Receiver<(Incoming, Arc<[String]>)>,
    certificates: Certificates,
    clock: Clock,
    mailbox: Mailbox,
    done: EstablishedSink,
    /// Tokens increase, so the first entry is the oldest connection.
    pending: BTreeMap<Token, Pending>,
    next_token: usize,
    /// Its reference count limits the DNS lookups: each lookup thread holds a clone.
    lookups: Arc<()>,
}

/// A connection whose handshake is unfinished.
struct Pending {
    which: Listener,
    stream: TcpStream,
    from: SocketAddr,
    members: Arc<[String]>,
    /// `None` until the first byte has arrived.
    session: Option<Session>,
    since: Instant,
}

impl Pending {
    fn has_begun(&self) -> bool {
        self.session.as_ref().is_some_and(Session::has_begun)
    }
}

impl Worker {
    /// Works until the sender is gone.
    fn work(&mut self) {
        if let Certificates::Clients(_) = self.certificates {
            lower_priority();
        }
        let mut events = Events::with_capacity(EVENTS_MAX);
        let mut reload_due = self.clock.now() + RELOAD_INTERVAL;
        loop {
            let now = self.clock.now();
            if reload_due <= now {
                if let Some(outcome) = self.certificates.reload() {
                    self.mailbox.report(ServerEvent::Certificates(outcome));
                    if let Certificates::Peers(peers, _) = &self.certificates
                        && let Some(warning) = TlsWarning::for_usage(peers)
                    {
                        self.mailbox.report(ServerEvent::UnsafeTls(warning));
                    }
                }
                reload_due = now + RELOAD_INTERVAL;
            }
            self.time_out(now);
            let oldest = self.pending.values().next();
            let time_left = oldest.map_or(RELOAD_INTERVAL, |connection| time_left(connection, now));
            let time_left = time_left.min(reload_due.since(now));
            if let Err(error) = self.poll.poll(&mut events, Some(time_left)) {
                // A signal interrupts the wait and causes one more turn.
                assert_eq!(error.kind(), io::ErrorKind::Interrupted, "{error}");
            }
            for event in &events {
                self.advance(event.token());
            }
            loop {
                match self.incoming.try_recv() {
                    Ok((incoming, members)) => self.register(incoming, members),
                    Err(TryRecvError::Empty) => break,
                    Err(TryRecvError::Disconnected) => return,
                }
            }
        }
    }

    fn register(&mut self, incoming: Incoming, members: Arc<[String]>) {
        let token = Token(self.next_token);
        self.next_token += 1;
        let mut stream = TcpStream::from_std(incoming.socket);
        let both = Interest::READABLE | Interest::WRITABLE;
        if let Err(error) = self.poll.registry().register(&mut stream, token, both) {
            return self.mailbox.report(ServerEvent::AcceptFailed(error));
        }
        let acceptor = self.certificates.acceptor();
        let connection = Pending {
            which: incoming.which,
            stream,
            from: incoming.from,
            members,
            session: (incoming.accepts == Accepts::Tls).then(|| acceptor.session()),
            since: self.clock.now(),
        };
        if self.pending.len() >= PENDING_MAX {
            self.evict_one();
        }
        // The poll reports the socket at once. Starting the handshake here would delay those under
        // way, and connections may arrive faster than handshakes finish.
        self.pending.insert(token, connection);
    }

    /// Closes the oldest connection that has not begun its handshake. Thousands of clients may
    /// arrive at once when another server stops. If they displaced each other's handshakes, each
    /// would retry, and none would ever get in.
    ///
    /// If almost all have begun, closes the oldest of those instead. Otherwise an attacker who
    /// never finishes handshakes could get new connections closed before their ClientHello is read.
    fn evict_one(&mut self) {
        let waiting = self
            .pending
            .values()
            .filter(|connection| !connection.has_begun());
        let evict_begun = waiting.take(WAITING_MIN).count() < WAITING_MIN;
        let mut pending = self.pending.iter();
        let victim = pending.find(|(_, connection)| connection.has_begun() == evict_begun);
        if let Some((&token, &Pending { which, from, .. })) = victim {
            self.pending.remove(&token);
            let why = "too many TLS handshakes are pending";
            let error = io::Error::new(io::ErrorKind::QuotaExceeded, why);
            self.mailbox
                .report(ServerEvent::NoHandshake { which, from, error });
        }
    }

    fn advance(&mut self, token: Token) {
        let Some(mut connection) = self.pending.remove(&token) else {
            return;
        };
        match self.handshake(&mut connection) {
            Ok(lookup) => self.admit(connection, lookup),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                self.pending.insert(token, connection);
            }
            Err(error) => {
                let Pending { which, from, .. } = connection;
                self.mailbox
                    .report(ServerEvent::NoHandshake { which, from, error });
            }
        }
    }

    /// Continues a handshake; a plaintext connection needs none. Returns what DNS still has to
    /// confirm.
    fn handshake(&self, connection: &mut Pending) -> io::Result<Option<HostLookup>> {
        let acceptor = self.certificates.acceptor();
        if connection.session.is_none() && speaks_tls(&connection.stream)? {
            connection.session = Some(acceptor.session());
        }
        let Some(session) = &mut connection.session else {
            return Ok(None);
        };
        session.shake_hands(&mut connection.stream)?;
        acceptor.check_host(session, connection.from.ip(), &connection.members)
    }

    /// Passes a connection to the loop, once the lookup has succeeded. A lookup runs on a thread of
    /// its own, because slow DNS must not delay other handshakes.
    fn admit(&self, mut connection: Pending, lookup: Option<HostLookup>) {
        let registry = self.poll.registry();
        if let Err(error) = registry.deregister(&mut connection.stream) {
            return self.mailbox.report(ServerEvent::AcceptFailed(error));
        }
        let Pending { which, from, .. } = connection;
        let stream = Stream::accepted(which, connection.stream.into(), connection.session);
        let accepted = Established::Accepted(which, stream, from);
        let Some(lookup) = lookup else {
            return (self.done)(accepted);
        };
        let refused = move |error| ServerEvent::NoHandshake { which, from, error };
        if Arc::strong_count(&self.lookups) > LOOKUPS_MAX {
            let why = "its host cannot be verified, because too many DNS lookups are waiting; check the DNS server";
            return self.mailbox.report(refused(io::Error::other(why)));
        }
        let (mailbox, done) = (self.mailbox.clone(), Arc::clone(&self.done));
        let lookup_slot = Arc::clone(&self.lookups);
        let started = thread::Builder::new().spawn(move || {
            match lookup.run() {
                Ok(()) => done(accepted),
                Err(error) => mailbox.report(refused(error)),
            }
            drop(lookup_slot);
        });
        if let Err(error) = started {
            self.mailbox.report(refused(error));
        }
    }

    /// Ends handshakes that have timed out. As in Apache, a silent connection to a unified port is
    /// treated as plain text.
    fn time_out(&mut self, now: Instant) {
        while let Some(oldest) = self.pending.first_entry() {
            if !time_left(oldest.get(), now).is_zero() {
                return;
            }
            let connection = oldest.remove();
            if connection.session.is_none() {
                self.admit(connection, None);
            }
        }
    }
}

fn time_left(connection: &Pending, now: Instant) -> Duration {
    (connection.since + HANDSHAKE_TIMEOUT).since(now)
}

fn speaks_tls(stream: &TcpStream) -> io::Result<bool> {
    let mut first = [0];
    match stream.peek(&mut first)? {
        0 => Err(io::ErrorKind::UnexpectedEof.into()),
        _ => Ok(is_tls(first[0])),
    }
}

/// Lowers the calling thread's priority, so that a burst of handshakes does not slow down connected
/// clients. On a busy machine the thread still gets about a tenth of a core.
fn lower_priority() {
    // Only Linux has a priority for each thread; elsewhere the call would slow down the whole
    // server. If the system refuses, the thread keeps its priority.
    #[cfg(target_os = "linux")]
    let _ = rustix::process::nice(10);
}

const WAKER: Token = Token(usize::MAX);
const EVENTS_MAX: usize = 256;
/// How long a handshake may take (`ssl.handshakeDetectionTimeoutMillis`).
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
const PENDING_MAX: usize = 1_000;
/// The number of slots reserved for connections whose ClientHello has not been answered yet.
const WAITING_MIN: usize = 100;
/// Maximum number of connections that wait for DNS.
const LOOKUPS_MAX: usize = 32;
/// How often the stores are checked for changes.
const RELOAD_INTERVAL: Duration = Duration::from_secs(1);

// Only Linux has a priority for each thread.
#[cfg(all(test, target_os = "linux"))]
#[allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]
mod tests {
    use super::*;
    use rustix::process::{getpriority_process, nice};

    #[test]
    fn the_handshake_priority_is_relative_to_the_servers() {
        // Use a new thread, because raising the priority again needs privileges.
        let priorities = thread::spawn(|| {
            let own = nice(5).unwrap();
            lower_priority();
            (own, getpriority_process(None).unwrap())
        });
        let (own, after) = priorities.join().unwrap();
        assert_eq!(after, (own + 10).min(19));
    }
}
