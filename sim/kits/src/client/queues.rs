//! Queues.

use super::consistency::jobs::{random, unique};
use super::guards::Guard;
use super::{Seen, add_clients, impatient, justified, outcomes};
use crate::verdict::require;
use futures::future::join_all;
use vivarium_client::recipes::Queue;
use vivarium_client::{Client, Error};
use vivarium_sim::{Step, Workload};

const PATH: &str = "/other/queue";

pub(super) fn run(workload: &mut Workload<Seen>, steps: &[Step]) {
    add_clients(workload, 1, produce);
    add_clients(workload, 2, consume);
    add_clients(workload, 1, use_own_queue);
    workload.run(steps);
    outcomes::check(workload, async |client, outcomes| {
        for entry in client.get_children(&format!("{PATH}/entries")).await?.names {
            let item = client.get_data(&format!("{PATH}/entries/{entry}")).await?;
            outcomes.find(&String::from_utf8_lossy(&item.data), 1);
        }
        Ok(())
    });
}

async fn produce(client: &Client, seen: &Seen) -> Result<(), Error> {
    let queue = Queue::new(client, PATH);
    let put = async |item: String| {
        let result = seen
            .outcomes
            .record(&item, queue.put(item.as_bytes()))
            .await;
        justified(client, result.unwrap_or(Ok(())))
    };
    join_all((0..=random(2)).map(|_| put(unique())))
        .await
        .into_iter()
        .collect()
}

/// Takes several items, because a `Queue` remembers which ones were free.
async fn consume(client: &Client, seen: &Seen) -> Result<(), Error> {
    let queue = Queue::new(client, PATH);
    for _ in 0..=random(2) {
        let Some(delivery) = impatient(queue.take()).await else {
            continue;
        };
        let delivery = justified(client, delivery)?;
        let item = String::from_utf8_lossy(delivery.data()).into_owned();
        if random(3) == 0 {
            let guard = Guard::Item(client.lease().await?, item.clone());
            seen.guards.hold(guard, async {}).await;
        }
        match random(6) {
            0 => delivery.give_back().await,
            1 => drop(delivery),
            _ => justified(
                client,
                seen.outcomes.remove(&item, delivery.acknowledge()).await,
            )?,
        }
    }
    Ok(())
}

async fn use_own_queue(client: &Client, _: &Seen) -> Result<(), Error> {
    let queue = Queue::new(client, &format!("/other/{}", unique()));
    let mut items = [0, 1, 2].map(|item| ([7, 100, 100, 999][random(4)], item));
    for (priority, item) in items {
        justified(client, queue.put_with_priority(&[item], priority).await)?;
    }
    items.sort_unstable();
    for (_, item) in items {
        let delivery = justified(client, queue.take().await)?;
        require!(
            QueueOrder,
            delivery.data() == [item],
            "{:?} overtakes {item} in {items:?}",
            delivery.data()
        );
        justified(client, delivery.acknowledge().await)?;
    }
    Ok(())
}
