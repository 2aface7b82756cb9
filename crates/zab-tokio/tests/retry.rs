//! Runs the README's way to retry a command.

include!("readme/retry.rs");

#[test]
fn a_retry_succeeds_elsewhere_and_a_late_copy_undoes_nothing() {
    assert!(include_str!("../README.md").contains(include_str!("readme/retry.rs")));
    crate::cluster::run(async {
        let (without_leader, healthy) = (
            crate::cluster::Cluster::new(3),
            crate::cluster::Cluster::new(1),
        );
        let nodes = [
            without_leader.builder(0).start::<Flag>().await.unwrap(),
            healthy.builder(0).start().await.unwrap(),
        ];
        let set = |client, is_on| Set {
            client,
            number: 1,
            is_on,
        };
        let is_on = async || nodes[1].read(|flag| flag.is_on).await.unwrap();
        while !set_at_any(&nodes, &set(1, true)).await {}
        assert!(is_on().await);
        nodes[1].submit(set(2, false)).await.unwrap();
        nodes[1].submit(set(1, true)).await.unwrap();
        assert!(!is_on().await);
    });
}

#[test]
fn a_client_that_restarts_is_ignored_unless_it_has_a_new_id() {
    let mut flag = Flag::default();
    let mut set = |client, number, is_on| {
        flag.apply(Set {
            client,
            number,
            is_on,
        });
        (flag.is_on, flag.latest.len())
    };
    assert_eq!(set(7, 1, true), (true, 1));
    assert_eq!(set(7, 1, false), (true, 1));
    assert_eq!(set(8, 1, false), (false, 2));
}
