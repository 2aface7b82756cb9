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

pub mod hash;
pub mod notes;
pub mod reasons;
pub mod replay;
pub mod shared_list;
pub mod story;
pub mod trace;
pub mod transcript;
pub mod view;
