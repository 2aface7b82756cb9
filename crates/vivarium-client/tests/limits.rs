//! Requests that can never succeed.

use crate::builder;
use std::assert_matches;
use vivarium_client::recipes::{CachedTree, KeptNode, Queue, Transaction};
use vivarium_client::{Acl, Client, ClientError, ConnectSettings, CreateMode, MultiError};

fn is_too_long(error: &vivarium_client::Error) -> bool {
    matches!(error.cause, ClientError::TooLong { .. })
}

#[tokio::test]
async fn recipes_give_up_on_what_the_server_or_the_client_finds_too_large() {
    let builder = builder(1).adjust(|it| it.replica.config.frame_bytes_max = 20_000);
    let ensemble = builder.start().await.unwrap();
    let mut settings = ConnectSettings::default();
    let client = Client::start(&ensemble.connect_string(), settings.clone()).unwrap();
    let (large, mode, acl) = (vec![0; 30_000], CreateMode::Persistent, Acl::open());

    let transaction = Transaction::new(&client, "/").create("/a", &large, mode, &acl);
    assert_matches!(transaction.commit().await, Err(MultiError::Whole(it)) if is_too_long(&it));
    let put = Queue::new(&client, "/q").put(&large).await;
    assert!(put.unwrap_err().is_outcome_unknown());

    let node = KeptNode::create(&client, "/k", &large[..15_000], &acl)
        .await
        .unwrap();
    node.set_data(&large);
    while node.failure().is_none() {
        let _ = client.sync("/").await;
    }
    assert!(node.is_there() && is_too_long(&node.failure().unwrap()));

    settings.frame_bytes_max = 200;
    let small = Client::start(&ensemble.connect_string(), settings).unwrap();
    assert!(is_too_long(
        &CachedTree::node(&small, "/k").await.unwrap_err()
    ));
}
