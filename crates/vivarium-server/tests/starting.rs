//! Starting and stopping an ensemble, and cleaning up after it.

use crate::builder;
use std::assert_matches;
use std::net::TcpStream;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use vivarium_client::{Acl, BlockingClient, Client, ConnectSettings, CreateMode};
use vivarium_server::{Ensemble, EnsembleError};

#[tokio::test]
async fn a_default_ensemble_serves_a_client() {
    rlimit::increase_nofile_limit(u64::MAX).unwrap();
    let ensemble = Ensemble::start(3).await.unwrap();
    let client = Client::open(&ensemble.connect_string(), ConnectSettings::default()).await;
    assert!(client.unwrap().exists("/").await.unwrap().is_some());
}

#[test]
fn an_ensemble_needs_no_runtime_and_leaves_nothing_behind() {
    let directory = Arc::new(Mutex::new(PathBuf::new()));
    let seen = Arc::clone(&directory);
    let builder = builder(1).adjust(move |settings| {
        *seen.lock().unwrap() = settings.directories.data().to_path_buf();
    });
    let ensemble = builder.start_blocking().unwrap();
    let address = ensemble.client_address(1);
    let zk = BlockingClient::open(&address.to_string(), ConnectSettings::default()).unwrap();
    assert!(zk.wait(zk.exists("/")).unwrap().is_some());
    let directory = directory.lock().unwrap().clone();
    assert!(directory.exists());

    drop(ensemble);
    assert!(!directory.exists(), "{}", directory.display());
    assert!(TcpStream::connect(address).is_err());
}

#[tokio::test]
async fn a_data_dir_keeps_the_data_and_rejects_another_ensemble_size() {
    let home = tempfile::tempdir().unwrap();
    for round in 0..2 {
        let builder = builder(3).data_dir(home.path());
        let ensemble = builder.start().await.unwrap();
        let client = Client::open(&ensemble.connect_string(), ConnectSettings::default()).await;
        let client = client.unwrap();
        client.sync("/").await.unwrap();
        assert_eq!(client.exists("/kept").await.unwrap().is_some(), round == 1);
        if round == 0 {
            let open = Acl::open();
            let created = client.create("/kept", b"", CreateMode::Persistent, &open);
            created.await.unwrap();
        }
    }
    let other = builder(5).data_dir(home.path()).start().await;
    let other = other.unwrap_err();
    assert_matches!(
        other,
        EnsembleError::OtherSize { servers: 3, .. },
        "{other}"
    );
}

#[tokio::test]
async fn a_start_that_fails_leaves_no_server_running() {
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = taken.local_addr().unwrap().port();
    let addresses = Arc::new(Mutex::new(Vec::new()));
    let seen = Arc::clone(&addresses);
    let builder = builder(2).adjust(move |settings| {
        if settings.replica.config.me.0 == 2 {
            settings.client_address.set_port(port);
        } else {
            seen.lock().unwrap().push(settings.client_address);
        }
    });
    let refused = builder.start().await.unwrap_err().to_string();
    assert!(refused.contains("in use by another process"), "{refused}");
    let first = addresses.lock().unwrap()[0];
    assert!(TcpStream::connect(first).is_err());
}

#[tokio::test]
async fn ports_are_reported_outside_the_callers_runtime() {
    let (sender, ports) = tokio::sync::mpsc::channel(2);
    let builder = builder(1).adjust(move |settings| {
        let sender = sender.clone();
        settings.events = Box::new(move |event| {
            if let shell_std::ServerEvent::Port(port, _) = event {
                // This panics on a runtime's thread, even if the channel has room.
                sender.blocking_send(*port).unwrap();
            }
        });
    });
    let mut ensemble = builder.start().await.unwrap();
    ensemble.kill(1);
    ensemble.restart(1).unwrap();
    assert_eq!(ports.len(), 2);
}
