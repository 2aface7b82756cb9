//! Counts and expiry of sessions.

mod counts;
mod deadlines;
mod lease;
#[path = "support/model.rs"]
mod model;
mod stalls;
#[path = "support/steps.rs"]
mod steps;
