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

pub mod bound;
pub mod draws;
pub mod fault;

pub mod members;
pub mod names;
pub mod options;
pub mod policy;
pub mod scenario;
pub mod script;
pub mod settings;
mod words;
