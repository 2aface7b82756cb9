//! What a server says about itself when it dials another.

use crate::history::Outline;
use crate::interface::DiskMark;
use serde::{Deserialize, Serialize};

/// The first thing to send over a dialled link: get it from [`crate::Zab::handshake`], and pass it
/// to the other server in [`crate::io::Input::Accepted`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Handshake {
    /// Whether the operator marked its disk as new.
    pub mark: DiskMark,
    /// Always sent as `true`, and ignored on receipt. Callers serialise this struct, so the field's
    /// name and position are a format.
    pub(crate) reads_heartbeats: bool,
    /// Its history, if it has [`crate::Settings::history`].
    pub outline: Option<Outline>,
}

impl Default for Handshake {
    /// The handshake of a server without a disk mark and without [`crate::Settings::history`].
    fn default() -> Handshake {
        Handshake {
            mark: DiskMark::None,
            reads_heartbeats: true,
            outline: None,
        }
    }
}
