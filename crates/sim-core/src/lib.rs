#![forbid(unsafe_code)]
#![doc = include_str!("../README.md")]

mod clock;
mod disk;
mod network;
mod noise;
mod queue;
mod rng;

/// The parts that this repository's other simulators are built from. They have no stable API.
#[doc(hidden)]
pub mod internal {
    pub use crate::clock::{Clock, Micros, SECOND, WORLD_BEGINS_MS};
    pub use crate::disk::{
        Failure, LieKind, SimDisk, Survival, Tally, Trouble, Volume, is_snapshot, small,
    };
    pub use crate::network::{
        ConnKey, ConnNumber, Dials, Law, Name, NetEvent, NetKnobs, Network, Node, Port, Side,
        Target, Told, What,
    };
    pub use crate::noise::{Domain, Key, Noise, NoiseRules, Rule, Tape};
    pub use crate::queue::{Named, Queue};
    pub use crate::rng::Dice;
}
