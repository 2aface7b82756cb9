#![forbid(unsafe_code)]
#![doc = include_str!("../README.md")]

mod clock;
mod disk;
mod environment;
mod fault;
mod network;
mod noise;
mod queue;
mod rng;

pub use clock::{Clock, Micros, SECOND, START_WALL_MS};
pub use disk::{
    Counters, DiskError, IoFault, LieKind, SimDisk, Survival, Volume, is_snapshot, is_sync,
    metadata_file,
};
pub use environment::{Environment, Event, Incoming, SocketId};
pub use fault::{Fault, describe_fault};
pub use network::{
    ConnKey, ConnNumber, Dials, LatencyModel, NetEvent, NetKnobs, Network, Node, Port, Resolution,
    Side, SocketEvent, SocketIo, Target,
};
pub use noise::{Domain, Key, Noise, NoiseRules, Rule, Tape};
pub use queue::{Named, Queue};
pub use rng::Rng;
