//! The message of the status exchange; see `docs/formats/peer-wire.md`.

use super::STATUS;
use alloc::vec::Vec;
use serde::{Deserialize, Serialize};
use server_metrics::status::{MemberRole, MemberStatus, ServerLoad, wire};
use zk_types::{Bytes, ServerId, Zxid};

/// A learner's report on itself and its observers, or the leader's table of all members. New fields
/// go at the end.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Message {
    /// Whether this is a learner's first report on its link, so that it has no table yet.
    pub(crate) is_first: bool,
    /// Whether `top` is running: in a report, on one of its servers; in a table, on any server.
    pub(crate) wants_load: bool,
    #[serde(with = "wire::list")]
    pub(crate) rows: Vec<Row>,
    #[serde(with = "wire::list")]
    pub(crate) loads: Vec<ServerLoad>,
    /// In a table: whether the leader gives new sessions random passwords.
    pub(crate) has_random_passwords: bool,
}

/// One connected server. New fields go at the end.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Row {
    pub(crate) id: ServerId,
    pub(crate) role: MemberRole,
    pub(crate) zxid: Option<Zxid>,
    pub(crate) lag: Option<u64>,
    #[serde(with = "wire::optional")]
    pub(crate) status: Option<MemberStatus>,
    /// True in every row with a status. A leader of 0.2.0 waits for that before it switches to
    /// random passwords.
    pub(crate) knows_random_passwords: bool,
}

impl Row {
    /// A server of which only the role is known.
    pub(crate) fn new(id: ServerId, role: MemberRole) -> Row {
        Row {
            id,
            role,
            zxid: None,
            lag: None,
            status: None,
            knows_random_passwords: false,
        }
    }
}

impl Message {
    pub(crate) fn encode(&self) -> Bytes {
        [&[STATUS], &*wire::encode(self)].concat().into()
    }

    pub(crate) fn row(&self, id: ServerId) -> Option<&Row> {
        self.rows.iter().find(|row| row.id == id)
    }

    /// Whether two messages list the same servers and roles, and differ at most in their
    /// measurements.
    pub(crate) fn has_same_structure(&self, other: &Message) -> bool {
        let outline = |row: &Row| (row.id, row.role, row.status.is_some());
        let rows = self.rows.iter().map(outline);
        (self.wants_load, self.loads.len()) == (other.wants_load, other.loads.len())
            && self.has_random_passwords == other.has_random_passwords
            && rows.eq(other.rows.iter().map(outline))
    }

    /// This table as a learner gets it.
    pub(crate) fn for_learner(&self, wants_load: bool, with_loads: bool) -> Message {
        let loads = with_loads.then(|| self.loads.clone());
        Message {
            is_first: false,
            wants_load,
            rows: self.rows.clone(),
            loads: loads.unwrap_or_default(),
            has_random_passwords: self.has_random_passwords,
        }
    }
}
