//! Formats a migration stage as an English phrase, for `srvr`. `vivarium status` reads the first
//! word; `vivarium migrate` reads only the fields in `new_server.rs`, so add new facts there. In a
//! phrase, "mark N" is version N of the cutover znode.

use super::new_server::Stage;
use alloc::format;
use alloc::string::String;

/// Starts the phrase's line in a response to `srvr`.
pub(super) const LABEL: &str = "Migration: ";

impl Stage {
    /// The text after `Migration: ` in a response to `srvr`.
    pub fn phrase(self) -> String {
        match self {
            Stage::Disconnected => "apart".into(),
            Stage::Following {
                zxid,
                servers,
                diverged,
                aborted,
            } => {
                let diverged = if diverged {
                    ", and its tree differs"
                } else {
                    ""
                };
                let aborted = aborted.map_or_default(|at| format!(", mark {at} called off"));
                format!("following to {zxid:#x}, one of {servers} new servers{diverged}{aborted}")
            }
            Stage::Late { version, servers } => {
                format!("late behind mark {version}, one of {servers} new servers")
            }
            Stage::Bootstrapping => "beginning".into(),
            Stage::Migrated { lost_writes } => format!("over, {lost_writes} writes left behind"),
            Stage::Unknown => "unknown".into(),
        }
    }
}
