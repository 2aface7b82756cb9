//! Formats and parses a migration stage as an English phrase, for `srvr`. Released binaries depend
//! on these exact bytes, so add new facts to the fields in `new_server.rs`. In a phrase, "mark N"
//! is version N of the cutover znode.

use super::new_server::Stage;
use super::srvr::parse_zxid;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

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
                let diverged = if diverged { DIVERGED } else { "" };
                let aborted =
                    aborted.map_or_else(String::new, |at| format!(", mark {at} called off"));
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

    /// Accepts exactly what [`Stage::phrase`] writes: an unknown phrase might report a problem.
    pub(super) fn from_phrase(phrase: &str) -> Option<Stage> {
        let words = phrase.split([' ', ',']);
        let is_number = |word: &&str| word.trim_start_matches('-').starts_with(char::is_numeric);
        let numbers: Vec<&str> = words.clone().filter(is_number).collect();
        let stage = match (words.clone().next()?, &numbers[..]) {
            ("apart", []) => Stage::Disconnected,
            ("following", [zxid, servers, aborted @ ..]) => Stage::Following {
                zxid: parse_zxid(zxid)?,
                servers: servers.parse().ok()?,
                diverged: phrase.contains(DIVERGED),
                aborted: aborted.first().and_then(|version| version.parse().ok()),
            },
            ("late", [version, servers]) => Stage::Late {
                version: version.parse().ok()?,
                servers: servers.parse().ok()?,
            },
            ("beginning", []) => Stage::Bootstrapping,
            ("over", [lost_writes]) => Stage::Migrated {
                lost_writes: lost_writes.parse().ok()?,
            },
            _ => return None,
        };
        (stage.phrase() == phrase).then_some(stage)
    }
}

const DIVERGED: &str = ", and its tree differs";
