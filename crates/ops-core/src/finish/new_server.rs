//! The migration state that a new server reports in its response to `srvr`.

use super::phrases;
use super::setting::{self, Settings};
use super::srvr::{Srvr, parse_zxid};
use super::unreached::{self, Unreached};
use alloc::format;
use alloc::string::String;
use core::str::FromStr;
use zk_types::ServerId;

/// Starts the line of `key=value` fields. Readers ignore keys that they do not know.
///
/// ```text
/// Migration state: id=1 stage=following zxid=0x500000007 servers=3 diverged=false
/// ```
///
/// The English `Migration:` line before it is for people and for `vivarium status`; `Finish` reads
/// only the fields. The command succeeds only if a server states `stage=migrated`.
const FIELDS_LABEL: &str = "Migration state: ";

/// A new server's progress through the migration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Stage {
    /// It is not connected to the old leader.
    Disconnected,
    /// It serves clients with the old ensemble's data.
    Following {
        /// Its last transaction.
        zxid: u64,
        /// The size of the new ensemble.
        servers: usize,
        /// Whether its tree's digest differs from the old leader's.
        diverged: bool,
        /// The version of the cutover znode, if a cutover was aborted.
        aborted: Option<i32>,
    },
    /// It took its snapshot after the cutover, and waits for a new server that has the data as of
    /// the cutover.
    Late {
        /// The version of the cutover znode.
        version: i32,
        /// The size of the new ensemble.
        servers: usize,
    },
    /// It has applied the cutover, and waits for the new ensemble's first leader.
    Bootstrapping,
    /// It serves as a member of the new ensemble.
    Migrated {
        /// Writes that the old ensemble accepted after the cutover.
        lost_writes: u64,
    },
    /// It serves its own data, and states nothing about a migration. It may never have migrated,
    /// or it has restarted since, or it got its data from another new server.
    Unknown,
}

impl Stage {
    /// The lines that server `id` adds to its response to `srvr`, before `Mode:`.
    pub fn srvr_lines(self, id: ServerId) -> String {
        if self == Stage::Unknown {
            return String::new();
        }
        let (label, phrase, fields) = (phrases::LABEL, self.phrase(), self.fields());
        format!("{label}{phrase}\n{FIELDS_LABEL}id={id} {fields}\n")
    }

    fn fields(self) -> String {
        match self {
            Stage::Disconnected => "stage=disconnected".into(),
            Stage::Following {
                zxid,
                servers,
                diverged,
                aborted,
            } => {
                let aborted = aborted.map_or_default(|at| format!(" aborted={at}"));
                format!(
                    "stage=following zxid={zxid:#x} servers={servers} diverged={diverged}{aborted}"
                )
            }
            Stage::Late { version, servers } => {
                format!("stage=late version={version} servers={servers}")
            }
            Stage::Bootstrapping => "stage=bootstrapping".into(),
            Stage::Migrated { lost_writes } => format!("stage=migrated lost_writes={lost_writes}"),
            Stage::Unknown => "stage=unknown".into(),
        }
    }

    fn from_fields(fields: Fields<'_>) -> Option<Stage> {
        Some(match fields.text("stage")? {
            "disconnected" => Stage::Disconnected,
            "following" => Stage::Following {
                zxid: parse_zxid(fields.text("zxid")?)?,
                servers: fields.value("servers")?,
                diverged: fields.value("diverged")?,
                aborted: fields.value("aborted"),
            },
            "late" => Stage::Late {
                version: fields.value("version")?,
                servers: fields.value("servers")?,
            },
            "bootstrapping" => Stage::Bootstrapping,
            "migrated" => Stage::Migrated {
                lost_writes: fields.value("lost_writes")?,
            },
            _ => return None,
        })
    }
}

#[derive(Clone, Copy)]
struct Fields<'a>(&'a str);

impl<'a> Fields<'a> {
    fn text(self, key: &str) -> Option<&'a str> {
        let mut pairs = self.0.split(' ').filter_map(|field| field.split_once('='));
        pairs.find_map(|(name, value)| (name == key).then_some(value))
    }

    fn value<T: FromStr>(self, key: &str) -> Option<T> {
        self.text(key)?.parse().ok()
    }
}

/// A new server's response to `srvr`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct NewServer {
    /// Its migration stage.
    pub stage: Stage,
    /// The settings that the old ensemble's data needs, and that it lacks.
    pub lacks: Settings,
    /// A voter that it cannot reach.
    pub unreached: Option<Unreached>,
    /// `None` if it states nothing about a migration.
    pub(super) id: Option<u64>,
    pub(super) has_leader: bool,
}

impl From<Stage> for NewServer {
    fn from(stage: Stage) -> NewServer {
        NewServer {
            stage,
            lacks: Settings::default(),
            unreached: None,
            id: None,
            has_leader: true,
        }
    }
}

impl NewServer {
    /// Reads a response to `srvr`.
    ///
    /// # Errors
    /// If the server is not serving, is an Apache server, or reports a state that this version does
    /// not know.
    pub fn parse(srvr: &str) -> Result<NewServer, String> {
        let srvr = Srvr::parse(srvr)?;
        if srvr.is_vivarium() == Some(false) {
            return Err("it runs Apache ZooKeeper; pass the new servers with -s and the old ones with --old".into());
        }
        let fields = srvr.line(FIELDS_LABEL).map(Fields);
        let stage = match (fields, srvr.line(phrases::LABEL)) {
            (Some(fields), _) => Stage::from_fields(fields).ok_or(fields.0),
            (None, Some(phrase)) => Err(phrase),
            (None, None) => Ok(Stage::Unknown),
        };
        let unknown = |state| {
            format!(
                "its migration state \"{state}\" is unknown; use the server's version of vivarium"
            )
        };
        let unreached = srvr.line(unreached::LABEL);
        let unreached = unreached.map(|text| Unreached::parse(text).ok_or(text));
        Ok(NewServer {
            stage: stage.map_err(unknown)?,
            lacks: Settings::parse(srvr.line(setting::LABEL).unwrap_or_default()),
            unreached: unreached.transpose().map_err(unknown)?,
            id: fields.and_then(|fields| fields.value("id")),
            has_leader: !matches!(srvr.line("Mode: "), Some("looking" | "read-only")),
        })
    }
}
