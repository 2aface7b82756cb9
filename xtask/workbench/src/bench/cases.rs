//! Benchmarks that start their own processes.

pub(super) mod bystander;
pub(super) mod client;
pub(super) mod connections;
pub(super) mod distance;
pub(super) mod drift;
pub(super) mod failures;
pub(super) mod instructions;
pub(super) mod io_threads;
pub(super) mod log;
mod probe;
pub(super) mod protocol;
pub(super) mod quiet;
pub(super) mod scale;
pub(super) mod size;
pub(super) mod state;
pub(super) mod tls;
mod tree;
pub(super) mod watches;
pub(super) mod znodes;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

/// A znode's value that no server, link or file system can compress.
fn random_value(seed: u64, bytes: usize) -> Vec<u8> {
    let mut value = vec![0; bytes];
    ChaCha8Rng::seed_from_u64(seed).fill_bytes(&mut value);
    value
}
