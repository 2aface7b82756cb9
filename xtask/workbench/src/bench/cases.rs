//! Measurements that need more than a load on running servers. A measurement starts its own servers.

pub(super) mod drift;
pub(super) mod failures;
pub(super) mod io_threads;
pub(super) mod many;
pub(super) mod observers;
pub(super) mod quiet;
pub(super) mod scale;
pub(super) mod tls;
mod watches;
pub(super) mod znodes;
