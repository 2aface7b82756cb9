#![forbid(unsafe_code)]
#![doc = include_str!("../README.md")]

mod addresses;
mod boundary;
mod history;
mod incidents;
mod process;
mod runtime;
mod server;
mod simulation;
mod timeline;
mod workload;

pub use history::{Call, History, Outcome};
pub use incidents::{Group, Step, incidents};
#[doc(hidden)]
pub use process::current_runtime;
pub use sim_core::{Fault, faults, proptest};
pub use simulation::Simulation;
pub use workload::Workload;
