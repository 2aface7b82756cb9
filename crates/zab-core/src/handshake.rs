//! What a server says about itself when it dials another.

use crate::history::Outline;
use crate::interface::DiskMark;
use serde::{Deserialize, Serialize};

/// The first thing to send over a dialled link: get it from [`crate::Zab::handshake`], and pass it
/// to the other server in [`crate::io::Input::Accepted`].
///
/// The default stands for a server of a release that sent none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Handshake {
    /// Whether the operator marked its disk as new.
    pub mark: DiskMark,
    /// Whether it understands [`crate::io::Message::Heartbeat`]. As long as any learner does not,
    /// only [`crate::Settings::sync_limit`] detects a silent leader.
    pub reads_heartbeats: bool,
    /// Its history, if it has [`crate::Settings::history`].
    pub outline: Option<Outline>,
}
