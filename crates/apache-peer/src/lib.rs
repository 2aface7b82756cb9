#![no_std]
#![forbid(unsafe_code)]
#![doc = include_str!("../README.md")]

extern crate alloc;
#[cfg(test)]
extern crate std;

mod loading;
mod lookup;
mod observer;
mod packet;
#[cfg(test)]
mod tests;

pub use loading::State;
pub use observer::{Fault, Input, Observer, Output, Settings, Transaction};
pub use packet::{Kind, Packet};
