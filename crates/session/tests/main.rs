//! The session tables, expiry and the lease.
#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod counts;
mod deadlines;
mod extremes;
mod lease;
mod lessee;
mod lessor;
mod member;
mod member_faults;
mod member_load;
#[path = "support/model.rs"]
mod model;
mod stalls;
#[path = "support/steps.rs"]
mod steps;
mod tables;
#[path = "support/voters.rs"]
mod voters;

fn at(ms: u64) -> session::Instant {
    session::Instant::from_millis(ms)
}
