//! The tree's configuration.

use alloc::sync::Arc;

/// The tree's settings. All except the hash key must be equal on all servers of an ensemble.
///
/// Only [`hash_key`](Self::hash_key) is required. [`TreeConfig::new`] has defaults for the rest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TreeConfig {
    /// Key of the path index. Clients choose the paths, so the key must be unknown to them:
    /// choose it at random at each start. It affects no transaction, snapshot or digest.
    pub hash_key: [u64; 2],
    /// Whether nodes with a time to live may be created (`extendedTypesEnabled`).
    pub extended_types: bool,
    /// Whether hard quotas refuse writes (`enforceQuota`).
    pub enforce_quota: bool,
    /// Whether every permission check is skipped (`skipACL`).
    pub skip_acl: bool,
    /// The maximum size of a node's data, so that clients can always read back what they wrote.
    pub data_bytes_max: usize,
    /// Whether ACLs may name identities of the scheme `digest`.
    pub digest: bool,
    /// Whether ACLs may name identities of the scheme `sasl`.
    pub sasl: bool,
    /// A `sasl` id that matches every SASL-authenticated user (`letAnySaslUserDoX`).
    pub anybody_of_sasl: Option<Arc<str>>,
    /// Whether ACLs may name identities of the scheme `x509`.
    pub x509: bool,
}

impl TreeConfig {
    /// The defaults of `client-protocol.md` §16, with optional features off.
    pub fn new(hash_key: [u64; 2]) -> Self {
        TreeConfig {
            hash_key,
            extended_types: false,
            enforce_quota: false,
            skip_acl: false,
            data_bytes_max: usize::MAX,
            digest: true,
            sasl: false,
            anybody_of_sasl: None,
            x509: false,
        }
    }
}
