//! Transactions and replies in words, for failure reports.

use crate::model::{Answer, Excess};
use crate::txn::Change;
use crate::wire::WireStat;
use sim_script::names::zxid_name;
use std::fmt;
use zk_types::ErrorCode;

/// How many facts of one side a comparison shows.
const FACTS_MAX: usize = 4;

/// ZooKeeper's name for the error code in a reply.
pub fn outcome(code: i32) -> String {
    match ErrorCode::from_code(code) {
        Some(error) => format!("{error:?}"),
        None if code == 0 => "success".to_owned(),
        None => format!("the unknown error {code}"),
    }
}

/// Compares two lists of facts, and leaves out those that they share.
pub fn contrast(seen: Vec<String>, mut expected: Vec<String>) -> String {
    let mut wrong = Vec::new();
    for fact in seen {
        match expected.iter().position(|it| *it == fact) {
            Some(at) => drop(expected.remove(at)),
            None => wrong.push(fact),
        }
    }
    match (wrong.is_empty(), expected.is_empty()) {
        (true, true) => "other bytes than expected, in a part that is not shown".to_owned(),
        (true, false) => format!("too little; also expected {}", list(&expected)),
        (false, true) => format!("the unexpected {}", list(&wrong)),
        (false, false) => format!("{}; expected {}", list(&wrong), list(&expected)),
    }
}

fn list(facts: &[String]) -> String {
    let more = if facts.len() > FACTS_MAX { ", …" } else { "" };
    facts[..facts.len().min(FACTS_MAX)].join(", ") + more
}

/// The mode of a creation, after a space; nothing for a persistent znode.
pub(crate) fn create_mode(flags: i32) -> &'static str {
    match flags {
        0 => "",
        1 => " ephemeral",
        2 => " sequential",
        3 => " ephemeral sequential",
        4 => " container",
        5 => " with a TTL",
        6 => " sequential with a TTL",
        _ => " with invalid flags",
    }
}

/// The watches that `checkWatches` or `removeWatches` means.
pub fn watch_kind(kind: i32) -> &'static str {
    match kind {
        1 => "child",
        2 => "data",
        3 => "any",
        4 => "persistent",
        5 => "recursive",
        _ => "invalid",
    }
}

pub fn excerpt(data: Option<&[u8]>) -> String {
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
            Change::Error(code) => f.write_str(&outcome(*code)),
        }
    }
}

impl fmt::Display for Excess {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Excess {
            root, limit, used, ..
        } = self;
        let unit = if self.is_bytes { "bytes" } else { "znodes" };
        write!(f, "{used} {unit} in {root} against a quota of {limit}")
    }
}

impl Answer {
    /// The outcome and the fields, for [`contrast`].
    pub fn facts(&self) -> Vec<String> {
        let fields = match self {
            Answer::Error(code) => return vec![outcome(*code)],
            Answer::Multi(parts) => return multi_facts(parts),
            Answer::Created { path, stat } => {
                let stat = stat.iter().flat_map(WireStat::facts);
                [format!("path {path}")].into_iter().chain(stat).collect()
            }
            Answer::Stat(stat) => stat.facts(),
            Answer::Void => Vec::new(),
        };
        [vec![outcome(0)], fields].concat()
    }
}

fn multi_facts(parts: &[Result<Answer, i32>]) -> Vec<String> {
    let mut all = Vec::new();
    for (number, part) in (1..).zip(parts) {
        let facts = match part {
            Ok(answer) => answer.facts(),
            // The other parts of a failed multi only echo the failure.
            Err(0 | crate::model::code::LATER_OPERATION) => continue,
            Err(code) => vec![outcome(*code)],
        };
        all.extend(
            facts
                .iter()
                .map(|fact| format!("{fact} in operation {number}")),
        );
    }
    all
}

impl WireStat {
    /// The fields, for [`contrast`].
    pub fn facts(&self) -> Vec<String> {
        vec![
            format!("version {}", self.version),
            format!("ephemeralOwner {:#x}", self.owner),
            format!("czxid {}", zxid_name(self.czxid)),
            format!("mzxid {}", zxid_name(self.mzxid)),
            format!("pzxid {}", zxid_name(self.pzxid)),
            format!("cversion {}", self.cversion),
            format!("aversion {}", self.aversion),
            format!("dataLength {}", self.data_length),
            format!("numChildren {}", self.children),
            format!("ctime {}", self.ctime),
            format!("mtime {}", self.mtime),
        ]
    }
}
