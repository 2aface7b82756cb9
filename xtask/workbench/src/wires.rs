//! TCP proxies between real processes. A wire forwards connections from its own port to another
//! address, and can stop either direction.

use anyhow::{Context, Result};
use std::io::{self, ErrorKind, Read, Write};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

/// A direction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Way {
    /// From the dialling side.
    There,
    /// To the dialling side.
    Back,
}

pub(crate) const BOTH: [Way; 2] = [Way::There, Way::Back];

/// The state of one direction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Flow {
    /// Bytes are forwarded.
    Open,
    /// Bytes wait in the socket, so the sender blocks in the end.
    Held,
}

/// One wire. Dropping the value closes the port and the connections.
pub(crate) struct Wire {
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
    /// A byte string of the dialling side, and its replacement of the same length.
    instead: Option<(Vec<u8>, Vec<u8>)>,
    is_over: bool,
}

impl Wire {
    /// Takes `port`, or any free one for 0, and carries to `to`.
    pub(crate) fn start(port: u16, to: SocketAddr) -> Result<Wire> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port))
            .with_context(|| format!("cannot take port {port} for a wire"))?;
        let port = listener.local_addr()?.port();
        let shared = Arc::new(Shared {
            to,
            state: Mutex::new(State {
                flow: [Flow::Open; 2],
                instead: None,
                is_over: false,
            }),
            changed: Condvar::new(),
        });
        let carrier = Arc::clone(&shared);
        thread::spawn(move || carrier.accept(&listener));
        Ok(Wire { port, shared })
    }

    /// Where it takes connections.
    pub(crate) fn address(&self) -> SocketAddr {
        SocketAddr::from((Ipv4Addr::LOCALHOST, self.port))
    }

    /// Opens or stops one direction.
    pub(crate) fn set_flow(&self, way: Way, flow: Flow) {
        self.change(|state| state.flow[way as usize] = flow);
    }

    /// Replaces a byte string of the dialling side, if one read returns the whole string.
    pub(crate) fn replace(&self, said: &[u8], instead: &[u8]) {
        assert_eq!(said.len(), instead.len(), "no length may change");
        self.change(|state| state.instead = Some((said.to_vec(), instead.to_vec())));
    }

    fn change(&self, change: impl FnOnce(&mut State)) {
        change(&mut self.shared.lock());
        self.shared.changed.notify_all();
    }
}

impl Drop for Wire {
    fn drop(&mut self) {
        self.change(|state| state.is_over = true);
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
            if self.lock().is_over {
                return;
            }
            let Ok((dialler, _)) = accepted else {
                thread::sleep(LOOK_UP);
                continue;
            };
            let shared = Arc::clone(self);
            // If the target refuses, the dialling side sees a closed connection.
            thread::spawn(move || shared.connect(&dialler));
        }
    }

    fn connect(&self, dialler: &TcpStream) {
        // A network that drops packets does not deliver the handshake either.
        if self.wait_until_open(Way::There).is_err() {
            return;
        }
        let Ok(listener) = TcpStream::connect_timeout(&self.to, DIAL_PATIENCE) else {
            return;
        };
        for socket in [dialler, &listener] {
            let ready = socket
                .set_nodelay(true)
                .and_then(|()| socket.set_read_timeout(Some(LOOK_UP)));
            if ready.is_err() {
                return;
            }
        }
        thread::scope(|scope| {
            scope.spawn(|| self.carry(Way::Back, &listener, dialler));
            self.carry(Way::There, dialler, &listener);
        });
    }

    /// Carries until the sender ends; where the connection fails, both its ends are closed.
    fn carry(&self, way: Way, from: &TcpStream, to: &TcpStream) {
        if self.carry_until_end(way, from, to).is_err() {
            for end in [from, to] {
                // It fails where the end is gone already.
                let _ = end.shutdown(Shutdown::Both);
            }
        }
    }

    fn carry_until_end(
        &self,
        way: Way,
        mut from: &TcpStream,
        mut to: &TcpStream,
    ) -> io::Result<()> {
        let mut buffer = vec![0; PIECE_BYTES];
        loop {
            let length = match from.read(&mut buffer) {
                Ok(length) => length,
                Err(error) if is_pause(&error) => {
                    self.wait_until_open(way)?;
                    continue;
                }
                Err(error) => return Err(error),
            };
            self.wait_until_open(way)?;
            if length == 0 {
                return to.shutdown(Shutdown::Write);
            }
            if way == Way::There {
                self.put_instead(&mut buffer[..length]);
            }
            to.write_all(&buffer[..length])?;
        }
    }

    /// Waits while bytes are held; an error once the wire is over.
    fn wait_until_open(&self, way: Way) -> io::Result<()> {
        let is_held = |state: &mut State| state.flow[way as usize] == Flow::Held && !state.is_over;
        let waited = self.changed.wait_while(self.lock(), is_held);
        if waited.unwrap_or_else(PoisonError::into_inner).is_over {
            return Err(ErrorKind::ConnectionAborted.into());
        }
        Ok(())
    }

    fn put_instead(&self, piece: &mut [u8]) {
        let state = self.lock();
        let Some((said, instead)) = &state.instead else {
            return;
        };
        for at in 0..piece.len().saturating_sub(said.len() - 1) {
            let end = at + said.len();
            if piece[at..end] == **said {
                piece[at..end].copy_from_slice(instead);
            }
        }
    }
}

fn is_pause(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        ErrorKind::WouldBlock | ErrorKind::TimedOut | ErrorKind::Interrupted
    )
}

/// How often a carrier looks whether its wire is over.
const LOOK_UP: Duration = Duration::from_millis(20);
const DIAL_PATIENCE: Duration = Duration::from_secs(2);
const PIECE_BYTES: usize = 64 * 1024;

#[cfg(test)]
mod tests {
    use super::*;

    /// Two ends, and the wire between them.
    fn connected() -> (Wire, TcpStream, TcpStream) {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a port");
        let wire = Wire::start(0, listener.local_addr().expect("bound")).expect("a wire");
        let dialler = TcpStream::connect(wire.address()).expect("it takes connections");
        let (accepted, _) = listener.accept().expect("it carries");
        (wire, dialler, accepted)
    }

    #[test]
    fn bytes_go_both_ways_and_an_end_is_passed_on() {
        let (_wire, mut dialler, mut accepted) = connected();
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
    fn what_the_dialler_says_is_replaced_and_what_it_is_answered_is_not() {
        let (wire, mut dialler, mut accepted) = connected();
        wire.replace(b"12345", b"54321");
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
    fn bytes_that_are_held_arrive_once_the_wire_is_open_again() {
        let (wire, mut dialler, mut accepted) = connected();
        wire.set_flow(Way::There, Flow::Held);
        dialler.write_all(b"held").expect("the wire takes it");
        accepted.write_all(b"back").expect("the other way is open");
        let mut four = [0; 4];
        dialler
            .read_exact(&mut four)
            .expect("the other way is open");
        assert_eq!(&four, b"back");
        wire.set_flow(Way::There, Flow::Open);
        accepted.read_exact(&mut four).expect("it is open again");
        assert_eq!(&four, b"held");
    }
}
