// Rustdoc cannot follow the README's links to files, so these definitions override them.
//! [identity]: #in-the-repository
//! [neighbours]: #in-the-repository
//! [sim]: #in-the-repository
//!
#![doc = include_str!("../README.md")]
//!
//! ## In the repository
//!
//! - `sim/oracles.md#identity` (identity rules)
//! - `sim/faults.md#neighbours` (mistake)
//! - `sim/README.md` (the simulator)
#![forbid(unsafe_code)]
#![allow(missing_docs, reason = "only the simulator uses this crate")]

mod clients;
mod draw;
mod histories;
mod machines;
mod mistake;
mod run;
mod server;
mod site;

pub use self::run::{Played, play, record};
