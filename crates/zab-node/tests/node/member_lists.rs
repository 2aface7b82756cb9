//! The member lists that a node reports for its next start.

use crate::network::Network;
use crate::single::address;
use std::collections::BTreeMap;
use zab_node::{Input, MemberAddress, RequestId, ServerId, Wal};

type Members = BTreeMap<ServerId, MemberAddress>;

fn on_another_host(id: u64) -> MemberAddress {
    let mut address = address(id);
    address.host = format!("node0{id}");
    address
}

fn on_other_ports(id: u64) -> MemberAddress {
    let mut address = address(id);
    (address.quorum_port, address.election_port) = (3, 4);
    address
}

fn members_with(moved: &[u64], new_address: fn(u64) -> MemberAddress) -> Members {
    let old = (1..=3).map(|id| (ServerId(id), address(id)));
    old.chain(moved.iter().map(|id| (ServerId(*id), new_address(*id))))
        .collect()
}

#[test]
fn a_cluster_that_is_restored_to_new_addresses_never_reports_the_old_ones() {
    for new_address in [on_another_host, on_other_ports] {
        for moved in [&[1][..], &[2], &[2, 3], &[1, 2, 3]] {
            let (mut network, _) = Network::serving(|_| ());
            network.write(1, [1, 2]);
            (1..=3).for_each(|id| network.kill(id));
            network.disks.retain(|id, _| *id == 1);
            Wal::refound(network.disks.get_mut(&1).unwrap(), ServerId(1)).unwrap();
            let members = members_with(moved, new_address);
            (1..=3).for_each(|id| network.start(id, |it| it.members = members.clone()));
            network.run_for(5_000);
            assert_eq!(network.state(3), [1, 2]);
            assert_eq!(network.lists, [], "{moved:?}");
        }
    }
}

#[test]
fn a_node_that_starts_with_an_old_address_reports_the_new_one() {
    for new_address in [on_another_host, on_other_ports] {
        let (mut network, _) = Network::serving(|_| ());
        let (id, server, address) = (RequestId(1), ServerId(2), new_address(2));
        network.give(
            1,
            Input::AddMember {
                id,
                server,
                address,
            },
        );
        network.run_for(1_000);
        network.kill(1);
        network.lists.clear();
        network.start(1, |_| ());
        network.run_for(3_000);
        assert_eq!(network.lists, [(1, members_with(&[2], new_address))]);
    }
}
