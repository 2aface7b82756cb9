//! Ensemble status and load reports, which servers send to each other and to operators.
//!
//! Each type has a binary form for the wire and, through the same `Serialize`, a JSON form for
//! people.

mod availability;
mod columns;
mod ensemble;
mod meter;
mod shortage;
mod top;
pub mod wire;

pub use availability::{Availability, Reason};
pub use columns::aligned;
pub use ensemble::{
    ENSEMBLE_QUERY, Election, EnsembleReport, EnsembleView, MemberRole, MemberStatus, MemberView,
    client_address,
};
pub use meter::Meter;
pub use shortage::MemoryShortage;
pub use top::{
    PathLoad, SESSIONS_PATH, ServerLoad, ServerSample, SessionLoad, Subtree, TOP_PATH, Top,
    largest_subtrees, parse_session,
};
