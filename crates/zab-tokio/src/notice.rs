//! Messages for the log, and their default destination.

use crate::clock::Clock;
use crate::{Members, StopReason};
use std::fmt;
use std::io::{self, Write};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tracing::subscriber::NoSubscriber;
use wal_fs::{DiskError, with_descriptor_advice};
use zab_node::{Instant, ServerId};

/// Something that an operator may want to know. It displays as a line for a log.
#[derive(Debug)]
#[non_exhaustive]
pub enum Notice {
    /// A message from the protocol or the storage.
    Node(zab_node::Notice),
    /// The members differ from the list that the node was started with, or from the last one
    /// reported.
    MembersChanged(Members),
    /// A connection failed in its TLS handshake or later. Reported at most once a second for each
    /// direction.
    ConnectionFailed {
        /// The peer's address.
        peer: String,
        /// What went wrong.
        error: io::Error,
    },
    /// A connection could not be accepted. Reported at most once a second.
    AcceptFailed(io::Error),
    /// A connection was closed because its peer had too much data waiting.
    PeerTooSlow,
    /// A write waits for disk space. Reported at most once a second.
    DiskFull(DiskError),
    /// The node has stopped. This is the last notice from the node's thread.
    Stopped(StopReason),
    /// Follows a notice that is reported at most once a second, if others like it were left out.
    #[non_exhaustive]
    Omitted {
        /// How many, since the previous report.
        count: u64,
        /// What failed, in the plural.
        what: &'static str,
    },
}

impl Notice {
    /// Whether something is wrong that may need an operator.
    pub fn is_warning(&self) -> bool {
        if let Notice::Node(notice) = self {
            return notice.is_warning();
        }
        !matches!(self, Notice::Stopped(StopReason::ShutDown))
    }
}

impl fmt::Display for Notice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Notice::Node(notice) => notice.fmt(f),
            Notice::MembersChanged(members) => write!(
                f,
                "the members are now {members}; use this list for the node's next start"
            ),
            Notice::ConnectionFailed { peer, error } => {
                let error = with_descriptor_advice(error);
                write!(f, "the connection with {peer} failed: {error}")
            }
            Notice::AcceptFailed(error) => {
                let error = with_descriptor_advice(error);
                write!(f, "cannot accept a connection: {error}; retrying")
            }
            Notice::PeerTooSlow => f.write_str(
                "closed the connection to a peer that does not keep up; check its load and the network",
            ),
            // The error's own text advises a restart, but the write is retried.
            Notice::DiskFull(error) => write!(
                f,
                "waiting to {} {}: {}; {}",
                error.action,
                error.path.display(),
                error.source,
                error.remedy_for_space()
            ),
            Notice::Stopped(StopReason::ShutDown) => f.write_str("shut down"),
            Notice::Stopped(reason) => reason.fmt(f),
            Notice::Omitted { count, what } => {
                write!(f, "{what} that were not reported since the last such message: {count}")
            }
        }
    }
}

pub(crate) type Notify = Arc<dyn Fn(Notice) + Send + Sync>;

/// Logs through `tracing`. Without a subscriber, warnings go to standard error.
pub(crate) fn log(node: ServerId, notice: &Notice) {
    if !notice.is_warning() {
        tracing::info!(node = node.0, "{notice}");
    } else if tracing::dispatcher::get_default(|it| it.is::<NoSubscriber>()) {
        // `eprintln!` would panic if standard error is closed.
        let _ = writeln!(io::stderr(), "node {node}: {notice}");
    } else {
        tracing::warn!(node = node.0, "{notice}");
    }
}

/// Passes on at most one notice a second, for failures that repeat at every retry.
pub(crate) struct Throttled {
    notify: Notify,
    clock: Clock,
    what: &'static str,
    /// When the next notice may pass, and how many were left out since the last.
    state: Mutex<(Instant, u64)>,
}

impl Throttled {
    pub(crate) fn new(notify: &Notify, what: &'static str) -> Throttled {
        Throttled {
            notify: Arc::clone(notify),
            clock: Clock::start(),
            what,
            state: Mutex::default(),
        }
    }

    pub(crate) fn notify(&self, notice: Notice) {
        let now = self.clock.now();
        let mut state = self.state.lock().expect("nothing panics under this lock");
        let (next, count) = *state;
        if now < next {
            *state = (next, count + 1);
            return;
        }
        *state = (now + Duration::from_secs(1), 0);
        drop(state);
        (self.notify)(notice);
        if count > 0 {
            let what = self.what;
            (self.notify)(Notice::Omitted { count, what });
        }
    }
}
