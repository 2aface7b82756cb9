//! Barriers and double barriers. The profile `recipes` has them across sessions.

use super::consistency::jobs::{jitter, random, unique};
use super::{Seen, add_clients, justified};
use crate::verdict::require;
use futures::future::{select, try_join, try_join_all};
use std::cell::Cell;
use std::pin::pin;
use vivarium_client::recipes::{Barrier, DoubleBarrier};
use vivarium_client::{Client, ClientError, Error, RecipeError};
use vivarium_sim::{Step, Workload};

pub(super) fn run(workload: &mut Workload<Seen>, steps: &[Step]) {
    add_clients(workload, 3, async |client, _| {
        let path = format!("/other/{}", unique());
        match random(5) {
            0 => disagree(client, &path).await,
            1 | 2 => pass(client, &path).await,
            _ => meet(client, &path).await,
        }
    });
    workload.run(steps);
}

async fn pass(client: &Client, path: &str) -> Result<(), Error> {
    let (barrier, is_removed) = (Barrier::new(client, path), Cell::new(false));
    barrier.set_up().await?;
    let wait = async {
        justified(client, barrier.wait().await)?;
        require!(Barrier, is_removed.get(), "a client has passed {path}");
        Ok(())
    };
    let remove = async {
        jitter().await;
        is_removed.set(true);
        let was_up = barrier.remove().await?;
        require!(
            ReportedOutcome,
            was_up,
            "{path} was set up, and is said to be down"
        );
        Ok(())
    };
    try_join(wait, remove).await.map(drop)
}

/// Two rounds at one path.
async fn meet(client: &Client, path: &str) -> Result<(), Error> {
    let (size, arrivals) = (2 + random(2), Cell::new(0));
    let arrive = async || {
        jitter().await;
        arrivals.update(|it| it + 1);
    };
    let take_part = async || {
        for round in [0, 2] {
            arrive().await;
            let inside = justified(client, DoubleBarrier::new(client, path, size).enter().await)?;
            require!(
                DoubleBarrier,
                arrivals.get() >= (round + 1) * size,
                "a client has entered {path} early"
            );
            arrive().await;
            justified(client, inside.leave().await)?;
            require!(
                DoubleBarrier,
                arrivals.get() >= (round + 2) * size,
                "a client has left {path} early"
            );
        }
        Ok(())
    };
    try_join_all((0..size).map(|_| take_part())).await.map(drop)
}

async fn disagree(client: &Client, path: &str) -> Result<(), Error> {
    let [small, large] = [2, 3].map(|size| DoubleBarrier::new(client, path, size));
    let (small, large) = (pin!(small.enter()), pin!(large.enter()));
    match select(small, large).await.factor_first().0 {
        Err(error)
            if matches!(
                error.cause,
                ClientError::Recipe(RecipeError::BarrierSize { .. })
            ) =>
        {
            Ok(())
        }
        first => {
            require!(
                DoubleBarrier,
                first.is_err(),
                "clients that expect different sizes have entered {path}"
            );
            justified(client, first).map(drop)
        }
    }
}
