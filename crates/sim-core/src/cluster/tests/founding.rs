//! A sole voter is founded once.

use super::*;

/// The first voter loses its disk after the cluster has grown, and still has its first list.
fn lose_the_founders_disk() -> String {
    failure(|| {
        let mut cluster = Cluster::<Tickets>::builder(1, 1).spare_nodes(2).build();
        let first_list = cluster.hosts[0].settings.members.clone();
        for node in 1..3 {
            let id = cluster.add_member(0, node);
            assert_eq!(finish(&mut cluster, id), Outcome::Done);
        }
        buy(&mut cluster, 0);
        cluster.settle();
        cluster.inflict(Fault::WipeDisk(0));
        cluster.hosts[0].settings.members = first_list;
        cluster.inflict(Fault::Heal);
        cluster.run_for(ms(2_000));
        buy(&mut cluster, 0);
        cluster.settle();
    })
}

const REFUSAL: &str = "node 0 cannot start: this node has no data";

#[test]
fn a_founder_that_has_lost_its_disk_does_not_start() {
    let report = lose_the_founders_disk();
    assert!(report.contains(REFUSAL), "{report}");
}

#[cfg(mutants)]
#[test]
fn the_mutant_that_needs_no_mark_starts_a_second_cluster() {
    const MUTANT: &str = "founder-needs-no-mark";
    zk_types::activate_mutant(MUTANT);
    let report = lose_the_founders_disk();
    zk_types::activate_mutant("");
    assert!(!report.contains(REFUSAL), "{report}");
    println!("{MUTANT}: killed");
}
