//! Registers sockets with mio, which identifies them by tokens.

use mio::event::Event;
use mio::net::TcpStream;
use mio::{Interest, Registry, Token};
use replica::ConnId;
use shell_core::{BufferedSocket, Readiness, SocketId};
use shell_tls::Stream;
use std::{io, net};
use zab_core::LinkId;

pub(crate) type MioStream = Stream<TcpStream>;

pub(crate) fn register(
    registry: &Registry,
    id: SocketId,
    stream: Stream<net::TcpStream>,
) -> io::Result<BufferedSocket<MioStream>> {
    let stream = stream.try_map(|socket| {
        socket.set_nodelay(true)?;
        let mut socket = TcpStream::from_std(socket);
        let both = Interest::READABLE | Interest::WRITABLE;
        registry.register(&mut socket, token_of(id), both)?;
        Ok(socket)
    })?;
    // TLS yields one record at a time, and the handshake may already have read the first request.
    let must_drain = stream.is_encrypted();
    Ok(BufferedSocket::new(stream, must_drain))
}

fn token_of(id: SocketId) -> Token {
    let number = match id {
        SocketId::Client(ConnId(conn)) => conn << 1,
        SocketId::Peer(LinkId(link)) => link << 1 | 1,
    };
    Token(usize::try_from(number).expect("socket IDs fit into a token"))
}

/// The socket that an event is about, and its readiness.
pub(crate) fn decode(event: &Event) -> (SocketId, Readiness) {
    let number = event.token().0 as u64;
    let id = match number & 1 {
        0 => SocketId::Client(ConnId(number >> 1)),
        _ => SocketId::Peer(LinkId(number >> 1)),
    };
    let closed = event.is_read_closed() || event.is_error();
    (
        id,
        Readiness::new(event.is_readable(), event.is_writable(), closed),
    )
}

pub(crate) const WAKER: Token = Token(usize::MAX);
/// The token of the first listener. The others count down from it.
pub(crate) const FIRST_LISTENER: usize = usize::MAX - 1;
