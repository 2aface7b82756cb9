//! Sessions whose servers change.

use crate::{builder, connect};
use replica::ReconfigRules;
use std::time::Duration;
use vivarium_client::{
    Acl, AddressError, Client, ConnectSettings, CreateMode, OpenError, ServerList,
};
use vivarium_server::Ensemble;

fn addresses(ensemble: &Ensemble, servers: &[u64]) -> Vec<String> {
    let address = |server: &u64| ensemble.client_address(*server).to_string();
    servers.iter().map(address).collect()
}

#[tokio::test]
async fn a_session_moves_to_the_servers_that_the_program_names() {
    let mut ensemble = builder(3).start().await.unwrap();
    let old = addresses(&ensemble, &[1]).join(",") + "/app";
    let client = Client::open(&old, ConnectSettings::default())
        .await
        .unwrap();
    let (mode, open) = (CreateMode::Ephemeral, Acl::open());
    client.ensure_path("/", &open).await.unwrap();
    client.create("/here", b"", mode, &open).await.unwrap();
    assert_eq!(client.set_servers("").await, Err(AddressError::Empty));

    let new = addresses(&ensemble, &[2, 3]);
    client.set_servers(&new.join(",")).await.unwrap();
    let stat = client.exists("/here").await.unwrap().unwrap();
    assert_eq!(stat.ephemeral_owner, client.session().id);
    assert!(new.contains(&client.session().server.unwrap()));
    assert_eq!(client.servers(), new);

    ensemble.kill(1);
    ensemble.serving().await.unwrap();
    let next = client.new_session().repeating_reads();
    assert!(next.exists("/here").await.unwrap().is_some());
}

#[tokio::test]
async fn faults_list_only_the_current_servers() {
    let mut ensemble = builder(3).start().await.unwrap();
    ensemble.kill(1);
    ensemble.kill(2);
    let [old, new] = [1, 2].map(|server| ensemble.client_address(server).to_string());
    let client = Client::start(&old, ConnectSettings::default()).unwrap();
    client.connected().await.unwrap_err();
    client.set_servers(&new).await.unwrap();
    let Err(OpenError::Unserved(faults)) = client.connected().await else {
        panic!("no server runs there")
    };
    let named: Vec<_> = faults.into_iter().map(|fault| fault.server).collect();
    assert_eq!(named, [new]);
}

#[tokio::test]
async fn a_session_that_follows_the_members_outlasts_all_its_first_servers() {
    let builder = builder(5).adjust(|settings| {
        let config = &mut settings.replica.config;
        config.reconfig = ReconfigRules::Checked { voters_min: 2 };
        config.skip_acl = true;
    });
    let mut ensemble = builder.start().await.unwrap();
    let mut settings = ConnectSettings::default();
    settings.server_list = ServerList::Members;
    let first = addresses(&ensemble, &[1, 2]);
    let client = Client::open(&first.join(","), settings).await.unwrap();
    let client = client.repeating_reads();
    let (mode, open) = (CreateMode::Ephemeral, Acl::open());
    client.create("/here", b"", mode, &open).await.unwrap();
    assert_eq!(client.servers(), addresses(&ensemble, &[1, 2, 3, 4, 5]));

    let operator = connect(&ensemble).await;
    // The reply may be lost if the reconfiguration removes the leader.
    let removed = operator.reconfig(None, Some("1,2"), None).await;
    assert!(
        removed
            .as_ref()
            .err()
            .is_none_or(|error| error.is_outcome_unknown()),
        "{removed:?}"
    );
    let members_first = addresses(&ensemble, &[3, 4, 5, 1, 2]);
    let followed = async {
        while client.servers() != members_first {
            client.exists("/").await.unwrap();
        }
    };
    let timeout = Duration::from_secs(20);
    tokio::time::timeout(timeout, followed).await.unwrap();
    ensemble.kill(1);
    ensemble.kill(2);
    let stat = client.exists("/here").await.unwrap().unwrap();
    assert_eq!(stat.ephemeral_owner, client.session().id);
    assert!(!first.contains(&client.session().server.unwrap()));
}
