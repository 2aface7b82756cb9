//! Partitions and pauses, which `vivarium-server` injects into application tests. A partition is a
//! filter that rejects peer sockets. A pause is a callback that blocks the server loop.

use crate::inbox::Event;
use crate::server::Server;
use std::io;
use std::sync::mpsc::{self, Sender};

/// A server is frozen for as long as this exists.
#[derive(Debug)]
#[must_use = "the server resumes when this is dropped"]
pub struct Pause {
    _resume_on_drop: Sender<!>,
}

impl Server {
    /// Partitions the server from the other servers. Clients can still reach it.
    pub fn cut_off(&self) {
        let unreachable = || Err(io::ErrorKind::NetworkUnreachable.into());
        self.inbox.send(Event::PeerFilter(Some(unreachable)));
    }

    /// Undoes [`Server::cut_off`].
    pub fn heal(&self) {
        self.inbox.send(Event::PeerFilter(None));
    }

    /// Freezes the server until the result is dropped, like `SIGSTOP`: connections stay open, and
    /// get no replies. [`Server::stop`] waits for that too.
    pub fn pause(&self) -> Pause {
        let (_resume_on_drop, dropped) = mpsc::channel();
        self.inspector().inspect(move |_| {
            let Err(mpsc::RecvError) = dropped.recv();
        });
        Pause { _resume_on_drop }
    }
}
