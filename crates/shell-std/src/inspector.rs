//! A running server for the threads that work for its operators.

use crate::inbox::{Event, Inbox};
use crate::look::{Look, RestoreCallback};
use replica::io::RestoreError;
use replica::{Command, Replica, RestoreStep};
use zk_types::Zxid;

/// Shows a running server to other threads, and commands it; see [`crate::Server::inspector`].
#[derive(Clone, Debug)]
pub struct Inspector(Inbox);

impl Inspector {
    pub(crate) fn new(inbox: Inbox) -> Inspector {
        Inspector(inbox)
    }

    /// Calls `look` with the replica, on the server's thread and between two batches. Clients wait
    /// meanwhile, so `look` copies a few values and leaves the work on them to its caller. It is not called
    /// when the server has ended.
    pub fn inspect(&self, look: impl FnOnce(&Replica) + Send + 'static) {
        self.0.send(Event::Look(Look::new(look)));
    }

    /// Runs an operator's command.
    pub fn command(&self, command: Command) {
        self.0.send(Event::Command(command));
    }

    /// Proposes one batch of restore operations; see [`replica::io::Input::Restore`]. `done` is called on the server's
    /// thread and must not block. It is dropped if the server stops first.
    pub fn submit_restore(
        &self,
        steps: Vec<RestoreStep>,
        done: impl FnOnce(Result<Zxid, RestoreError>) + Send + 'static,
    ) {
        self.0
            .send(Event::Restore(steps, RestoreCallback(Box::new(done))));
    }
}

impl Inspector {
    /// Proposes one batch of restore operations; see [`replica::Replica::restored`].
    #[deprecated(note = "use `Inspector::submit_restore`")]
    pub fn restore(&self, steps: Vec<RestoreStep>) {
        self.submit_restore(steps, |_| {});
    }
}
