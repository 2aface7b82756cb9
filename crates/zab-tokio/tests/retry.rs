//! Runs the manual's lock service, which has timers and retries.

include!("guide/locks.rs");
include!("guide/locks_property.rs");

#[test]
fn the_manual_shows_this_service_and_its_test() {
    let page = include_str!("../../../docs/state-machines.md");
    for code in [
        include_str!("guide/locks.rs"),
        include_str!("guide/locks_property.rs"),
    ] {
        assert!(page.contains(&format!("```rust\n{code}```")), "{code}");
    }
}

#[test]
fn a_retry_succeeds_elsewhere_and_a_late_copy_undoes_nothing() {
    crate::cluster::run(async {
        let (without_leader, healthy) = (
            crate::cluster::Cluster::new(3),
            crate::cluster::Cluster::new(1),
        );
        let nodes = [
            without_leader.builder(0).start().await.unwrap(),
            healthy.builder(0).start().await.unwrap(),
        ];
        let ask = async |call| loop {
            if let Some(reply) = send(&nodes, &call, ms(200)).await {
                break reply;
            }
        };
        let mut client = ask(once::Command::Register).await.registered().unwrap();
        let (name, seconds) = (String::from("lock"), 600);
        let acquire = client.call(Command::Acquire { name, seconds });
        let token = ask(acquire.clone()).await.applied().unwrap().unwrap();
        assert_eq!(ask(acquire.clone()).await.applied(), Some(Some(token)));
        let name = "lock".into();
        ask(client.call(Command::Release { name, token })).await;
        assert_eq!(ask(acquire).await, once::Reply::Forgotten);
        assert!(nodes[1].read(|locks| locks.0.is_empty()).await.unwrap());
    });
}

#[test]
fn a_lock_expires_without_a_further_call() {
    let mut cluster = Cluster::<Locks>::new(1, 3);
    let (name, seconds) = ("lock".into(), 10);
    cluster.submit_once(0, Command::Acquire { name, seconds });
    for (wait, held) in [(9_900, 1), (700, 0)] {
        cluster.run_for(ms(wait));
        assert_eq!(cluster.read(0).unwrap().0.len(), held);
    }
}
