//! Cases in which the client or the server takes another path than usual. No fault leads to them.

use super::Seen;
use super::consistency::jobs::{SESSION_TIMEOUT, start};
use crate::verdict::require;
use futures::StreamExt;
use futures::future::{join, join_all};
use std::time::Duration;
use vivarium_client::runtime::timeout;
use vivarium_client::{Acl, Client, CreateMode, Error};
use vivarium_sim::Workload;

/// Call this before the first fault.
pub(super) fn check(workload: &mut Workload<Seen>) {
    let servers = workload.simulation.connect_string();
    workload.once(async move |client, _| {
        drop_before_connecting(&start(&servers)).await?;
        watch_a_long_list(client).await
    });
}

async fn create(client: &Client, path: &str) -> Result<(), Error> {
    let created = client
        .create(path, b"", CreateMode::Persistent, &Acl::open())
        .await;
    created.map(drop)
}

/// A request that waits for a connection is never sent once it is dropped, wherever it is in the queue.
async fn drop_before_connecting(client: &Client) -> Result<(), Error> {
    let dropped = timeout(Duration::from_micros(5), create(client, "/other/dropped"));
    let (first, early) = join(client.sync("/"), dropped).await;
    first?;
    let found = client.exists("/other/dropped").await?;
    require!(
        ReportedOutcome,
        early.is_none() && found.is_none(),
        "a dropped request has created {found:?}"
    );
    Ok(())
}

/// A server answers the second reader of a long list from a cache.
async fn watch_a_long_list(client: &Client) -> Result<(), Error> {
    let paths = Vec::from_iter((0..8).map(|index| format!("/other/list/{index:x>600}")));
    create(client, "/other/list").await?;
    join_all(paths.iter().map(|path| create(client, path)))
        .await
        .into_iter()
        .collect::<Result<(), _>>()?;
    let first = client.get_children("/other/list").await?;
    let (second, mut watch) = client.get_children_and_watch("/other/list").await?;
    client.delete(&paths[0], None).await?;
    let event = timeout(SESSION_TIMEOUT, watch.next()).await.flatten();
    require!(
        WatchFires,
        first.names == second.names && event.is_some(),
        "the watch of a long list ends with {event:?}"
    );
    Ok(())
}
