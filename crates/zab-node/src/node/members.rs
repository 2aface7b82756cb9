//! Converts between the caller's address maps and the log's `Membership`.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::ToString;
use alloc::vec;
use zk_types::{Member, MemberAddress, Membership, ServerId};

/// A `ServerSet` holds only a few larger ids.
pub(super) const ID_MAX: ServerId = ServerId(255);

pub(super) type Addresses = BTreeMap<ServerId, MemberAddress>;

/// Validates the addresses, and builds a membership of voters.
pub(super) fn from_addresses(addresses: &Addresses) -> Result<Membership, &'static str> {
    if addresses.is_empty() {
        return Err("members must not be empty");
    }
    let mut members = Membership::default();
    let mut ports = BTreeSet::new();
    for (id, address) in addresses {
        if *id > ID_MAX {
            return Err("member ids must be at most 255");
        }
        for port in [address.quorum_port, address.election_port] {
            if !ports.insert((&address.host, port)) {
                return Err("members must not use a host and port twice");
            }
        }
        let mut member = Member::default();
        member.addresses = vec![address.clone()];
        members = members.with_member(*id, member);
    }
    // The log holds the list as text.
    if Membership::parse(&members.to_string()).as_ref() != Ok(&members) {
        return Err("each member must have a host name or an IP address, and valid ports");
    }
    Ok(members)
}

pub(super) fn to_addresses(members: &Membership) -> Addresses {
    let address = |(id, member): (ServerId, &Member)| Some((id, member.addresses.first()?.clone()));
    members.voters().filter_map(address).collect()
}
