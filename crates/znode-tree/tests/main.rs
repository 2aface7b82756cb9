//! Effects and error codes of requests on the tree.
#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod adoption;
mod boundaries;
mod check_order;
mod embedding;
mod epochs;
mod extremes;
#[path = "../examples/in_memory.rs"]
mod in_memory;
mod lifetimes;
mod logging;
mod memory;
mod model;
mod multi;
mod pages;
mod quota_rights;
mod quotas;
mod reports;
mod restoration;
mod semantics;
mod strategies;
mod subtrees;
mod support;

use support::WriteOutcome;
