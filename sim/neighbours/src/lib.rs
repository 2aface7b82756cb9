#![doc = include_str!("../README.md")]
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
