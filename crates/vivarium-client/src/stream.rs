//! A connection to a server, with or without TLS.

use crate::Tls;
use crate::fault::Reason;
use crate::runtime::{Handle, Socket};
use std::future::poll_fn;
use std::io::{self, Read, Write};
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll};
use tls::Session;

pub(crate) struct Stream {
    socket: Box<dyn Socket>,
    session: Option<Session>,
}

impl Stream {
    /// Dials one address of `server`, and completes the TLS handshake if there is one.
    pub(crate) async fn connect(
        runtime: &Handle,
        server: &str,
        address: SocketAddr,
        tls: Option<&Tls>,
    ) -> Result<Stream, Reason> {
        let socket = runtime.connect(address).await;
        let mut socket = socket.map_err(|error| Reason::of_dialling(&error))?;
        let Some(tls) = tls else {
            let session = None;
            return Ok(Stream { socket, session });
        };
        let session = tls.session(server);
        let mut session = session.map_err(|error| Reason::Tls(error.to_string()))?;
        let handshake =
            poll_fn(|cx| to_poll(session.shake_hands(&mut NonBlocking(&mut *socket, cx))));
        handshake
            .await
            .map_err(|error| Reason::Tls(error.to_string()))?;
        let session = Some(session);
        Ok(Stream { socket, session })
    }

    pub(crate) fn is_encrypted(&self) -> bool {
        self.session.is_some()
    }

    /// Reads what has arrived; 0 means the end of the stream.
    pub(crate) fn poll_read(
        &mut self,
        cx: &mut Context<'_>,
        buffer: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        let mut socket = NonBlocking(&mut *self.socket, cx);
        to_poll(match &mut self.session {
            None => socket.read(buffer),
            Some(session) => session.read(&mut socket, buffer),
        })
    }

    /// Writes as much as the socket accepts now.
    pub(crate) fn poll_write(
        &mut self,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let mut socket = NonBlocking(&mut *self.socket, cx);
        to_poll(match &mut self.session {
            None => socket.write(bytes),
            Some(session) => session.write(&mut socket, bytes),
        })
    }

    /// Whether encrypted bytes wait for the socket.
    pub(crate) fn is_unsent(&self) -> bool {
        self.session.as_ref().is_some_and(Session::is_unsent)
    }
}

/// Adapts an async socket to `Read` and `Write`, for TLS. After `WouldBlock`, the task is woken
/// when the socket is ready.
struct NonBlocking<'a, 'b>(&'a mut dyn Socket, &'a mut Context<'b>);

impl Read for NonBlocking<'_, '_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        from_poll(Pin::new(&mut *self.0).poll_read(self.1, buffer))
    }
}

impl Write for NonBlocking<'_, '_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        from_poll(Pin::new(&mut *self.0).poll_write(self.1, bytes))
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn from_poll<T>(poll: Poll<io::Result<T>>) -> io::Result<T> {
    match poll {
        Poll::Ready(result) => result,
        Poll::Pending => Err(io::ErrorKind::WouldBlock.into()),
    }
}

fn to_poll<T>(result: io::Result<T>) -> Poll<io::Result<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => Poll::Pending,
        result => Poll::Ready(result),
    }
}
