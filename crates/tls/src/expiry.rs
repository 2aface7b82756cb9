//! When the certificate in use expires, for monitoring.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// The expiry time of a port's certificate. Clones share the value, and it follows reloads.
#[derive(Clone, Debug, Default)]
pub struct Expiry(Arc<AtomicU64>);

impl Expiry {
    /// Seconds since 1970; `None` until a certificate is loaded.
    pub fn get(&self) -> Option<u64> {
        Some(self.0.load(Ordering::Relaxed)).filter(|seconds| *seconds != 0)
    }

    pub(crate) fn set(&self, seconds: u64) {
        self.0.store(seconds, Ordering::Relaxed);
    }
}

/// Always equal: the expiry is not a setting, so it must not affect comparisons of `TlsOptions`.
impl PartialEq for Expiry {
    fn eq(&self, _: &Expiry) -> bool {
        true
    }
}

impl Eq for Expiry {}
