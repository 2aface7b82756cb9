//! What a member says about itself, and where it is asked.

use crate::way::Way;
use zk_types::Member;

/// Role and last transaction of a member that serves clients.
pub(super) fn state_of(way: &Way, member: Option<&Member>) -> Result<(String, u64), String> {
    let place = member
        .and_then(place_of)
        .ok_or("its line names no host and port for clients")?;
    let answer = way.ask(&place, "srvr");
    let answer = answer.map_err(|error| format!("{place}: {error}"))?;
    let field = |name: &str| answer.lines().find_map(|line| line.strip_prefix(name));
    let mode = field("Mode: ").ok_or_else(|| format!("{place} does not serve yet"))?;
    let zxid = field("Zxid: 0x").and_then(|zxid| u64::from_str_radix(zxid, 16).ok());
    Ok((mode.to_owned(), zxid.unwrap_or_default()))
}

/// Why a member has not caught up, if it has not. A server that is cut off may serve reads, and one with a wrong
/// configuration may stand alone.
pub(super) fn why_behind(way: &Way, member: Option<&Member>) -> Option<String> {
    match state_of(way, member) {
        Ok((mode, _)) if ["observer", "follower", "leader"].contains(&&*mode) => None,
        Ok((mode, _)) => Some(format!("its mode is {mode}: it follows no leader")),
        Err(why) => Some(why),
    }
}

/// The address of a member for clients. A member that listens on all addresses is named by its address for other
/// servers. `None` where that is a wildcard too: it would lead to the machine of the command.
pub(super) fn place_of(member: &Member) -> Option<String> {
    let client = member.client.as_ref()?;
    let for_servers = member.addresses.iter().map(|address| &address.host);
    let mut hosts = [&client.host].into_iter().chain(for_servers);
    let host = hosts.find(|host| !["0.0.0.0", "::"].contains(&host.as_str()))?;
    let host = if host.contains(':') {
        format!("[{host}]")
    } else {
        host.clone()
    };
    Some(format!("{host}:{}", client.port))
}
