// Rustdoc cannot follow the README's links to files, so these definitions override them.
//! [oracles]: #in-the-repository
//! [sim]: #in-the-repository
//!
#![doc = include_str!("../README.md")]
//!
//! ## In the repository
//!
//! - `sim/oracles/README.md` (the oracles)
//! - `sim/README.md` (the simulator)
#![forbid(unsafe_code)]
#![allow(missing_docs, reason = "only the simulator uses this crate")]

pub mod acl;
pub mod bytes;
pub mod chain;
pub mod describe;
pub mod evidence;
pub mod image;
pub mod keeper;
pub mod login;
pub mod model;
pub mod peer_frames;
pub mod query;
pub mod txn;
pub mod wire;
