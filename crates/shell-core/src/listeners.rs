//! The listening sockets of a server: opening, moving and accepting.

use crate::accept_failures::AcceptFailures;
use crate::clock::Clock;
use crate::event::ServerEvent;
use crate::io::Listener;
use crate::mailbox::Mailbox;
use crate::ports::{Accepts, BindError, PORT_AGAIN, Port};
use crate::starting::Ports;
use replica::{ListenAddress, PortRole};
use socket2::Socket;
use std::io;
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use zk_types::Instant;

/// Accepts one connection. After `WouldBlock`, the shell must call [`Listeners::set_ready`]
/// once a connection waits.
pub type AcceptFn = Box<dyn FnMut() -> io::Result<(TcpStream, SocketAddr)> + Send>;

type Register = Box<dyn Fn(TcpListener, usize) -> io::Result<AcceptFn> + Send>;

/// All listening sockets of a server. A port that cannot be opened is retried.
pub struct Listeners {
    ports: Vec<Listening>,
    backlog: i32,
    clock: Clock,
    mailbox: Mailbox,
    register: Register,
}

/// A connection that was just accepted.
#[derive(Debug)]
#[non_exhaustive]
pub struct Incoming {
    /// The kind of port that it came to.
    pub which: Listener,
    /// Whether that port expects TLS.
    pub accepts: Accepts,
    /// The socket. `shell-tls` needs it to be non-blocking.
    pub socket: TcpStream,
    /// The peer's address.
    pub from: SocketAddr,
}

struct Listening {
    port: Port,
    /// `None` until the port is open.
    accept: Option<Acceptor>,
    /// When to try opening or accepting next; `None` while no connection waits.
    due: Option<Instant>,
    failures: AcceptFailures,
}

/// An open listener, which is shut down when it is dropped. Closing it is not enough: a program
/// that another thread is starting shares it until its `exec`, and would keep the port in use.
struct Acceptor {
    accept: AcceptFn,
    socket: Socket,
}

impl Drop for Acceptor {
    fn drop(&mut self) {
        // Not every system can shut down a listener.
        let _ = self.socket.shutdown(Shutdown::Both);
    }
}

impl Listening {
    fn close(&mut self) {
        self.port = self.port.moved(self.port.listen_address().address);
        (self.accept, self.due) = (None, None);
    }

    fn is_closed(&self) -> bool {
        self.accept.is_none() && self.due.is_none()
    }
}

impl From<Port> for Listening {
    fn from(port: Port) -> Listening {
        Listening {
            port,
            accept: None,
            due: Some(Instant::ZERO),
            failures: AcceptFailures::default(),
        }
    }
}

impl Listeners {
    /// Opens the client ports now, and the others in the first [`Listeners::accept`]. `register`
    /// hands a non-blocking listener to the shell's runtime, with its index for
    /// [`Listeners::set_ready`].
    ///
    /// # Errors
    /// If a client port cannot be opened.
    pub fn new(
        ports: Ports,
        clock: Clock,
        mailbox: Mailbox,
        register: impl Fn(TcpListener, usize) -> io::Result<AcceptFn> + Send + 'static,
    ) -> Result<Listeners, BindError> {
        let mut listeners = Listeners {
            ports: ports.all.into_iter().map(Listening::from).collect(),
            backlog: ports.backlog,
            clock,
            mailbox,
            register: Box::new(register),
        };
        for index in 0..listeners.ports.len() {
            if listeners.ports[index].port.which() == Listener::Client {
                listeners.open(index)?;
            }
        }
        Ok(listeners)
    }

    /// The address of the client port.
    pub fn client_address(&self) -> SocketAddr {
        self.ports[0].port.listen_address().address
    }

    /// Makes the listeners match `wanted`, for [`crate::Io::listen`]. Accepted connections stay
    /// open.
    pub fn set(&mut self, wanted: &[ListenAddress]) {
        // A closed listener keeps its place, because the runtime knows the others by their index.
        for listening in &mut self.ports {
            if !wanted.contains(&listening.port.listen_address()) {
                listening.close();
            }
        }
        for wanted in wanted {
            let is_open = |it: &Listening| !it.is_closed() && it.port.listen_address() == *wanted;
            if self.ports.iter().any(is_open) {
                continue;
            }
            let has_role = |it: &Listening| it.port.listen_address().role == wanted.role;
            let port = match self.ports.iter().find(|it| has_role(it)) {
                Some(same_role) => same_role.port.moved(wanted.address),
                None if wanted.role == PortRole::Client => {
                    Port::unbound(Listener::Client, wanted.address)
                }
                None => panic!("only the plaintext client port can be added"),
            };
            match self
                .ports
                .iter_mut()
                .find(|it| it.is_closed() && has_role(it))
            {
                Some(closed) => *closed = port.into(),
                None => self.ports.push(port.into()),
            }
        }
    }

    /// Marks the listener at `index` as having a pending connection. Returns false if there is no
    /// such listener.
    pub fn set_ready(&mut self, index: usize) -> bool {
        let Some(listening) = self.ports.get_mut(index) else {
            return false;
        };
        if !listening.is_closed() {
            listening.due.get_or_insert(Instant::ZERO);
        }
        true
    }

    /// When [`Listeners::accept`] must be called, even without an event.
    pub fn next_deadline(&self) -> Option<Instant> {
        self.ports.iter().filter_map(|port| port.due).min()
    }

    /// Opens the ports that are due, and accepts a limited number of connections from each.
    pub fn accept(&mut self) -> Vec<Incoming> {
        let mut incoming = Vec::new();
        for index in 0..self.ports.len() {
            for _ in 0..ACCEPTED_MAX {
                let due = self.ports[index].due;
                if due.is_none_or(|due| due > self.clock.now()) {
                    break;
                }
                incoming.extend(self.open_or_accept(index));
            }
        }
        incoming
    }

    fn open_or_accept(&mut self, index: usize) -> Option<Incoming> {
        let Listening {
            port,
            accept,
            due,
            failures,
        } = &mut self.ports[index];
        let (event, pause) = match accept.as_mut().map(|it| (it.accept)()) {
            None => (ServerEvent::PortInUse(self.open(index).err()?), PORT_AGAIN),
            Some(Ok((socket, from))) => {
                failures.reset();
                return Some(Incoming {
                    which: port.which(),
                    accepts: port.accepts(),
                    socket,
                    from,
                });
            }
            Some(Err(error)) if error.kind() == io::ErrorKind::WouldBlock => {
                failures.reset();
                *due = None;
                return None;
            }
            Some(Err(error)) => {
                let pause = failures.on_failure(&error)?;
                (ServerEvent::AcceptFailed(error), pause)
            }
        };
        self.ports[index].due = Some(self.clock.now() + pause);
        self.mailbox.report(event);
        None
    }

    fn open(&mut self, index: usize) -> Result<(), BindError> {
        let Listening { port, accept, .. } = &mut self.ports[index];
        let listener = port.listen(self.backlog)?;
        let registered = listener.set_nonblocking(true).and_then(|()| {
            let socket = listener.try_clone()?.into();
            let accept = (self.register)(listener, index)?;
            Ok(Acceptor { accept, socket })
        });
        *accept = Some(registered.map_err(|source| BindError {
            which: port.which(),
            address: port.listen_address().address,
            source,
        })?);
        Ok(())
    }
}

/// Connections accepted from one port in one batch. Each takes about 10 µs to open and 20 µs to
/// close, and all replies wait for the end of the batch.
const ACCEPTED_MAX: usize = 16;

// Only Linux can bind an address twice, and shut down a listener.
#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use super::*;
    use crate::ports::BoundPort;
    use rustix::io::Errno;
    use std::sync::mpsc;

    /// Accepts from a port whose first `count` calls fail with `errno`, until it pauses. Returns
    /// whether it has reached the connection behind those failures.
    fn accepts_without_a_pause(errno: Errno, count: usize) -> bool {
        let port = BoundPort::bind(Listener::Client, ([127, 0, 0, 1], 0).into()).unwrap();
        let client_address = port.address();
        let (all, backlog) = (vec![port.into()], 1);
        let ports = Ports {
            client_address,
            all,
            backlog,
        };
        let register = move |listener: TcpListener, _| -> io::Result<AcceptFn> {
            listener.set_nonblocking(false)?;
            let mut calls = 0;
            Ok(Box::new(move || {
                calls += 1;
                match calls.cmp(&(count + 1)) {
                    std::cmp::Ordering::Less => Err(errno.into()),
                    std::cmp::Ordering::Equal => listener.accept(),
                    std::cmp::Ordering::Greater => Err(io::ErrorKind::WouldBlock.into()),
                }
            }))
        };
        let mut listeners =
            Listeners::new(ports, Clock::start(), Mailbox::new(drop), register).unwrap();
        let _client = TcpStream::connect(client_address).unwrap();
        while listeners.next_deadline() == Some(Instant::ZERO) {
            if !listeners.accept().is_empty() {
                return true;
            }
        }
        false
    }

    #[test]
    fn aborted_connections_do_not_delay_the_next_one() {
        for errno in [
            Errno::CONNABORTED,
            Errno::CONNRESET,
            Errno::INVAL,
            Errno::PROTO,
        ] {
            assert!(accepts_without_a_pause(errno, 2_000), "{errno}");
        }
    }

    #[test]
    fn a_port_pauses_without_descriptors_or_if_it_keeps_failing() {
        assert!(!accepts_without_a_pause(Errno::MFILE, 1));
        assert!(!accepts_without_a_pause(Errno::INVAL, 10_000));
    }

    #[test]
    fn a_closed_port_is_free_while_a_child_process_still_shares_its_socket() {
        let port = BoundPort::bind(Listener::Client, ([127, 0, 0, 1], 0).into()).unwrap();
        let client_address = port.address();
        let _reserved = BoundPort::bind(Listener::Client, client_address).unwrap();
        let (all, backlog) = (vec![port.into()], 1);
        let ports = Ports {
            client_address,
            all,
            backlog,
        };
        let (share, _child) = mpsc::channel();
        let register = move |listener, _| -> io::Result<AcceptFn> {
            share.send(listener).unwrap();
            Ok(Box::new(|| Err(io::ErrorKind::WouldBlock.into())))
        };
        drop(Listeners::new(ports, Clock::start(), Mailbox::new(drop), register).unwrap());
        assert!(TcpListener::bind(client_address).is_ok());
    }
}
