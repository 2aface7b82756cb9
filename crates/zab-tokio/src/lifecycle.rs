//! Tells callers when a node has stopped.

use crate::{Status, StopReason};
use std::sync::{Arc, mpsc};
use std::time::Duration;
use tokio::sync::{oneshot, watch};

/// Gets its value when the node stops, and is closed when the directory and the ports are free.
#[derive(Clone)]
pub(crate) struct Lifecycle(pub(crate) watch::Receiver<Option<StopReason>>);

impl Lifecycle {
    /// Does not wait for the disk.
    pub(crate) async fn reason(&self) -> StopReason {
        let mut receiver = self.0.clone();
        let reason = receiver.wait_for(Option::is_some).await;
        let reason = reason.ok().and_then(|reason| reason.clone());
        reason.expect("the node's thread reports why it ends")
    }

    pub(crate) async fn released(&self) -> StopReason {
        let mut receiver = self.0.clone();
        while receiver.changed().await.is_ok() {}
        self.reason().await
    }
}

/// Keeps open the channels whose closing tells the owner that the directory and the ports are free.
pub(crate) struct InUse {
    pub(crate) _status: watch::Sender<Status>,
    pub(crate) stopped: watch::Sender<Option<StopReason>>,
}

/// The network task's hold on the node's thread. A runtime that shuts down drops it, and so stops
/// the node and waits for its directory.
pub(crate) struct NodeThread {
    pub(crate) stop: Box<dyn Fn() + Send>,
    /// Both close when the thread ends.
    pub(crate) ended: (oneshot::Receiver<()>, mpsc::Receiver<()>),
    pub(crate) _in_use: Arc<InUse>,
}

impl NodeThread {
    /// Runs `network`, which ends with the node.
    pub(crate) fn spawn_with(self, network: impl Future<Output = ()> + Send + 'static) {
        // A tuple is dropped in order, so the ports close first, even if the task never runs.
        let mut both = (Box::pin(network), self);
        tokio::spawn(async move {
            (&mut both.0).await;
            let _ = (&mut both.1.ended.0).await;
            drop(both);
        });
    }
}

impl Drop for NodeThread {
    fn drop(&mut self) {
        (self.stop)();
        let _ = self.ended.1.recv_timeout(RUNTIME_SHUTDOWN_TIMEOUT);
    }
}

/// The state machine may be waiting for the thread that drops the runtime.
const RUNTIME_SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);
