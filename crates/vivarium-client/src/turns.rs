//! Queues in which a session's tasks take turns at a znode. A waiter that is not polled would block
//! its queue, so only the session's own tasks may wait in one.

use crate::lock;
use futures::future::{BoxFuture, FutureExt, MaybeDone, maybe_done};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use tokio::sync::{AcquireError, OwnedSemaphorePermit, Semaphore};
use tokio::task::unconstrained;

/// For each path, its queue and the number of places in it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Turns(Arc<Mutex<BTreeMap<String, Queue>>>);

type Queue = (Arc<Semaphore>, usize);

/// A place in a queue. Dropping it ends its turn.
pub(crate) struct Place {
    turns: Turns,
    path: String,
    permit: MaybeDone<BoxFuture<'static, Result<OwnedSemaphorePermit, AcquireError>>>,
}

impl Turns {
    pub(crate) fn place(&self, path: String) -> Place {
        let mut queues = lock(&self.0);
        let new = || (Arc::new(Semaphore::new(1)), 0);
        let (queue, places) = queues.entry(path.clone()).or_insert_with(new);
        *places += 1;
        // The first poll joins the queue. Tasks may start in any order, so it cannot wait for one.
        let mut permit = maybe_done(unconstrained(Arc::clone(queue).acquire_owned()).boxed());
        let _ = (&mut permit).now_or_never();
        let turns = self.clone();
        Place {
            turns,
            path,
            permit,
        }
    }
}

impl Place {
    pub(crate) fn has_turn(&self) -> bool {
        matches!(self.permit, MaybeDone::Done(_))
    }

    pub(crate) async fn turn(&mut self) {
        (&mut self.permit).await;
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut queues = lock(&self.turns.0);
        match queues.get_mut(&self.path) {
            Some((_, places @ 2..)) => *places -= 1,
            Some(_) | None => drop(queues.remove(&self.path)),
        }
    }
}
