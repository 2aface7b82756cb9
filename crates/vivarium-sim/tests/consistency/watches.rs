//! What a client learns from its watches, also while it moves between servers.

use super::jobs::{jitter, moving, next_burst, random};
use futures::future::{join, join_all};
use futures::{FutureExt, StreamExt};
use std::time::Duration;
use vivarium_client::{
    Acl, AddWatchMode, Client, CreateMode, Error, EventKind, Watch, WatchedEvent, runtime,
};
use vivarium_sim::{Step, Workload};

/// A client gets a watch's event before any reply that shows the change.
pub(crate) fn a_watch_fires_before_the_new_data_is_seen(seed: u64, steps: &[Step]) {
    let mut workload = Workload::new(seed, ());
    workload.clients(3, async |client, ()| {
        let (reader, path) = (client.repeating_reads(), ["/node", "/other"][random(2)]);
        let (watched, watch) = reader.get_data_and_watch(path).await?;
        let writes = join_all((0..random(3)).map(|_| client.set_data(path, b"", None)));
        let (_, read) = moving(client, join(writes, reader.get_data_and_watch(path))).await;
        let (node, next_watch) = read?;
        if node.stat.version != watched.stat.version {
            let event = fired(watch).expect("the data came before its event");
            assert_eq!(event.kind, EventKind::NodeDataChanged);
        }
        // An event that arrives right behind the reply is taken for one of the next watch.
        if let Some(zxid) = fired(next_watch).and_then(|it| it.zxid) {
            assert!(zxid > node.stat.mzxid, "the data came before its event");
        }
        Ok(())
    });
    workload.run(steps);
}

/// A data watch fires if its znode is created, set or deleted. As in Apache, it may miss a znode
/// that comes and goes while the client is disconnected.
pub(crate) fn a_data_watch_misses_no_change(seed: u64, steps: &[Step]) {
    let mut workload = Workload::new(seed, ());
    workload.clients(2, async |client, ()| change(client).await);
    workload.clients(3, async |client, ()| {
        let burst = next_burst();
        let (reader, path) = (client.repeating_reads(), any_path());
        let (before, watch) = reader.exists_and_watch(path).await?;
        burst.await;
        moving(client, jitter()).await;
        let after = reader.exists(path).await?;
        if before.map(|it| it.mzxid) != after.map(|it| it.mzxid) {
            let kind = fired(watch).expect("a data watch missed a change").kind;
            assert_eq!(kind == EventKind::NodeCreated, before.is_none(), "{kind:?}");
        }
        Ok(())
    });
    workload.run(steps);
}

/// A child watch fires if a child is created or deleted, or the znode itself is deleted.
pub(crate) fn a_child_watch_misses_no_change(seed: u64, steps: &[Step]) {
    let mut workload = Workload::new(seed, ());
    workload.clients(2, async |client, ()| change(client).await);
    workload.clients(3, async |client, ()| {
        let burst = next_burst();
        let (reader, path) = (client.repeating_reads(), ["/node", "/node/a"][random(2)]);
        let (before, watch) = reader.get_children_and_watch(path).await?;
        burst.await;
        moving(client, jitter()).await;
        if reader.exists(path).await?.map(|it| it.pzxid) != Some(before.stat.pzxid) {
            assert!(fired(watch).is_some(), "a child watch missed a change");
        }
        Ok(())
    });
    workload.run(steps);
}

/// A persistent watch reports each change once and in order, unless it reports a gap.
pub(crate) fn a_persistent_watch_misses_no_change(seed: u64, steps: &[Step]) {
    let mut workload = Workload::new(seed, ());
    workload.clients(2, async |client, ()| {
        client.set_data("/node", b"", None).await.map(drop)
    });
    for (path, mode) in [
        ("/node", AddWatchMode::Persistent),
        ("/", AddWatchMode::PersistentRecursive),
    ] {
        workload.clients(1, async move |client, ()| {
            let reader = client.repeating_reads();
            let watch = reader.add_watch(path, mode).await?;
            let first = reader.get_data("/node").await?.stat;
            for _ in 0..3 {
                next_burst().await;
                moving(client, jitter()).await;
            }
            let last = reader.get_data("/node").await?.stat;
            let drained = runtime::sleep(Duration::from_millis(1));
            let events: Vec<_> = watch.take_until(drained).collect().await;
            if events.iter().any(|it| it.is_gap()) {
                return Ok(());
            }
            let mut zxids: Vec<_> = events.iter().filter_map(|it| it.zxid).collect();
            assert!(zxids.is_sorted_by(|a, b| a < b), "out of order: {zxids:?}");
            zxids.retain(|it| first.mzxid < *it && *it <= last.mzxid);
            let changes = usize::try_from(last.version - first.version).unwrap();
            assert_eq!(zxids.len(), changes, "a persistent watch missed a change");
            Ok(())
        });
    }
    workload.run(steps);
}

/// The event that has arrived already, if any.
fn fired(mut watch: Watch) -> Option<WatchedEvent> {
    watch.next().now_or_never()?
}

fn any_path() -> &'static str {
    ["/node/a", "/node/b"][random(2)]
}

/// Creates, sets or deletes a znode.
async fn change(client: &Client) -> Result<(), Error> {
    let (path, mode) = (
        any_path(),
        [CreateMode::Persistent, CreateMode::Ephemeral][random(2)],
    );
    match client.create(path, b"", mode, &Acl::open()).await {
        Ok(_) => Ok(()),
        Err(_) if random(2) == 0 => client.set_data(path, b"", None).await.map(drop),
        Err(_) => client.delete(path, None).await,
    }
}
