//! The ensemble as one server sees it.

use super::{Availability, MemoryShortage, wire};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use serde::{Deserialize, Serialize};
use zk_types::{Epoch, Member, ServerId, Zxid, is_wildcard_host};

/// A frame that asks for the [`EnsembleView`] in place of a session handshake, so that a server
/// without a leader can answer. It is too short for a handshake, so other servers close the
/// connection.
pub const ENSEMBLE_QUERY: &[u8] = b"\0\0\0\x11vivarium-ensemble";

/// One server's view of all members.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EnsembleView {
    /// The server that answers.
    pub server: ServerId,
    /// The leader, if there is one and this server knows which.
    pub leader: Option<ServerId>,
    /// How long this server has had no leader. Its data about other members is at least that old.
    pub leaderless_ms: Option<u64>,
    /// The members, by ID. A standalone server lists itself.
    #[serde(with = "wire::list")]
    pub members: Vec<MemberView>,
    /// The last elections since this server started, newest first.
    #[serde(with = "wire::list")]
    pub elections: Vec<Election>,
}

/// One member in an [`EnsembleView`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberView {
    /// The server's ID.
    pub id: ServerId,
    /// Whether it votes.
    pub voter: bool,
    /// Its client address, if that is known.
    pub address: Option<String>,
    /// Its quorum address.
    pub quorum_address: Option<String>,
    /// Its current role.
    pub role: MemberRole,
    /// Its last zxid.
    #[serde(serialize_with = "wire::optional_id")]
    pub zxid: Option<Zxid>,
    /// How many committed transactions it has not acknowledged.
    pub lag: Option<u64>,
    /// Its last report, if one has arrived.
    #[serde(with = "wire::optional")]
    pub status: Option<MemberStatus>,
}

/// A member's current role. The wire format has no room for more variants.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MemberRole {
    /// The responding server does not know.
    Unknown,
    /// The leader has no connection to it.
    Unreachable,
    /// It has no leader.
    Looking,
    /// It has no leader, and serves read-only clients.
    ReadOnly,
    /// It is catching up with the leader.
    Syncing,
    /// It follows the leader, and votes.
    Follower,
    /// It follows the leader, and does not vote.
    Observer,
    /// It leads.
    Leader,
    /// It is not part of an ensemble.
    Standalone,
}

impl MemberRole {
    /// The name in JSON, and in `srvr` for the roles that it has.
    pub fn name(self) -> &'static str {
        match self {
            MemberRole::Unknown => "unknown",
            MemberRole::Unreachable => "unreachable",
            MemberRole::Looking => "looking",
            MemberRole::ReadOnly => "read-only",
            MemberRole::Syncing => "syncing",
            MemberRole::Follower => "follower",
            MemberRole::Observer => "observer",
            MemberRole::Leader => "leader",
            MemberRole::Standalone => "standalone",
        }
    }

    /// Whether a member in this role accepts reads and writes.
    pub fn is_serving(self) -> bool {
        use MemberRole::{Follower, Leader, Observer, Standalone};
        matches!(self, Follower | Observer | Leader | Standalone)
    }
}

/// A server's own status report.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberStatus {
    /// The version, as in `srvr`.
    pub version: String,
    /// The client port, or else the secure client port.
    pub client_port: Option<u16>,
    /// Reads and pings, over about the last second.
    pub reads_per_second: u64,
    /// Writes, over the same time.
    pub writes_per_second: u64,
    /// The mean latency over the same time.
    pub latency_us: u64,
    /// The lowest latency since the start or the last `srst`.
    pub latency_min_ms: u64,
    /// The mean latency since then.
    pub latency_mean_us: u64,
    /// The highest latency since then.
    pub latency_max_ms: u64,
    /// Requests without a reply.
    pub outstanding: u64,
    /// Client connections.
    pub connections: u64,
    /// Watches of this server's clients.
    pub watches: u64,
    /// Znodes in the tree.
    pub znodes: u64,
    /// Bytes that count against the memory limit.
    pub memory_used: u64,
    /// The memory limit in bytes.
    pub memory_limit: Option<u64>,
    /// Bytes of the log and the snapshots.
    pub disk_used: u64,
    /// Free bytes on the fuller data volume, when the server last created a file.
    pub disk_free: Option<u64>,
}

/// An election, as one server saw it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Election {
    /// The new epoch.
    pub epoch: Epoch,
    /// Its leader, if this server knows it.
    pub leader: Option<ServerId>,
    /// When this server began to serve in the epoch, in Unix time.
    pub time_ms: i64,
    /// For how long it had had no leader.
    pub duration_ms: u64,
}

/// The whole answer to [`ENSEMBLE_QUERY`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct EnsembleReport {
    /// The members.
    pub view: EnsembleView,
    /// The id of the server's history.
    pub history_id: Option<u64>,
    /// Set while the memory is full or almost full.
    #[serde(with = "wire::optional")]
    pub memory_shortage: Option<MemoryShortage>,
    /// How far back the server's log reaches, at least.
    pub undo_reach_seconds: Option<u64>,
    /// Whether the server serves, and if not, why.
    #[serde(with = "wire::optional")]
    pub availability: Option<Availability>,
    /// How many global sessions have a password that is derived from their ID, and not random.
    pub derived_passwords: u64,
}

impl EnsembleReport {
    /// A report with these fields.
    pub fn new(view: EnsembleView, history_id: Option<u64>) -> EnsembleReport {
        EnsembleReport {
            view,
            history_id,
            memory_shortage: None,
            undo_reach_seconds: None,
            availability: None,
            derived_passwords: 0,
        }
    }

    /// Encodes the answer.
    pub fn to_frame(&self) -> Vec<u8> {
        framed(self)
    }

    /// Reads the answer; `None` if it is anything else, or cut off.
    pub fn from_frame(frame: &[u8]) -> Option<EnsembleReport> {
        let (length, record) = frame.split_first_chunk()?;
        let is_whole = usize::try_from(u32::from_be_bytes(*length)) == Ok(record.len());
        wire::decode(record).filter(|_| is_whole)
    }
}

fn framed(value: &impl Serialize) -> Vec<u8> {
    let record = wire::encode(value);
    let length = u32::try_from(record.len()).expect("an ensemble has few members");
    [&length.to_be_bytes(), &*record].concat()
}

impl EnsembleView {
    /// The answer to [`ENSEMBLE_QUERY`].
    pub fn to_frame(&self) -> Vec<u8> {
        framed(self)
    }

    /// Reads that answer; `None` if it is anything else, or cut off.
    pub fn from_frame(frame: &[u8]) -> Option<EnsembleView> {
        EnsembleReport::from_frame(frame).map(|report| report.view)
    }

    /// The member with this ID.
    pub fn member(&self, id: ServerId) -> Option<&MemberView> {
        self.members.iter().find(|member| member.id == id)
    }

    /// A sentence for the operator, if the server has no leader.
    pub fn why_out_of_date(&self) -> Option<String> {
        let (server, seconds) = (self.server, self.leaderless_ms?.div_ceil(1_000));
        Some(format!(
            "server {server} has had no leader for {seconds} s, so it does not know the state of the other members"
        ))
    }
}

/// A member's client address: from its `server.N` line, or else its quorum host with the port that
/// it reported. Wildcard hosts are skipped, because they would reach the operator's own machine.
pub fn client_address(member: &Member, reported_port: Option<u16>) -> Option<String> {
    let client = member.client.as_ref();
    let port = client.map(|client| client.port).or(reported_port)?;
    let quorum_hosts = member.addresses.iter().map(|address| &address.host);
    let mut hosts = client
        .map(|client| &client.host)
        .into_iter()
        .chain(quorum_hosts);
    let host = hosts.find(|host| !is_wildcard_host(host))?;
    Some(match host.contains(':') {
        true => format!("[{host}]:{port}"),
        false => format!("{host}:{port}"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wildcard_is_no_address_to_connect_to() {
        let address = |line, port| client_address(&Member::parse(line).unwrap(), port);
        assert_eq!(address("0.0.0.0:1:2;3", None), None);
        assert_eq!(address("0.0.0.0:1:2;a:3", Some(4)).unwrap(), "a:3");
        assert_eq!(address("[::1]:1:2;3", None).unwrap(), "[::1]:3");
        assert_eq!(address("a:1:2", Some(4)).unwrap(), "a:4");
        assert_eq!(address("a:1:2", None), None);
    }
}
