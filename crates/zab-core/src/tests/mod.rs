//! The test harnesses and the tests built on them. Unit tests are next to the modules that they test.
//!
//! `cluster` simulates whole ensembles under faults. `scripted` drives one server message by message.

mod cluster;
mod scripted;
