//! Queues in which a session's tasks take turns at a znode. A waiter that is not polled would block
//! its queue, so only the session's own tasks may wait in one.

use crate::lock;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use tokio::sync::{Semaphore, SemaphorePermit};

/// For each path, its queue and the number of places in it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Turns(Arc<Mutex<BTreeMap<String, Queue>>>);

type Queue = (Arc<Semaphore>, usize);

pub(crate) struct Place {
    turns: Turns,
    path: String,
    queue: Arc<Semaphore>,
}

impl Turns {
    pub(crate) fn place(&self, path: String) -> Place {
        let mut queues = lock(&self.0);
        let new = || (Arc::new(Semaphore::new(1)), 0);
        let (queue, places) = queues.entry(path.clone()).or_insert_with(new);
        *places += 1;
        let (turns, queue) = (self.clone(), Arc::clone(queue));
        Place { turns, path, queue }
    }
}

impl Place {
    pub(crate) async fn turn(&self) -> SemaphorePermit<'_> {
        self.queue.acquire().await.expect("it is never closed")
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
