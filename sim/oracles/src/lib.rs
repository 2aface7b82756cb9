#![doc = include_str!("../README.md")]
#![forbid(unsafe_code)]
#![allow(missing_docs, reason = "only the simulator uses this crate")]

pub mod acl;
mod admission;
pub mod bytes;
pub mod checks;
pub mod clients;
pub mod collections;
mod durability;
mod election;
pub mod evidence;
mod failover;
pub mod history;
pub mod image;
mod keeper;
mod leader_confirmation;
pub mod ledger;
mod links;
pub mod liveness;
pub mod log_matching;
pub mod login;
mod memory;
pub mod model;
pub mod observation;
pub mod peer_auth;
pub mod peer_frames;
mod query;
pub mod quorum_model;
mod reads;
pub mod reconfig;
pub mod replication;
pub mod rule;
pub mod service;
pub mod sessions;
#[cfg(test)]
mod synthetic;
mod timeline;
pub mod txn;
pub mod violation;
pub mod watches;
pub mod wire;
