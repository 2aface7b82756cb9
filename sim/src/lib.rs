#![forbid(unsafe_code)]
#![doc = include_str!("../README.md")]

mod collections;
mod faults;
mod operator;
mod oracles;
mod report;
mod scenario;
mod workload;
mod world;

pub use faults::nemesis::{
    Action, Fate, Harm, Limits, Mishap, MishapKind, Rift, Seat, StormKind, Strike,
};
pub use faults::sweep::{Boundary, Crash, Place, Sweep, SweepCounts, Unsynced};
pub use oracles::liveness::{Distribution, Recoveries, Recovery};
pub use report::catalogue::{FaultKind, RuleFamily, catalogue, rules};
pub use report::{Report, Verdict};
pub use report::{replay, trace, view};
pub use scenario::hunt::{Kill, activate, hunt, shrink_hunt};
pub use scenario::incident::replay_recording;
pub use scenario::real;
pub use scenario::script::{Ask, Op, Script};
pub use scenario::shrink::{Shrunk, Size, shrink};
pub use scenario::stage::{Sizes, Stage};
pub use scenario::{Anchored, Expect, Fact, Outcome, ReadError, Scenario, What, run_scenario};
pub use sim_core::internal::{
    Dials, Domain, IoFault as Trouble, Key, LieKind, Micros, NetKnobs, NoiseRules, Port, Rule,
    Side, Survival, Tape, Volume,
};
pub use world::checkpoint::Snapshot;
pub use world::deployment::Change;
pub use world::host::Death;
pub use world::net::{ConnName, Machine};
pub use world::options::{Options, Profile, Trace};
pub use world::run::{
    drawn, record, record_servers, run, run_script, run_script_with_tape, run_twice,
    run_with_hash_salt,
};
pub use world::swarm::{DiskFault, DiskKnobs, Fault, Locality, Minority, Swarm, WorkWeights};
