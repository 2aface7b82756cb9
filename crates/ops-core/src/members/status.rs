//! What a member reports in its answer to `srvr`, and where to ask it.

use alloc::borrow::ToOwned;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use zk_types::{Member, Membership, PeerRole, ServerId, is_wildcard_host};

/// The state of a member that serves clients.
#[derive(Clone, Debug)]
pub(super) struct Status {
    mode: String,
    zxid: u64,
}

impl Status {
    /// `None` if the server is not serving.
    pub(super) fn parse(answer: &str) -> Option<Status> {
        let field = |name: &str| answer.lines().find_map(|line| line.strip_prefix(name));
        let zxid = field("Zxid: 0x").and_then(|zxid| u64::from_str_radix(zxid, 16).ok());
        Some(Status {
            mode: field("Mode: ")?.to_owned(),
            zxid: zxid.unwrap_or_default(),
        })
    }
}

/// Serving clients is not enough: a partitioned server may be read-only, and a misconfigured one standalone.
pub(super) fn check_caught_up(answer: &str) -> Result<(), String> {
    let Status { mode, .. } = Status::parse(answer).ok_or("it is not serving yet")?;
    if ["observer", "follower", "leader"].contains(&&*mode) {
        Ok(())
    } else {
        Err(format!("its mode is {mode}, so it follows no leader"))
    }
}

/// A member's client address. If it listens on a wildcard, the host comes from its quorum address. `None` if that is a
/// wildcard too, because it would reach the operator's own machine.
pub(super) fn client_address(member: &Member) -> Option<String> {
    let client = member.client.as_ref()?;
    let quorum_hosts = member.addresses.iter().map(|address| &address.host);
    let mut hosts = [&client.host].into_iter().chain(quorum_hosts);
    let host = hosts.find(|host| !is_wildcard_host(host))?;
    let (open, close) = if host.contains(':') {
        ("[", "]")
    } else {
        ("", "")
    };
    Some(format!("{open}{host}{close}:{}", client.port))
}

/// One row of `members list`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ListedMember {
    /// The server's ID.
    pub id: ServerId,
    /// Whether it votes.
    pub role: PeerRole,
    /// Its mode in `srvr`, `down`, or `not known` if it has no client address.
    pub mode: String,
    /// Its last zxid, if it answered.
    pub zxid: Option<u64>,
    /// How many transactions it lacks, if it is in the newest epoch.
    pub behind: Option<u64>,
    /// Its client address, or else its quorum address.
    pub address: String,
}

/// `statuses` has an entry for each member that was asked.
pub(super) fn rows(
    members: &Membership,
    statuses: &BTreeMap<ServerId, Option<Status>>,
) -> Vec<ListedMember> {
    let zxids = statuses.values().flatten().map(|status| status.zxid);
    let newest = zxids.max().unwrap_or_default();
    let row = |(id, member): (ServerId, &Member)| {
        let (mode, zxid) = match statuses.get(&id) {
            Some(Some(Status { mode, zxid })) => (mode.as_str(), Some(*zxid)),
            Some(None) => ("down", None),
            None => ("not known", None),
        };
        ListedMember {
            id,
            role: member.role,
            mode: mode.to_owned(),
            zxid,
            behind: zxid
                .filter(|zxid| zxid >> 32 == newest >> 32)
                .map(|zxid| newest - zxid),
            address: client_address(member).unwrap_or_else(|| member.addresses[0].to_string()),
        }
    };
    members.iter().map(row).collect()
}

/// The text of `members list`.
pub(super) fn table(rows: &[ListedMember]) -> String {
    let line = |[id, role, mode, behind, address]: [&str; 5]| {
        format!("{id:<8}{role:<13}{mode:<12}{behind:<9}{address}\n")
    };
    let mut text = line(["SERVER", "ROLE", "MODE", "BEHIND", "ADDRESS"]);
    for row in rows {
        let behind = match (row.behind, row.zxid) {
            (Some(behind), _) => behind.to_string(),
            (None, Some(_)) => "an epoch".to_owned(),
            (None, None) => String::new(),
        };
        let (id, role) = (row.id.to_string(), row.role.to_string());
        text += &line([&id, &role, &row.mode, &behind, &row.address]);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wildcard_is_no_address_to_connect_to() {
        let address = |line| client_address(&Member::parse(line).unwrap());
        assert_eq!(address("0.0.0.0:1:2;3"), None);
        assert_eq!(address("0.0.0.0:1:2;a:3").as_deref(), Some("a:3"));
        assert_eq!(address("[::1]:1:2;3").as_deref(), Some("[::1]:3"));
    }

    #[test]
    fn only_a_server_with_a_leader_has_caught_up() {
        assert_eq!(check_caught_up("Zxid: 0x1\nMode: observer\n"), Ok(()));
        for answer in ["Mode: read-only\n", "Mode: standalone\n", "not serving\n"] {
            assert!(check_caught_up(answer).is_err(), "{answer}");
        }
    }
}
