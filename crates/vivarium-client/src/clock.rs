//! The clock of a session.

use crate::runtime::Handle;
use zk_types::Instant;

/// The runtime's monotonic clock, counted from the start of the session.
#[derive(Clone, Debug)]
pub(crate) struct Clock {
    runtime: Handle,
    origin: std::time::Instant,
}

impl Clock {
    pub(crate) fn start(runtime: Handle) -> Self {
        let origin = runtime.now();
        Clock { runtime, origin }
    }

    pub(crate) fn now(&self) -> Instant {
        Instant::ZERO + self.runtime.now().duration_since(self.origin)
    }

    /// Waits until `deadline`, or forever if there is none.
    pub(crate) async fn sleep_until(&self, deadline: Option<Instant>) {
        match deadline {
            Some(deadline) => {
                let deadline = self.origin + deadline.since(Instant::ZERO);
                self.runtime.sleep_until(deadline).await;
            }
            None => std::future::pending().await,
        }
    }
}
