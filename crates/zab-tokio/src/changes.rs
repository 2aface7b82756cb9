//! The stream of changes to a node's state.

use crate::StopReason;
use crate::handle::Lifecycle;
use std::marker::PhantomData;
use tokio::sync::broadcast::{self, error::RecvError};
use zab_node::{Context, StateMachine};

/// A subscription from [`crate::Handle::changes`]. It does not keep the node running.
pub struct Changes<M> {
    pub(crate) receiver: broadcast::Receiver<zab_node::Change>,
    pub(crate) lifecycle: Lifecycle,
    pub(crate) machine: PhantomData<fn() -> M>,
}

/// A change to a state whose commands are `C`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Change<C> {
    /// A command was applied. Any node may have submitted it. After a restart, commands from the log may appear again.
    Applied {
        /// The command.
        command: C,
        /// Its zxid and time.
        context: Context,
    },
    /// The leader's snapshot has replaced the state. Read the state again.
    Snapshot {
        /// The zxid and time of the last record in the snapshot.
        context: Context,
    },
    /// The subscriber fell behind by more than [`crate::Builder::change_capacity`]. Read the state again.
    Lagged {
        /// How many changes were dropped.
        missed: u64,
    },
}

impl<M: StateMachine> Changes<M> {
    /// Waits for the next change. This is cancel-safe.
    ///
    /// # Errors
    /// When the node has stopped, and all earlier changes have been returned.
    pub async fn recv(&mut self) -> Result<Change<M::Command>, StopReason> {
        match self.receiver.recv().await {
            Ok(change) => {
                let context = change.context;
                Ok(match change.command() {
                    Some(command) => Change::Applied { command, context },
                    None => Change::Snapshot { context },
                })
            }
            Err(RecvError::Lagged(missed)) => Ok(Change::Lagged { missed }),
            Err(RecvError::Closed) => Err(self.lifecycle.stopped().await),
        }
    }
}
