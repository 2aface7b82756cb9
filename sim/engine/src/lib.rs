#![doc = include_str!("../README.md")]
#![forbid(unsafe_code)]
#![allow(missing_docs, reason = "only the simulator uses this crate")]

mod console;
mod ensemble;
mod environment;
mod event;
mod handle;
mod host;
mod migration;
mod nemesis;
mod net;
mod operator;
mod panics;
pub mod report;
pub mod run;
pub mod scenario;
pub mod stage;
pub mod sweep;
mod workload;
pub mod world;
