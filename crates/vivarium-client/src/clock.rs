//! The clock of a session.

use crate::runtime::Handle;
use std::time::Duration;
use zk_types::Instant;

/// The runtime's monotonic clock, counted from the start of the session. It includes the time in
/// which the machine was suspended, because the session's timeout ran on meanwhile.
#[derive(Clone, Debug)]
pub(crate) struct Clock {
    runtime: Handle,
    origin: std::time::Instant,
    suspended_before: Duration,
}

impl Clock {
    pub(crate) fn start(runtime: Handle) -> Self {
        Clock {
            origin: runtime.now(),
            suspended_before: runtime.time_suspended(),
            runtime,
        }
    }

    fn suspended(&self) -> Duration {
        let total = self.runtime.time_suspended();
        total.saturating_sub(self.suspended_before)
    }

    pub(crate) fn now(&self) -> Instant {
        Instant::ZERO + self.runtime.now().duration_since(self.origin) + self.suspended()
    }

    /// Waits until `deadline`, or forever if there is none.
    pub(crate) async fn sleep_until(&self, deadline: Option<Instant>) {
        match deadline {
            Some(deadline) => {
                let deadline = self.origin
                    + deadline
                        .since(Instant::ZERO)
                        .saturating_sub(self.suspended());
                self.runtime.sleep_until(deadline).await;
            }
            None => std::future::pending().await,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runtime::{Runtime, Socket};
    use futures::future::BoxFuture;
    use std::io;
    use std::net::SocketAddr;
    use std::sync::{Arc, Mutex};

    /// A machine whose monotonic clock stands still.
    struct Laptop {
        now: std::time::Instant,
        suspended: Mutex<Duration>,
    }

    impl Runtime for Laptop {
        fn spawn(&self, _: BoxFuture<'static, ()>) {
            unreachable!("a clock has no tasks");
        }

        fn sleep_until(&self, deadline: std::time::Instant) -> BoxFuture<'static, ()> {
            assert!(deadline <= self.now, "it would sleep for ever");
            Box::pin(async {})
        }

        fn resolve(&self, _: String) -> BoxFuture<'static, io::Result<Vec<SocketAddr>>> {
            unreachable!("a clock has no sockets");
        }

        fn connect(&self, _: SocketAddr) -> BoxFuture<'static, io::Result<Box<dyn Socket>>> {
            unreachable!("a clock has no sockets");
        }

        fn now(&self) -> std::time::Instant {
            self.now
        }

        fn time_suspended(&self) -> Duration {
            *self.suspended.lock().unwrap()
        }
    }

    #[tokio::test]
    async fn a_suspend_counts_as_time() {
        let laptop = Arc::new(Laptop {
            now: Handle::current().now(),
            suspended: Mutex::new(Duration::from_secs(5)),
        });
        let clock = Clock::start(Handle::new(laptop.clone()));
        assert_eq!(clock.now(), Instant::ZERO);
        *laptop.suspended.lock().unwrap() = Duration::from_secs(65);
        assert_eq!(clock.now(), Instant::from_millis(60_000));
        clock.sleep_until(Some(Instant::from_millis(30_000))).await;
    }
}
