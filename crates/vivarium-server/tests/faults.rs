//! Killing, pausing and partitioning servers.

use crate::builder;
use std::sync::{Arc, Mutex, mpsc};
use std::time::Duration;
use vivarium_client::{Acl, Client, ConnectSettings, CreateMode, OpenError, Reason};
use vivarium_server::Ensemble;

async fn connect(ensemble: &Ensemble) -> Client {
    let options = ConnectSettings::default();
    let client = Client::open(&ensemble.connect_string(), options).await;
    client.unwrap().repeating_reads()
}

async fn create(client: &Client, path: &str) {
    let open = Acl::open();
    let created = client.create(path, b"", CreateMode::Persistent, &open);
    created.await.unwrap();
}

#[tokio::test]
async fn a_killed_server_comes_back_with_its_data_on_its_port() {
    let mut ensemble = builder(3).start().await.unwrap();
    let client = connect(&ensemble).await;
    create(&client, "/before").await;
    let killed = ensemble.leader().unwrap();
    let address = ensemble.client_address(killed);
    ensemble.kill(killed);
    ensemble.serving().await.unwrap();
    assert_ne!(ensemble.leader().unwrap(), killed);
    assert!(std::net::TcpStream::connect(address).is_err());

    ensemble.restart(killed).unwrap();
    ensemble.serving().await.unwrap();
    assert_eq!(ensemble.client_address(killed), address);
    let options = ConnectSettings::default();
    let client = Client::open(&address.to_string(), options).await.unwrap();
    assert!(client.exists("/before").await.unwrap().is_some());
}

#[tokio::test]
async fn a_paused_leader_is_replaced_and_follows_once_resumed() {
    let builder = builder(3).tick(Duration::from_millis(50));
    let mut ensemble = builder.start().await.unwrap();
    let paused = ensemble.leader().unwrap();
    ensemble.pause(paused);
    ensemble.serving().await.unwrap();
    let leader = ensemble.leader().unwrap();
    assert_ne!(leader, paused);
    let client = connect(&ensemble).await;
    create(&client, "/a").await;

    ensemble.resume(paused);
    ensemble.serving().await.unwrap();
    let address = ensemble.client_address(paused).to_string();
    let client = Client::start(&address, ConnectSettings::default());
    let client = client.unwrap();
    client.sync("/").await.unwrap();
    assert!(client.exists("/a").await.unwrap().is_some());
}

#[tokio::test]
async fn a_server_that_is_cut_off_has_no_quorum_until_it_is_healed() {
    let mut ensemble = builder(3).start().await.unwrap();
    let isolated = ensemble.leader().unwrap();
    ensemble.cut_off(isolated);
    ensemble.serving().await.unwrap();
    assert_ne!(ensemble.leader().unwrap(), isolated);
    let address = ensemble.client_address(isolated).to_string();
    let refused = Client::open(&address, ConnectSettings::default()).await;
    let Err(OpenError::Unserved(faults)) = refused else {
        panic!("{refused:?}")
    };
    assert_eq!(faults[0].reason, Reason::NoQuorum);

    ensemble.heal();
    ensemble.serving().await.unwrap();
    let client = Client::open(&address, ConnectSettings::default()).await;
    client.unwrap().sync("/").await.unwrap();
}

#[tokio::test]
async fn a_leader_without_a_majority_neither_leads_nor_serves() {
    let mut ensemble = builder(3).start().await.unwrap();
    for fault in [Ensemble::pause, Ensemble::cut_off, Ensemble::kill] {
        let leader = ensemble.leader().unwrap();
        let (one, other) = (leader % 3 + 1, (leader + 1) % 3 + 1);
        fault(&mut ensemble, one);
        assert_eq!(ensemble.leader(), Some(leader));
        fault(&mut ensemble, other);
        assert_eq!(ensemble.leader(), None);
        let refused = ensemble.serving().await.unwrap_err().to_string();
        assert!(refused.contains("1 of 3 servers"), "{refused}");
        for server in 1..=3 {
            ensemble.kill(server);
        }
        for server in 1..=3 {
            ensemble.restart(server).unwrap();
        }
        ensemble.serving().await.unwrap();
    }
}

#[tokio::test]
async fn a_dead_server_neither_leads_nor_serves() {
    let mut ensemble = builder(1).start().await.unwrap();
    ensemble
        .inspector(1)
        .unwrap()
        .inspect(|_| panic!("on purpose"));
    ensemble.ended().await;
    assert_eq!(ensemble.leader(), None);
    assert!(ensemble.serving().await.is_err());
}

#[tokio::test]
async fn a_paused_server_that_is_killed_applies_no_waiting_write() {
    let mut ensemble = builder(1).start().await.unwrap();
    let client = connect(&ensemble).await;
    // Holding the loop makes it read the write in the very batch that pauses.
    let ((hold, held), (release, released)) = (mpsc::channel(), mpsc::channel::<()>());
    let (inspector, pausing) = (ensemble.inspector(1).unwrap(), hold.clone());
    inspector.inspect(move |_| _ = (hold.send(()), released.recv()));
    held.recv().unwrap();
    inspector.inspect(move |_| _ = pausing.send(()));
    ensemble.pause(1);
    let write = client.set_data("/", b"late", None);
    let unanswered = tokio::time::timeout(Duration::from_millis(50), write).await;
    assert!(unanswered.is_err());
    drop(release);
    held.recv().unwrap();

    ensemble.restart(1).unwrap();
    ensemble.serving().await.unwrap();
    let root = connect(&ensemble).await.get_data("/").await.unwrap();
    assert_eq!(root.data, b"");
}

#[tokio::test]
async fn a_stop_reports_a_failure_and_does_not_wait_for_a_file_operation_that_hangs() {
    let (_release, released) = mpsc::channel::<()>();
    let released = Mutex::new(released);
    let hangs: shell_std::FileWriter = Arc::new(move |_| {
        // Not for ever: a start that fails waits for this operation, and would hang the test.
        let _ = released
            .lock()
            .unwrap()
            .recv_timeout(Duration::from_secs(60));
        Ok(())
    });
    let builder = builder(2).adjust(move |it| {
        it.file_writer = (it.replica.config.me.0 == 1).then(|| Arc::clone(&hangs));
    });
    let mut ensemble = builder.start().await.unwrap();
    ensemble
        .inspector(2)
        .unwrap()
        .inspect(|_| panic!("on purpose"));
    ensemble.ended().await;
    let stopped = tokio::time::timeout(Duration::from_secs(20), ensemble.stop()).await;
    assert!(stopped.expect("the stop does not wait").is_err());
}
