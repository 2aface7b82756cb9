//! What a member reports in its answer to `srvr`, and where to ask it.

use alloc::borrow::ToOwned;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString};
use zk_types::{Member, Membership, ServerId, is_wildcard_host};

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

/// The output of `members list`. `statuses` has an entry for each member that was asked.
pub(super) fn table(members: &Membership, statuses: &BTreeMap<ServerId, Option<Status>>) -> String {
    let row = |[id, role, mode, behind, address]: [&str; 5]| {
        format!("{id:<8}{role:<13}{mode:<12}{behind:<9}{address}\n")
    };
    let zxids = statuses.values().flatten().map(|status| status.zxid);
    let newest = zxids.max().unwrap_or_default();
    let mut text = row(["SERVER", "ROLE", "MODE", "BEHIND", "ADDRESS"]);
    for (id, member) in members.iter() {
        let (mode, behind) = match statuses.get(&id) {
            Some(Some(Status { mode, zxid })) if zxid >> 32 == newest >> 32 => {
                (mode.as_str(), (newest - zxid).to_string())
            }
            Some(Some(Status { mode, .. })) => (mode.as_str(), "an epoch".to_owned()),
            Some(None) => ("down", String::new()),
            None => ("not known", String::new()),
        };
        let address = client_address(member).unwrap_or_else(|| member.addresses[0].to_string());
        let (id, role) = (id.to_string(), member.role.to_string());
        text += &row([&id, &role, mode, &behind, &address]);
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
