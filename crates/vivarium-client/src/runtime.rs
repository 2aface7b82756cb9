//! Where a client gets its sockets, timers, tasks, time and randomness.
//!
//! A client uses the runtime that is current when it is opened. That is tokio, except within
//! [`scope`]. The functions of this module use the current runtime too, so an application that
//! calls them in place of tokio's runs unchanged on tokio, on smol (see `examples/smol.rs`), and in
//! the simulator of the crate `vivarium-sim`.

pub(crate) use vivarium_runtime::internal::{ForcedYield, Handle, Pace, Slice, checkpoint, paced};
pub use vivarium_runtime::{
    Interval, JoinError, JoinHandle, Runtime, Socket, interval, now, random_seed, scope, sleep,
    spawn, spawn_with_handle, system_time, timeout,
};
