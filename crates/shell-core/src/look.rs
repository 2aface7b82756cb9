//! Closures that other threads send to the server's thread.

use replica::Replica;
use replica::io::RestoreError;
use std::fmt;
use zk_types::Zxid;

/// Something to call with the replica.
pub struct Look(Box<dyn FnOnce(&Replica) + Send>);

impl Look {
    pub fn new(look: impl FnOnce(&Replica) + Send + 'static) -> Look {
        Look(Box::new(look))
    }

    pub fn at(self, replica: &Replica) {
        (self.0)(replica);
    }
}

impl fmt::Debug for Look {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Look")
    }
}

/// Receives the outcome of a batch of restore operations.
pub struct RestoreCallback(pub Box<dyn FnOnce(Result<Zxid, RestoreError>) + Send>);

impl RestoreCallback {
    pub fn call(self, outcome: Result<Zxid, RestoreError>) {
        (self.0)(outcome);
    }
}

impl fmt::Debug for RestoreCallback {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("RestoreCallback")
    }
}
