//! Recipes below znodes whose ACLs an operator keeps changing.

use super::Seen;
use super::consistency::jobs::{random, unique};
use crate::verdict::require;
use std::any::Any;
use std::cell::{Cell, RefCell};
use tokio::sync::Notify;
use vivarium_client::recipes::{
    Barrier, Counter, CounterError, DoubleBarrier, Group, Lock, Queue, Semaphore,
};
use vivarium_client::{Acl, Client, CreateMode, Error, ErrorCode, Perms};
use vivarium_sim::{Step, Workload};

#[derive(Default)]
pub(super) struct Acls {
    /// Each ACL that the operator has tried to set, with its znode.
    changes: RefCell<Vec<(String, Vec<Acl>)>>,
    /// The index of the last one that is known to be in force.
    settled: Cell<usize>,
    changed: Notify,
}

pub(super) fn run(workload: &mut Workload<Seen>, steps: &[Step]) {
    workload.clients(1, async |client, seen| operate(client, &seen.acls).await);
    // These act on news that their own server may not have.
    workload.at_each_server(async |client, seen| inherit(client, &seen.acls).await);
    let lag = [
        Step::Isolate(vivarium_sim::Group::OutsideQuorum),
        Step::Wait(400),
        Step::Recover,
        Step::Wait(300),
    ];
    workload.run(&[&lag.repeat(4), steps].concat());
}

/// Creates a znode, and changes its ACL.
async fn operate(client: &Client, acls: &Acls) -> Result<(), Error> {
    let path = format!("/other/{}", unique());
    for is_new in [true, false, false] {
        let index = acls.changes.borrow().len();
        let rights = Perms::from_letters(["cdrwa", "cdrwa", "cdra", "cra"][random(4)]);
        // The second entry tells the ACLs apart.
        let id = format!("192.0.{}.{}", index / 256, index % 256);
        let (perms, scheme) = (Perms::READ, "ip".to_owned());
        let acl = vec![
            Acl::world(rights.expect("they are rights")),
            Acl { perms, scheme, id },
        ];
        acls.changes.borrow_mut().push((path.clone(), acl.clone()));
        match is_new {
            true => {
                _ = client
                    .create(&path, b"", CreateMode::Persistent, &acl)
                    .await?;
            }
            false => _ = client.set_acl(&path, &acl, None).await?,
        }
        acls.settled.set(index);
        acls.changed.notify_waiters();
        vivarium_client::runtime::sleep(std::time::Duration::from_millis(150)).await;
    }
    Ok(())
}

async fn inherit(client: &Client, acls: &Acls) -> Result<(), Error> {
    acls.changed.notified().await;
    let parent = acls.changes.borrow()[acls.settled.get()].0.clone();
    let path = format!("{parent}/{}", unique());
    let barrier = Barrier::new(client, &path);
    // A barrier is used again, in case it has kept the ACL.
    for recipe in [random(8), 0] {
        let changes = || {
            Vec::from_iter(
                acls.changes
                    .borrow()
                    .iter()
                    .cloned()
                    .enumerate()
                    .filter(|it| it.1.0 == parent),
            )
        };
        let settled = changes()
            .iter()
            .map(|it| it.0)
            .rfind(|it| *it == acls.settled.get());
        let first = settled.unwrap_or(0);
        let used = use_recipe(client, recipe, &path, &barrier).await;
        let possible = Vec::from_iter(
            changes()
                .into_iter()
                .filter(|it| it.0 >= first)
                .map(|it| it.1.1),
        );
        let _guard = match used {
            Err(error) if error.code() == Some(ErrorCode::NoAuth) => {
                let lacks_rights = possible.iter().any(|acl| acl[0].perms != Perms::ALL);
                require!(
                    InheritedAcl,
                    lacks_rights,
                    "{error}, although the ACL was one of {possible:?}"
                );
                return Ok(());
            }
            used => used?,
        };
        for path in client.subtree(&path).await? {
            match client.get_acl(&path).await {
                // A recipe removes its markers in the background.
                Err(error) if error.code() == Some(ErrorCode::NoNode) => {}
                read => {
                    let (acl, _) = read?;
                    require!(
                        InheritedAcl,
                        possible.contains(&acl),
                        "{path} has {acl:?}, and not one of {possible:?}"
                    );
                }
            }
        }
        if recipe > 0 || barrier.remove().await.is_err() {
            break;
        }
        acls.changed.notified().await;
    }
    Ok(())
}

/// Returns what keeps the recipe's ephemeral znodes.
async fn use_recipe(
    client: &Client,
    recipe: usize,
    path: &str,
    barrier: &Barrier,
) -> Result<Box<dyn Any>, Error> {
    Ok(match recipe {
        0 | 1 => Box::new(barrier.set_up().await?),
        2 => Box::new(Lock::new(client, path).acquire().await?),
        3 => Box::new(Semaphore::of_curator(client, path, 1).acquire().await?),
        4 => Box::new(Queue::new(client, path).put(b"").await?),
        5 => Box::new(Group::new(client, path).join("member", b"").await?),
        6 => Box::new(DoubleBarrier::new(client, path, 1).enter().await?),
        _ => match Counter::new(client, path).add(1).await {
            Err(CounterError::Request(error)) => return Err(error),
            sum => Box::new(sum.expect("the counter is new")),
        },
    })
}
