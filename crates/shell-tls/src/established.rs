//! Connections that are ready for the server loop.

use crate::stream::Stream;
use shell_core::{Io, Listener, ServerLoop};
use std::io;
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use zab_core::LinkId;

/// A connection that has completed its handshake or needs none, or a failed dial.
#[derive(Debug)]
#[non_exhaustive]
pub enum Established {
    /// A connection from this address.
    Accepted(Listener, Stream<TcpStream>, SocketAddr),
    /// The result of a dial.
    Dialled(LinkId, io::Result<Stream<TcpStream>>),
}

pub(crate) type EstablishedSink = Arc<dyn Fn(Established) + Send + Sync>;

impl Established {
    /// Hands the connection to the loop.
    pub fn pass_to(self, server: &mut ServerLoop<impl Io<Stream = Stream<TcpStream>>>) {
        match self {
            Established::Accepted(which, stream, from) => server.accepted(which, stream, from),
            Established::Dialled(link, outcome) => server.dialled(link, outcome),
        }
    }
}
