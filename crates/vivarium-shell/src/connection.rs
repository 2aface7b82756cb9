//! A connection to a server that blocks, encrypted or not.

use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpStream, ToSocketAddrs};
use std::time::Duration;
use vivarium_client::tls::{Connector, Session};

/// A connection to a server.
pub struct Connection {
    socket: TcpStream,
    session: Option<Session>,
}

impl Connection {
    /// Connects to `host:port` within `connect_within`. Reads and writes may take `answer_within`.
    pub fn dial(
        server: &str,
        connect_within: Duration,
        answer_within: Duration,
    ) -> io::Result<Connection> {
        let mut last = io::Error::new(
            io::ErrorKind::NotFound,
            "the host name does not resolve to any address",
        );
        for address in server.to_socket_addrs()? {
            match TcpStream::connect_timeout(&address, connect_within) {
                Ok(socket) => {
                    socket.set_read_timeout(Some(answer_within))?;
                    socket.set_write_timeout(Some(answer_within))?;
                    let session = None;
                    return Ok(Connection { socket, session });
                }
                Err(error) => last = error,
            }
        }
        Err(last)
    }

    /// Speaks TLS from now on, with `server` as it was dialled.
    pub fn encrypt(&mut self, tls: &Connector, server: &str) -> io::Result<()> {
        let host = server.rsplit_once(':').map_or(server, |(host, _)| host);
        let session = tls.session(host.trim_matches(['[', ']']));
        let mut session = session.map_err(io::Error::other)?;
        session.shake_hands(&mut self.socket)?;
        self.session = Some(session);
        Ok(())
    }

    /// Says that nothing more is sent, where the other side may hear that and still answer.
    pub(crate) fn finish(&mut self) -> io::Result<()> {
        match &self.session {
            None => self.socket.shutdown(Shutdown::Write),
            Some(_) => Ok(()),
        }
    }
}

impl Read for Connection {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match &mut self.session {
            None => self.socket.read(buffer),
            Some(session) => session.read(&mut self.socket, buffer),
        }
    }
}

impl Write for Connection {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match &mut self.session {
            None => self.socket.write(bytes),
            Some(session) => session.write(&mut self.socket, bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        match &mut self.session {
            None => self.socket.flush(),
            Some(session) => session.flush(&mut self.socket),
        }
    }
}
