//! Tokio's sockets as non-blocking sockets that report their readiness to the inbox.

use crate::inbox::{Event, Inbox};
use shell_core::{AcceptFn, Readiness, SocketId};
use std::io::{self, Read, Write};
use std::net;
use std::os::fd::{AsFd, BorrowedFd};
use std::pin::Pin;
use std::task::{Context, Poll, Waker};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};

pub(crate) struct TokioSocket {
    stream: TcpStream,
    on_readable: Waker,
    on_writable: Waker,
}

impl TokioSocket {
    pub(crate) fn register(
        socket: net::TcpStream,
        id: SocketId,
        inbox: &Inbox,
    ) -> io::Result<Self> {
        socket.set_nodelay(true)?;
        Ok(TokioSocket {
            stream: TcpStream::from_std(socket)?,
            on_readable: inbox.waker(move || Event::Ready(id, Readiness::READABLE)),
            on_writable: inbox.waker(move || Event::Ready(id, Readiness::WRITABLE)),
        })
    }
}

impl Read for TokioSocket {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let mut buffer = ReadBuf::new(buffer);
        let context = &mut Context::from_waker(&self.on_readable);
        or_would_block(Pin::new(&mut self.stream).poll_read(context, &mut buffer))?;
        Ok(buffer.filled().len())
    }
}

impl Write for TokioSocket {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let context = &mut Context::from_waker(&self.on_writable);
        or_would_block(Pin::new(&mut self.stream).poll_write(context, bytes))
    }

    fn write_vectored(&mut self, slices: &[io::IoSlice<'_>]) -> io::Result<usize> {
        let context = &mut Context::from_waker(&self.on_writable);
        or_would_block(Pin::new(&mut self.stream).poll_write_vectored(context, slices))
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl AsFd for TokioSocket {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.stream.as_fd()
    }
}

pub(crate) fn register_listener(
    listener: net::TcpListener,
    index: usize,
    inbox: &Inbox,
) -> io::Result<AcceptFn> {
    let listener = TcpListener::from_std(listener)?;
    let waker = inbox.waker(move || Event::Incoming(index));
    Ok(Box::new(move || {
        let (socket, from) =
            or_would_block(listener.poll_accept(&mut Context::from_waker(&waker)))?;
        Ok((socket.into_std()?, from))
    }))
}

fn or_would_block<T>(poll: Poll<io::Result<T>>) -> io::Result<T> {
    match poll {
        Poll::Ready(result) => result,
        Poll::Pending => Err(io::ErrorKind::WouldBlock.into()),
    }
}
