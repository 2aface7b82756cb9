//! Transactions and replies in words, for failure reports.

use crate::model::Answer;
use crate::txn::Change;
use crate::wire::WireStat;
use std::fmt;

fn excerpt(data: Option<&[u8]>) -> String {
    data.map_or_else(
        || "no data".to_owned(),
        |data| {
            format!(
                "{} bytes ({})",
                data.len(),
                data[..data.len().min(16)].escape_ascii()
            )
        },
    )
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Change::CreateSession { timeout_ms } => write!(f, "open a session of {timeout_ms} ms"),
            Change::CloseSession { paths } => {
                write!(f, "close the session and delete [{}]", paths.join(", "))
            }
            Change::Create(new) => write!(
                f,
                "create {} with {}, ACL {}, owner {:#x}, parent counter {}",
                new.path,
                excerpt(new.data.as_deref()),
                new.acl,
                new.owner,
                new.parent_cversion
            ),
            Change::Delete { path } | Change::Reap { path } => write!(f, "delete {path}"),
            Change::SetData {
                path,
                data,
                version,
            } => write!(
                f,
                "set {path} to {}, version {version}",
                excerpt(data.as_deref())
            ),
            Change::SetAcl { path, acl, version } => {
                write!(f, "set the ACL of {path} to {acl}, version {version}")
            }
            Change::Members { .. } => f.write_str("reconfigure"),
            Change::Check => f.write_str("no change"),
            Change::Multi(parts) => write!(
                f,
                "[{}]",
                parts
                    .iter()
                    .map(Change::to_string)
                    .collect::<Vec<_>>()
                    .join("; ")
            ),
            Change::Error(code) => write!(f, "error {code}"),
        }
    }
}

impl fmt::Display for Answer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Answer::Created { path, stat: None } => f.write_str(path),
            Answer::Created {
                path,
                stat: Some(stat),
            } => write!(f, "{path} with {stat}"),
            Answer::Stat(stat) => stat.fmt(f),
            Answer::Void => f.write_str("success"),
            Answer::Multi(parts) => {
                let parts = parts
                    .iter()
                    .map(|part| part.clone().unwrap_or_else(Answer::Error).to_string());
                write!(f, "[{}]", parts.collect::<Vec<_>>().join("; "))
            }
            Answer::Error(code) => write!(f, "error {code}"),
        }
    }
}

impl fmt::Display for WireStat {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "version {}, cversion {}, aversion {}, mzxid {:#x}, pzxid {:#x}",
            self.version, self.cversion, self.aversion, self.mzxid, self.pzxid
        )
    }
}
