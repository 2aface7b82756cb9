//! Which reply `Fault::LoseReply` loses, and for how long.

use futures::future::join;
use std::time::Duration;
use vivarium_client::{Acl, Client, ConnectSettings, CreateMode, ErrorCode, MultiOp, runtime};
use vivarium_sim::{Fault, Simulation};

const SECOND: Duration = Duration::from_secs(1);

/// A server, and a client on machine 1 that is about to lose a reply.
fn prepare(seed: u64, silence: Duration) -> (Simulation, Client) {
    let mut simulation = Simulation::new(seed, 1);
    let servers = simulation.connect_string();
    let client = simulation.block_on(async move {
        let client = Client::start(&servers, ConnectSettings::default()).unwrap();
        client.ensure_path("/a", &Acl::open()).await.unwrap();
        client
    });
    assert!(!simulation.inflict(Fault::LoseReply(0, silence)));
    assert!(simulation.inflict(Fault::LoseReply(1, silence)));
    (simulation, client)
}

#[test]
fn only_the_first_successful_write_loses_its_reply() {
    for seed in 0..9 {
        let (mut simulation, client) = prepare(seed, Duration::from_secs(seed % 3));
        simulation.block_on(async move {
            let refusal = client.delete("/b", None).await.unwrap_err();
            assert_eq!(refusal.code(), Some(ErrorCode::NoNode));
            let (path, version) = ("/b".to_owned(), None);
            let refusal = client.multi(vec![MultiOp::Delete { path, version }]).await;
            assert!(!refusal.unwrap_err().is_outcome_unknown());
            let (acl, start) = (Acl::open(), runtime::now());
            let create = client.create("/b", b"", CreateMode::Ephemeral, &acl);
            let (earlier, created) = join(client.sync("/a"), create).await;
            earlier.unwrap();
            assert!(created.unwrap_err().is_outcome_unknown());
            assert_eq!((runtime::now() - start).as_secs(), seed % 3);
            client.delete("/b", None).await.unwrap();
        });
    }
}

#[test]
fn healing_ends_a_silence_and_spares_the_next_write() {
    let (mut simulation, client) = prepare(1, Duration::MAX);
    let writer = client.clone();
    let mut write = Box::pin(async move { writer.set_data("/a", b"", None).await });
    let (early, write) =
        simulation.block_on(async { (runtime::timeout(SECOND, &mut write).await, write) });
    assert!(early.is_none());
    simulation.inflict(Fault::LoseReply(1, SECOND));
    simulation.settle();
    simulation.block_on(async move {
        let result = runtime::timeout(SECOND, write).await.unwrap();
        assert!(result.unwrap_err().is_outcome_unknown());
        assert_eq!(client.set_data("/a", b"", None).await.unwrap().version, 2);
    });
}
