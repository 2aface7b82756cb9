//! Reads client sockets as the shells do: at most one buffer at a time, and not while the server
//! has paused the connection. The rest stays in the socket, where it is not the server's memory.

use super::{ConnKind, Host, Waiting};
use sim_environment::{ConnNumber, SocketEvent, SocketIo};

const READ_BYTES: usize = 64 << 10;

impl Host {
    /// The next input that the server may have now.
    pub(super) fn next_input(&mut self) -> Option<Waiting> {
        loop {
            let mut event = match self.inbox.pop_front()? {
                Waiting::Socket(event) => event,
                other @ (Waiting::Kerberos(..)
                | Waiting::ClientKerberos(..)
                | Waiting::File(..)
                | Waiting::DiskFull(_)
                | Waiting::Disk { .. }) => return Some(other),
            };
            let is_client = matches!(self.conn_kinds.get(&event.conn), Some(ConnKind::Client(_)));
            let unread = self.paused_sockets.get_mut(&event.conn);
            match (&mut event.io, unread) {
                (SocketIo::Bytes(_), Some(unread)) => unread.push(event),
                (SocketIo::Closed, Some(unread)) if !unread.is_empty() => unread.push(event),
                (SocketIo::Bytes(bytes), None) if is_client && bytes.len() > READ_BYTES => {
                    let io = SocketIo::Bytes(bytes.split_off(READ_BYTES));
                    let rest = SocketEvent { io, ..event };
                    self.inbox.push_front(Waiting::Socket(rest));
                    return Some(Waiting::Socket(event));
                }
                _ => return Some(Waiting::Socket(event)),
            }
        }
    }

    pub(super) fn set_reading(&mut self, conn: ConnNumber, is_reading: bool) {
        if !is_reading {
            let unread = self.paused_sockets.remove(&conn).unwrap_or_default();
            self.paused_sockets.insert(conn, unread);
        } else if let Some(unread) = self.paused_sockets.remove(&conn) {
            for event in unread.into_iter().rev() {
                self.inbox.push_front(Waiting::Socket(event));
            }
        }
    }
}
