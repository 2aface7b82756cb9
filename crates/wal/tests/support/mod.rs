//! An in-memory disk, a reference model, and a harness that checks the log against the model.
#![allow(dead_code, reason = "every test uses a part of it")]

mod calls;
mod crashes;
pub(crate) mod disk;
pub(crate) mod harness;
pub(crate) mod model;
pub(crate) mod rng;
