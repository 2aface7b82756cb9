#![no_std]
#![forbid(unsafe_code)]
#![doc = include_str!("../README.md")]

extern crate alloc;

mod links;
pub mod reconfiguration;
mod shell_mistakes;

pub use links::*;
pub use shell_mistakes::{OwedInput, ShellMistake, TimeoutCheck};
