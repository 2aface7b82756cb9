#![forbid(unsafe_code)]
#![doc = include_str!("../README.md")]

mod addresses;
mod boundary;
mod process;
mod runtime;
mod server;
mod simulation;

pub use sim_core::Fault;
pub use simulation::Simulation;
