// Rustdoc cannot follow the README's links to files, so these definitions override them.
//! [sim]: #in-the-repository
//!
#![doc = include_str!("../README.md")]
//!
//! ## In the repository
//!
//! - `sim/README.md` (the simulator)
#![forbid(unsafe_code)]
#![allow(missing_docs, reason = "only the simulator uses this crate")]

mod admission;
pub mod availability;
pub mod checks;
pub mod clients;
mod durability;
mod election;
mod failover;
pub mod history;
mod leader_confirmation;
mod leases;
pub mod ledger;
mod links;
pub mod liveness;
pub mod load;
pub mod log_matching;
pub mod memory;
pub mod observation;
mod outage;
pub mod peer_auth;
pub mod quorum_model;
mod quota_notices;
mod reads;
pub mod reconfig;
pub mod replication;
pub mod rule;
pub mod service;
pub mod sessions;
#[cfg(test)]
mod synthetic;
mod timeline;
pub mod violation;
pub mod void;
pub mod watches;
mod wrong_result;
