//! Lingering close: finishes sending the last replies on connections that the server has closed.

use crate::buffered::{BufferedSocket, Socket};
use crate::io::{Connection, Readiness, Received, SocketId};
use replica::Reading;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;
use zk_types::Instant;

/// Implements [`crate::Io::close`], with a timeout and a limit on the number of connections.
#[derive(Debug)]
pub struct Closing<S> {
    /// Each connection, with the time at which its client last read something.
    connections: BTreeMap<SocketId, (Instant, BufferedSocket<S>)>,
    /// When to check which connection for a timeout, earliest first.
    deadlines: VecDeque<(Instant, SocketId)>,
}

impl<S> Default for Closing<S> {
    fn default() -> Self {
        Closing {
            connections: BTreeMap::new(),
            deadlines: VecDeque::new(),
        }
    }
}

impl<S: Socket> Closing<S> {
    /// Takes a connection over. One without unsent bytes is closed at once, so that refused
    /// connections do not pile up.
    pub fn add(&mut self, now: Instant, id: SocketId, mut connection: BufferedSocket<S>) {
        if connection.is_flushed() {
            return;
        }
        connection.set_reading(Reading::Resumed);
        if try_finish(&mut connection) {
            return;
        }
        self.connections.insert(id, (now, connection));
        self.deadlines.push_back((now + CLOSE_TIMEOUT, id));
        if self.connections.len() > CONNECTIONS_MAX {
            let mut all = self.connections.iter();
            let flushed = all.find(|(_, (_, connection))| connection.is_flushed());
            let evicted = flushed.or(self.connections.iter().next());
            let evicted = *evicted.expect("there are many").0;
            self.connections.remove(&evicted);
        }
    }

    /// Handles a readiness event that [`crate::ServerLoop::set_ready`] has rejected.
    pub fn set_ready(&mut self, now: Instant, id: SocketId, readiness: Readiness) {
        if let Some((read_at, connection)) = self.connections.get_mut(&id) {
            if connection.set_ready(readiness) {
                connection.writable();
                *read_at = now;
            }
            if try_finish(connection) {
                self.connections.remove(&id);
            }
        }
    }

    /// Drops the connections that have timed out, and returns when to call this again.
    pub fn expire(&mut self, now: Instant) -> Option<Instant> {
        while let Some((deadline, id)) = self.deadlines.front().copied() {
            let connection = self.connections.get(&id);
            let extended = connection.map(|(read_at, _)| *read_at + CLOSE_TIMEOUT);
            if extended.is_some() && deadline > now {
                return Some(deadline);
            }
            self.deadlines.pop_front();
            match extended {
                Some(extended) if extended > now => self.deadlines.push_back((extended, id)),
                Some(_) | None => drop(self.connections.remove(&id)),
            }
        }
        None
    }
}

/// Sends the remaining bytes, shuts the sending half down, and reads until the client closes: bytes
/// that arrive at a closed socket would reset the connection, and the client could lose the last
/// reply. Returns whether it is done.
fn try_finish<S: Socket>(connection: &mut BufferedSocket<S>) -> bool {
    if !connection.is_flushed() {
        if connection.flush().is_err() {
            return true;
        }
        if !connection.is_flushed() {
            return false;
        }
        if connection.end_sending().is_err() {
            return true;
        }
    }
    let mut ignored = [0; IGNORED_BYTES];
    for _ in 0..IGNORED_READS_MAX {
        match connection.receive(&mut ignored) {
            Received::Bytes(_) => {}
            Received::Nothing => return false,
            Received::End => return true,
        }
    }
    // The client keeps sending, so give up on a clean close.
    true
}

/// How long a client may go without reading.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);
/// Closing connections do not count towards `maxClientCnxns`, and must leave file descriptors for
/// the log.
const CONNECTIONS_MAX: usize = 100;
const IGNORED_BYTES: usize = 16 * 1024;
const IGNORED_READS_MAX: usize = 256;

#[cfg(test)]
mod tests {
    use super::*;
    use replica::ConnId;
    use socket2::SockRef;
    use std::io::Read;
    use std::net::{Shutdown, TcpListener, TcpStream};
    use std::thread;

    /// A client, and the server's end of its connection.
    fn connect(listener: &TcpListener) -> (TcpStream, TcpStream) {
        let client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (server, _) = listener.accept().unwrap();
        SockRef::from(&server).set_send_buffer_size(4_096).unwrap();
        server.set_nonblocking(true).unwrap();
        (client, server)
    }

    #[test]
    fn flushed_connections_are_evicted_at_the_limit() {
        rlimit::increase_nofile_limit(u64::MAX).unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let mut closing = Closing::default();
        let mut clients = Vec::new();
        for number in 0..=CONNECTIONS_MAX {
            let (client, server) = connect(&listener);
            let mut connection = BufferedSocket::new(server, true);
            connection.push(vec![7; 3]);
            let id = SocketId::Client(ConnId(u64::try_from(number).unwrap()));
            closing.add(Instant::ZERO, id, connection);
            clients.push(client);
        }
        assert_eq!(closing.connections.len(), CONNECTIONS_MAX);
        for client in &mut clients {
            let mut received = Vec::new();
            client.read_to_end(&mut received).unwrap();
            assert_eq!(received, [7; 3], "the answer was sent at once");
        }
    }

    #[test]
    fn a_half_closed_client_gets_all_of_a_reply_that_exceeds_the_socket_buffers() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let (mut client, server) = connect(&listener);
        client.shutdown(Shutdown::Write).unwrap();

        let answer = vec![7; 1 << 20];
        let mut connection = BufferedSocket::new(server, true);
        connection.push(answer.clone());
        let (id, mut closing) = (SocketId::Client(ConnId(1)), Closing::default());
        closing.add(Instant::ZERO, id, connection);
        let reading = thread::spawn(move || {
            let mut received = Vec::new();
            client.read_to_end(&mut received).map(|_| received)
        });
        while closing.expire(Instant::ZERO).is_some() {
            closing.set_ready(Instant::ZERO, id, Readiness::new(true, true, false));
            thread::yield_now();
        }
        assert!(reading.join().unwrap().unwrap() == answer);
    }
}
