//! A lock for many readers or a single writer.

use super::lock::{Lock, LockGuard};
use crate::{Client, Error};
use recipes::Claim;
use zk_types::Acl;

/// A lock that many readers hold at once, or one writer. A waiting writer holds up the readers
/// behind it.
///
/// kazoo's `ReadLock` and `WriteLock` and Curator's `InterProcessReadWriteLock` at the same path
/// are the same lock.
#[derive(Clone, Debug)]
pub struct ReadWriteLock {
    read: Lock,
    write: Lock,
}

impl ReadWriteLock {
    /// The lock at `path`.
    pub fn new(client: &Client, path: &str) -> ReadWriteLock {
        let lock = Lock::new(client, path);
        ReadWriteLock {
            read: lock.clone().claiming(Claim::Read),
            write: lock.claiming(Claim::Write),
        }
    }

    /// As [`Lock::acl`].
    #[must_use]
    pub fn acl(self, acl: &[Acl]) -> ReadWriteLock {
        let (read, write) = (self.read.acl(acl), self.write.acl(acl));
        ReadWriteLock { read, write }
    }

    /// As [`Lock::in_container`].
    #[must_use]
    pub fn in_container(self) -> ReadWriteLock {
        let (read, write) = (self.read.in_container(), self.write.in_container());
        ReadWriteLock { read, write }
    }

    /// Acquires the read lock, once no writer is ahead in the queue.
    ///
    /// # Errors
    /// As [`Lock::acquire`].
    pub async fn read(&self) -> Result<LockGuard, Error> {
        self.read.acquire().await
    }

    /// Acquires the write lock, once no other client is ahead in the queue.
    ///
    /// # Errors
    /// As [`Lock::acquire`].
    pub async fn write(&self) -> Result<LockGuard, Error> {
        self.write.acquire().await
    }
}
