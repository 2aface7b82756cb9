//! A connection to a server, with or without TLS.

use std::collections::VecDeque;
use std::io::{self, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpStream, ToSocketAddrs};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, Interest, ReadBuf};
use vivarium_client::tls::{Connector, Session};

const ATTEMPT_MIN: Duration = Duration::from_millis(500);

/// A connection to a server.
pub struct Connection {
    socket: TcpStream,
    session: Option<Session>,
}

impl Connection {
    /// Connects to an address of `host:port` within `connect_within`, and calls `begin`, whose
    /// reads and writes may take `answer_within`.
    ///
    /// So that a silent address costs little, each first gets a third of `connect_within`, but at
    /// least 500 ms. Those that time out then get the full limits, so that a slow link still works.
    /// `begin` must therefore be safe to repeat.
    pub fn dial<T>(
        server: impl ToSocketAddrs,
        connect_within: Duration,
        answer_within: Duration,
        mut begin: impl FnMut(Connection) -> io::Result<T>,
    ) -> io::Result<T> {
        let mut last = io::Error::new(
            io::ErrorKind::NotFound,
            "the host name does not resolve to any address",
        );
        let third = (connect_within / 3).max(ATTEMPT_MIN);
        let addresses = server.to_socket_addrs()?;
        let mut attempts: VecDeque<_> = addresses.map(|address| (address, third)).collect();
        while let Some((address, limit)) = attempts.pop_front() {
            let opened = Self::open(address, connect_within.min(limit), answer_within.min(limit));
            last = match opened.map(&mut begin) {
                Ok(Err(error)) if is_timeout(&error) => error,
                Ok(result) => return result,
                Err(error) => error,
            };
            if is_timeout(&last) && limit < connect_within.max(answer_within) {
                attempts.push_back((address, Duration::MAX));
            }
        }
        Err(last)
    }

    fn open(
        address: SocketAddr,
        connect_within: Duration,
        answer_within: Duration,
    ) -> io::Result<Connection> {
        let socket = TcpStream::connect_timeout(&address, connect_within)?;
        socket.set_read_timeout(Some(answer_within))?;
        socket.set_write_timeout(Some(answer_within))?;
        let session = None;
        Ok(Connection { socket, session })
    }

    /// Completes a TLS handshake, and checks the certificate against the host of `server`.
    pub fn encrypt(&mut self, tls: &Connector, server: &str) -> io::Result<()> {
        let host = server.rsplit_once(':').map_or(server, |(host, _)| host);
        let session = tls.session(host.trim_matches(['[', ']']));
        let mut session = session.map_err(io::Error::other)?;
        session.shake_hands(&mut self.socket)?;
        self.session = Some(session);
        Ok(())
    }

    /// Registers the connection with the current tokio runtime. The read and write timeouts no
    /// longer apply.
    pub fn into_async(self) -> io::Result<impl AsyncRead + AsyncWrite + Unpin + Send> {
        self.socket.set_nonblocking(true)?;
        Ok(AsyncConnection {
            readiness: tokio::net::TcpStream::from_std(self.socket.try_clone()?)?,
            connection: self,
        })
    }

    /// Shuts down the sending side of a plaintext connection.
    pub(crate) fn finish(&mut self) -> io::Result<()> {
        match &self.session {
            None => self.socket.shutdown(Shutdown::Write),
            Some(_) => Ok(()),
        }
    }
}

/// The OS reports a socket's read timeout as "resource temporarily unavailable".
pub(crate) fn is_timeout(error: &io::Error) -> bool {
    [io::ErrorKind::TimedOut, io::ErrorKind::WouldBlock].contains(&error.kind())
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

struct AsyncConnection {
    connection: Connection,
    /// A second handle of the socket, which tells when to try again.
    readiness: tokio::net::TcpStream,
}

impl AsyncConnection {
    fn poll_io<T>(
        &mut self,
        cx: &mut Context<'_>,
        interest: Interest,
        mut operation: impl FnMut(&mut Connection) -> io::Result<T>,
    ) -> Poll<io::Result<T>> {
        loop {
            if interest.is_readable() {
                ready!(self.readiness.poll_read_ready(cx))?;
            } else {
                ready!(self.readiness.poll_write_ready(cx))?;
            }
            match self
                .readiness
                .try_io(interest, || operation(&mut self.connection))
            {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                result => return Poll::Ready(result),
            }
        }
    }
}

impl AsyncRead for AsyncConnection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let read = self.poll_io(cx, Interest::READABLE, |it| {
            it.read(buffer.initialize_unfilled())
        });
        read.map_ok(|length| buffer.advance(length))
    }
}

impl AsyncWrite for AsyncConnection {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_io(cx, Interest::WRITABLE, |it| it.write(bytes))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_io(cx, Interest::WRITABLE, Connection::flush)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(self.connection.finish())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::TcpListener;

    /// The port and the read timeout of each attempt, when the first `silent` of them time out.
    fn attempts(addresses: &[SocketAddr], timeout_ms: u64, silent: usize) -> Vec<(u16, u128)> {
        let (timeout, mut seen) = (Duration::from_millis(timeout_ms), Vec::new());
        let _ = Connection::dial(
            addresses,
            timeout,
            timeout,
            |Connection { socket, .. }| {
                let limit = socket.read_timeout()?.unwrap();
                seen.push((socket.peer_addr()?.port(), limit.as_millis()));
                if seen.len() <= silent {
                    return Err(io::ErrorKind::WouldBlock.into());
                }
                Ok(())
            },
        );
        seen
    }

    #[test]
    fn each_address_gets_a_third_before_any_gets_the_whole_timeout() {
        let listeners = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
        let both = listeners.each_ref().map(|it| it.local_addr().unwrap());
        let [a, b] = both.map(|address| address.port());
        assert_eq!(attempts(&both, 6_000, 1), [(a, 2_000), (b, 2_000)]);
        assert_eq!(attempts(&both[..1], 6_000, 1), [(a, 2_000), (a, 6_000)]);
        let all = [(a, 500), (b, 500), (a, 900), (b, 900)];
        assert_eq!(attempts(&both, 900, 9), all);
        assert_eq!(attempts(&both, 400, 9), [(a, 400), (b, 400)]);
    }
}
