//! A TCP proxy that can delay traffic, or pause it in either direction.

use anyhow::{Context, Result};
use std::io::{self, ErrorKind, Read, Write};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError, mpsc};
use std::thread;
use std::time::{Duration, Instant};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Direction {
    /// From the dialling side.
    Upstream,
    /// To the dialling side.
    Downstream,
}

pub(crate) const BOTH: [Direction; 2] = [Direction::Upstream, Direction::Downstream];

/// The state of one direction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Flow {
    /// Bytes are forwarded.
    Open,
    /// Bytes wait in the socket, so the sender eventually blocks.
    Held,
}

/// Dropping the proxy closes its port and its connections.
pub(crate) struct Proxy {
    port: u16,
    shared: Arc<Shared>,
}

struct Shared {
    to: SocketAddr,
    state: Mutex<State>,
    changed: Condvar,
}

struct State {
    flow: [Flow; 2],
    round_trip: Duration,
    /// A byte string to find in upstream traffic, and its replacement of the same length.
    rewrite: Option<(Vec<u8>, Vec<u8>)>,
    /// How long a target that refuses is dialled again.
    redial_time: Duration,
    is_closed: bool,
}

impl Proxy {
    /// Listens on `port`, or on any free port if it is 0, and forwards connections to `to`.
    pub(crate) fn start(port: u16, to: SocketAddr) -> Result<Proxy> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port))
            .with_context(|| format!("cannot take port {port} for a wire"))?;
        let port = listener.local_addr()?.port();
        let shared = Arc::new(Shared {
            to,
            state: Mutex::new(State {
                flow: [Flow::Open; 2],
                round_trip: Duration::ZERO,
                rewrite: None,
                redial_time: Duration::ZERO,
                is_closed: false,
            }),
            changed: Condvar::new(),
        });
        let acceptor = Arc::clone(&shared);
        thread::spawn(move || acceptor.accept(&listener));
        Ok(Proxy { port, shared })
    }

    pub(crate) fn address(&self) -> SocketAddr {
        SocketAddr::from((Ipv4Addr::LOCALHOST, self.port))
    }

    /// Opens or stops one direction.
    pub(crate) fn set_flow(&self, direction: Direction, flow: Flow) {
        self.change(|state| state.flow[direction as usize] = flow);
    }

    /// Delays new connections by half of this time in each direction.
    pub(crate) fn set_round_trip(&self, round_trip: Duration) {
        self.change(|state| state.round_trip = round_trip);
    }

    /// Keeps dialling a target that refuses for this long, before the dialling side is closed.
    pub(crate) fn redial_for(&self, time: Duration) {
        self.change(|state| state.redial_time = time);
    }

    /// Rewrites `pattern` in upstream traffic, unless it is split across two reads.
    pub(crate) fn replace(&self, pattern: &[u8], replacement: &[u8]) {
        assert_eq!(pattern.len(), replacement.len(), "no length may change");
        self.change(|state| state.rewrite = Some((pattern.to_vec(), replacement.to_vec())));
    }

    fn change(&self, change: impl FnOnce(&mut State)) {
        change(&mut self.shared.lock());
        self.shared.changed.notify_all();
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.change(|state| state.is_closed = true);
        // Wakes the accepting thread.
        drop(TcpStream::connect(self.address()));
    }
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn accept(self: &Arc<Self>, listener: &TcpListener) {
        loop {
            let accepted = listener.accept();
            if self.lock().is_closed {
                return;
            }
            let Ok((dialler, _)) = accepted else {
                thread::sleep(POLL_INTERVAL);
                continue;
            };
            let shared = Arc::clone(self);
            // If the target refuses, the dialling side sees a closed connection.
            thread::spawn(move || shared.connect(&dialler));
        }
    }

    fn connect(&self, dialler: &TcpStream) {
        // A network that drops packets does not deliver the handshake either.
        if self.wait_until_open(Direction::Upstream).is_err() {
            return;
        }
        let round_trip = self.lock().round_trip;
        // TCP's handshake.
        thread::sleep(round_trip);
        let Ok(listener) = self.dial() else {
            return;
        };
        for socket in [dialler, &listener] {
            let ready = socket
                .set_nodelay(true)
                .and_then(|()| socket.set_read_timeout(Some(POLL_INTERVAL)));
            if ready.is_err() {
                return;
            }
        }
        let delay = round_trip / 2;
        thread::scope(|scope| {
            scope.spawn(|| self.forward(Direction::Downstream, &listener, dialler, delay));
            self.forward(Direction::Upstream, dialler, &listener, delay);
        });
    }

    fn dial(&self) -> io::Result<TcpStream> {
        let deadline = Instant::now() + self.lock().redial_time;
        loop {
            match TcpStream::connect_timeout(&self.to, DIAL_TIMEOUT) {
                Err(_) if Instant::now() < deadline => thread::sleep(POLL_INTERVAL),
                dialled => return dialled,
            }
        }
    }

    /// Forwards bytes until EOF. On an error, closes both sockets.
    fn forward(&self, direction: Direction, from: &TcpStream, to: &TcpStream, delay: Duration) {
        let outcome = if delay.is_zero() {
            self.read_until_eof(direction, from, |chunk| deliver(to, chunk))
        } else {
            self.forward_delayed(direction, from, to, delay)
        };
        if outcome.is_err() {
            for end in [from, to] {
                // This fails if the socket is already closed.
                let _ = end.shutdown(Shutdown::Both);
            }
        }
    }

    /// Keeps reading while earlier bytes wait, so that the delay does not limit throughput.
    fn forward_delayed(
        &self,
        direction: Direction,
        from: &TcpStream,
        to: &TcpStream,
        delay: Duration,
    ) -> io::Result<()> {
        let (sender, in_transit) = mpsc::sync_channel::<(Instant, Vec<u8>)>(CHUNKS_IN_TRANSIT_MAX);
        thread::scope(|scope| {
            let writer = scope.spawn(move || {
                in_transit.into_iter().try_for_each(|(due, chunk)| {
                    thread::sleep(due.saturating_duration_since(Instant::now()));
                    deliver(to, &chunk)
                })
            });
            self.read_until_eof(direction, from, move |chunk| {
                let sent = sender.send((Instant::now() + delay, chunk.to_vec()));
                sent.map_err(io::Error::other)
            })?;
            writer.join().expect("the writer does not panic")
        })
    }

    /// Passes on each chunk, and an empty one at EOF.
    fn read_until_eof(
        &self,
        direction: Direction,
        mut from: &TcpStream,
        pass_on: impl Fn(&[u8]) -> io::Result<()>,
    ) -> io::Result<()> {
        let mut buffer = vec![0; CHUNK_BYTES];
        loop {
            let length = match from.read(&mut buffer) {
                Ok(length) => length,
                Err(error) if is_transient(&error) => {
                    self.wait_until_open(direction)?;
                    continue;
                }
                Err(error) => return Err(error),
            };
            self.wait_until_open(direction)?;
            if length == 0 {
                return pass_on(&[]);
            }
            if direction == Direction::Upstream {
                self.apply_rewrite(&mut buffer[..length]);
            }
            pass_on(&buffer[..length])?;
        }
    }

    /// Blocks while the direction is paused. Fails once the proxy is dropped.
    fn wait_until_open(&self, direction: Direction) -> io::Result<()> {
        let is_held =
            |state: &mut State| state.flow[direction as usize] == Flow::Held && !state.is_closed;
        let waited = self.changed.wait_while(self.lock(), is_held);
        if waited.unwrap_or_else(PoisonError::into_inner).is_closed {
            return Err(ErrorKind::ConnectionAborted.into());
        }
        Ok(())
    }

    fn apply_rewrite(&self, chunk: &mut [u8]) {
        let state = self.lock();
        let Some((pattern, replacement)) = &state.rewrite else {
            return;
        };
        for at in 0..chunk.len().saturating_sub(pattern.len() - 1) {
            let end = at + pattern.len();
            if chunk[at..end] == **pattern {
                chunk[at..end].copy_from_slice(replacement);
            }
        }
    }
}

/// Writes a chunk. An empty one means EOF.
fn deliver(mut to: &TcpStream, chunk: &[u8]) -> io::Result<()> {
    if chunk.is_empty() {
        to.shutdown(Shutdown::Write)
    } else {
        to.write_all(chunk)
    }
}

fn is_transient(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        ErrorKind::WouldBlock | ErrorKind::TimedOut | ErrorKind::Interrupted
    )
}

/// How often a forwarding thread checks whether the proxy was dropped.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
const DIAL_TIMEOUT: Duration = Duration::from_secs(2);
const CHUNK_BYTES: usize = 64 * 1024;
const CHUNKS_IN_TRANSIT_MAX: usize = 1024;

#[cfg(test)]
mod tests {
    use super::*;

    /// A proxy, and both ends of a connection through it.
    fn connected(round_trip: Duration) -> (Proxy, TcpStream, TcpStream) {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a port");
        let proxy = Proxy::start(0, listener.local_addr().expect("bound")).expect("a proxy");
        proxy.set_round_trip(round_trip);
        let dialler = TcpStream::connect(proxy.address()).expect("connected");
        let (accepted, _) = listener.accept().expect("forwarded");
        (proxy, dialler, accepted)
    }

    #[test]
    fn bytes_and_eof_are_forwarded_in_both_directions() {
        let (_wire, mut dialler, mut accepted) = connected(Duration::ZERO);
        dialler.write_all(b"there").expect("open");
        dialler.shutdown(Shutdown::Write).expect("open");
        let mut text = String::new();
        accepted.read_to_string(&mut text).expect("until the end");
        assert_eq!(text, "there");
        accepted.write_all(b"back").expect("open");
        drop(accepted);
        text.clear();
        dialler.read_to_string(&mut text).expect("until the end");
        assert_eq!(text, "back");
    }

    #[test]
    fn bytes_and_eof_take_half_a_round_trip_in_each_direction() {
        let round_trip = Duration::from_millis(20);
        let (_proxy, dialler, accepted) = connected(round_trip);
        for (mut from, to) in [(&dialler, &accepted), (&accepted, &dialler)] {
            let start = Instant::now();
            from.write_all(b"late").expect("open");
            from.shutdown(Shutdown::Write).expect("open");
            assert_eq!(io::read_to_string(to).expect("until the end"), "late");
            assert!(start.elapsed() >= round_trip / 2);
        }
    }

    #[test]
    fn only_upstream_traffic_is_rewritten() {
        let (proxy, mut dialler, mut accepted) = connected(Duration::ZERO);
        proxy.replace(b"12345", b"54321");
        dialler.write_all(b"at 12345, not 1234").expect("open");
        dialler.shutdown(Shutdown::Write).expect("open");
        let mut text = String::new();
        accepted.read_to_string(&mut text).expect("until the end");
        assert_eq!(text, "at 54321, not 1234");
        accepted.write_all(b"12345").expect("open");
        drop(accepted);
        text.clear();
        dialler.read_to_string(&mut text).expect("until the end");
        assert_eq!(text, "12345");
    }

    #[test]
    fn held_bytes_arrive_after_reopening() {
        let (proxy, mut dialler, mut accepted) = connected(Duration::ZERO);
        proxy.set_flow(Direction::Upstream, Flow::Held);
        dialler.write_all(b"held").expect("buffered");
        accepted.write_all(b"back").expect("the other way is open");
        let mut four = [0; 4];
        dialler
            .read_exact(&mut four)
            .expect("the other way is open");
        assert_eq!(&four, b"back");
        proxy.set_flow(Direction::Upstream, Flow::Open);
        accepted.read_exact(&mut four).expect("it is open again");
        assert_eq!(&four, b"held");
    }
}
