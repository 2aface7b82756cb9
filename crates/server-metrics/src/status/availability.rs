//! Whether a server takes its full part in the ensemble, and how much more the ensemble can lose.

use super::wire;
use alloc::string::String;
use alloc::vec::Vec;
use serde::{Deserialize, Serialize};
use zk_types::ServerId;

/// One server's account. New fields go at the end.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Availability {
    /// Set while the server does not serve, or has no vote.
    #[serde(with = "wire::optional")]
    pub reason: Option<Reason>,
    /// How many more voters the ensemble can lose, if this server knows.
    pub spare_voters: Option<u64>,
    /// The voters whose memory is below the ensemble's data limit.
    pub small_voters: Vec<ServerId>,
}

/// Why a server does not serve, or has no vote.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Reason {
    /// The name of its row in `docs/troubleshooting.md`.
    pub name: String,
    /// The cause, and what ends it.
    pub message: String,
    /// Whether the server is ready even so, as one in read-only mode is.
    pub is_ready: bool,
}
