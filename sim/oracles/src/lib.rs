#![doc = include_str!("../README.md")]
#![forbid(unsafe_code)]
#![allow(missing_docs, reason = "only the simulator uses this crate")]

pub mod acl;
pub mod admission;
pub mod bytes;
pub mod chains;
pub mod checks;
pub mod clients;
pub mod collections;
pub mod durability;
pub mod evidence;
mod failover;
pub mod history;
pub mod image;
mod keeper;
pub mod ledger;
mod links;
pub mod liveness;
pub mod login;
pub mod memory;
pub mod model;
pub mod observation;
pub mod peer_auth;
pub mod peer_frames;
pub mod peers;
pub mod query;
pub mod quorum_model;
pub mod reads;
pub mod reconfig;
pub mod rule;
pub mod service;
pub mod sessions;
pub mod syncs;
#[cfg(test)]
mod synthetic;
pub mod timeline;
pub mod txn;
pub mod violation;
pub mod votes;
pub mod watches;
pub mod wire;
