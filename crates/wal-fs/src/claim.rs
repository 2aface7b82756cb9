//! Keeps two servers of one process out of the same directories. The system's lock cannot, because
//! clones of [`crate::DataDirectories`] share it.

use crate::retry::pause;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// Keeps a flag set until it is dropped.
#[derive(Debug)]
pub(crate) struct Claim(Arc<AtomicBool>);

impl Claim {
    /// Waits briefly, because the threads of a server that was dropped may still be exiting.
    pub(crate) fn take(is_claimed: &Arc<AtomicBool>) -> Option<Claim> {
        for _ in 0..ATTEMPTS {
            if !is_claimed.swap(true, Ordering::Acquire) {
                return Some(Claim(Arc::clone(is_claimed)));
            }
            pause(RETRY_INTERVAL);
        }
        None
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        self.0.store(false, Ordering::Release);
    }
}

const ATTEMPTS: u32 = 50;
const RETRY_INTERVAL: Duration = Duration::from_millis(20);
