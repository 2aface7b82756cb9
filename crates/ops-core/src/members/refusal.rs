//! Why the ensemble rejected a reconfiguration. The reply has only an error code, so the cause is
//! derived from the members and the change.

use super::plan::Change;
use alloc::borrow::ToOwned;
use alloc::format;
use alloc::string::String;
use zk_types::{ErrorCode, Member, Membership, PeerRole, ServerId};

/// Explains a rejection. `Ok` means that the change should be retried.
///
/// # Errors
/// A message, if retrying cannot help.
pub(super) fn explain(
    code: ErrorCode,
    change: &Change,
    members: &Membership,
) -> Result<String, String> {
    if code == ErrorCode::BadArguments {
        return Err(bad_argument(change, members).unwrap_or_else(|| TOO_MANY.to_owned()));
    }
    match EXPLANATIONS.iter().find(|(known, _)| *known == code) {
        Some((_, text)) => text.map(str::to_owned).map_err(str::to_owned),
        None => Ok(format!("the reconfiguration failed: {code}")),
    }
}

const TOO_MANY: &str = "the ensemble rejected the new members: there are too many servers, or too \
                        many voters with ids above 255";

const EXPLANATIONS: [(ErrorCode, Result<&str, &str>); 6] = [
    (
        ErrorCode::Unimplemented,
        Err("the leader does not accept reconfigurations: finish the migration from Apache first"),
    ),
    (
        ErrorCode::ReconfigDisabled,
        Err(
            "reconfiguration is disabled: set reconfigEnabled=true in each server's zoo.cfg, and \
             restart the servers one at a time",
        ),
    ),
    (
        ErrorCode::NoAuth,
        Err(
            "permission to write /zookeeper/config was denied: authenticate with --auth \
             digest:super, or with --auth-file FILE; the password must match the servers' \
             DigestAuthenticationProvider.superDigest",
        ),
    ),
    (
        ErrorCode::NewConfigNoQuorum,
        Ok("too few of the new members are running and up to date to form a quorum"),
    ),
    (
        ErrorCode::ReconfigInProgress,
        Ok("another reconfiguration is in progress"),
    ),
    (
        ErrorCode::BadVersion,
        Ok("another reconfiguration came first"),
    ),
];

/// Finds the cause of `BadArguments`, checking in the same order as the leader.
fn bad_argument(change: &Change, members: &Membership) -> Option<String> {
    let (id, member) = match change {
        Change::Leave(id) => return too_few_without(*id, members),
        Change::Join(id, member) => (*id, member),
    };
    let has_several = |member: &Member| member.addresses.len() > 1;
    let has_tls_port = |member: &Member| member.secure_client.is_some();
    if has_tls_port(member) && !members.iter().any(|(_, member)| has_tls_port(member)) {
        return Some(format!(
            "server {id} cannot join with a second client port, because no member has one; write it \
             as secureClientPort instead"
        ));
    }
    if has_several(member) && !members.iter().any(|(_, member)| has_several(member)) {
        return Some(format!(
            "server {id} cannot join with several addresses, because every member has only one"
        ));
    }
    let observes = member.role == PeerRole::Observer;
    shared_port(id, member, members).or_else(|| too_few_without(id, members).filter(|_| observes))
}

fn shared_port(id: ServerId, member: &Member, members: &Membership) -> Option<String> {
    let mut others = members.iter().filter(|(other, _)| *other != id);
    others.find_map(|(other, line)| {
        let (host, port) =
            ports(line).find(|taken| ports(member).any(|wanted| wanted == *taken))?;
        Some(format!(
            "server {other} already uses port {port} on {host}: give server {id} another port"
        ))
    })
}

fn ports(member: &Member) -> impl Iterator<Item = (&str, u16)> {
    member.addresses.iter().flat_map(|address| {
        [address.quorum_port, address.election_port].map(|port| (&*address.host, port))
    })
}

/// An error message if too few voters would remain without `server`.
fn too_few_without(server: ServerId, members: &Membership) -> Option<String> {
    members.voters().find(|(id, _)| *id == server)?;
    match members.voters().count() {
        1 => Some(format!(
            "server {server} is the last voter: add or promote another server first"
        )),
        2 => Some(format!(
            "without server {server} only one voter is left, which requires standaloneEnabled=false \
             in each server's zoo.cfg"
        )),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bad_argument_is_named() {
        let one = "server.1=a:1:2;3\nserver.2=b:1:2:observer;3";
        let two = "server.1=a:1:2;3\nserver.2=b:1:2;3";
        let leave = |id| Change::Leave(ServerId(id));
        let join = |id, line| Change::Join(ServerId(id), Member::parse(line).unwrap());
        for (members, change, expected) in [
            (one, leave(1), "server 1 is the last voter"),
            (one, join(1, "a:1:2:observer;3"), "server 1 is the last"),
            (two, leave(2), "without server 2 only one voter is left"),
            (two, join(3, "b:2:4;5"), "server 2 already uses port 2 on b"),
            (two, join(3, "c:1:2|d:1:2;5"), "server 3 cannot join with"),
            (two, join(3, "c:1:2;3;4"), "server 3 cannot join with a"),
        ] {
            let cause = bad_argument(&change, &Membership::parse(members).unwrap()).unwrap();
            assert!(cause.starts_with(expected), "{cause}");
        }
        for change in [leave(2), join(1, "a:1:2;4"), join(3, "c:1:2:observer;3")] {
            assert_eq!(
                bad_argument(&change, &Membership::parse(one).unwrap()),
                None
            );
        }
    }
}
