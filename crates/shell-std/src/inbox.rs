//! Events from other threads to the server loop.

use crate::batch::Batch;
use crate::queue::Queue;
use shell_core::{Mailbox, Message, SocketId};
use shell_tls::Established;
use std::io;

#[derive(Debug)]
pub(crate) enum Event {
    Message(Message),
    Established(Established),
    /// What the I/O thread with this index has read and written.
    Clients(usize, Batch),
    /// An I/O thread could not register this socket.
    Lost(SocketId),
    PeerFilter(Option<PeerFilter>),
    Stop,
}

/// Decides whether links to other servers may be open. A production server has none.
pub(crate) type PeerFilter = fn() -> io::Result<()>;

pub(crate) type Inbox = Queue<Event>;

impl Inbox {
    pub(crate) fn mailbox(&self) -> Mailbox {
        let inbox = self.clone();
        Mailbox::new(move |message| inbox.send(Event::Message(message)))
    }
}
