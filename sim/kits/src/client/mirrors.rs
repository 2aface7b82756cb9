//! What lasts beyond a session: caches, kept nodes and registrations. Groups are here too, because
//! a cache lists their members.

use super::consistency::jobs::{SESSION_TIMEOUT, random, start, unique};
use super::{Seen, add_clients, justified};
use crate::verdict::require;
use futures::future::join3;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use vivarium_client::recipes::{CachedNode, CachedTree, Discovery, Group, Instance, KeptNode};
use vivarium_client::runtime::sleep;
use vivarium_client::{Acl, Client, ClientError, CreateMode, Error};
use vivarium_sim::{Step, Workload};

const TREE: &str = "/node";
const KEPT: &str = "/node/kept";

#[derive(Default)]
pub(super) struct Mirrors {
    /// The whole tree and its first level, as their caches had them at their last wake-ups.
    copies: [RefCell<BTreeMap<String, CachedNode>>; 2],
    /// The latest data of the kept node, and the latest port of the registration.
    version: Cell<u16>,
    is_over: Cell<bool>,
}

/// A local session begins without the leader, so the next one may be at a server that lags.
const MOVE_TO_A_LAGGARD: [Step; 6] = [
    Step::AwaitWrite,
    Step::Isolate(vivarium_sim::Group::OutsideQuorum),
    Step::Wait(100),
    Step::ResetConnections(vivarium_sim::Group::Clients),
    Step::Wait(1_500),
    Step::Recover,
];

pub(super) fn run(workload: &mut Workload<Seen>, has_local_sessions: bool, steps: &[Step]) {
    let mut steps = steps.to_vec();
    if has_local_sessions {
        workload.simulation.restart_with_local_sessions();
        steps.extend(MOVE_TO_A_LAGGARD.repeat(8));
    }
    let (servers, seen) = (
        workload.simulation.connect_string(),
        Rc::clone(&workload.seen),
    );
    workload.simulation.spawn(move || {
        let (servers, seen) = (servers.clone(), Rc::clone(&seen));
        async move {
            let mirrors = &seen.mirrors;
            // Each begins again if its session ends before it has started.
            let again = async |part: usize| loop {
                let (client, copies) = (start(&servers), &mirrors.copies);
                let ended = match part {
                    0 => mirror(CachedTree::open(&client, TREE).await, &copies[0]).await,
                    1 => mirror(CachedTree::children(&client, TREE).await, &copies[1]).await,
                    _ => keep(&client, mirrors).await,
                };
                _ = justified(&client, ended);
            };
            join3(again(0), again(1), again(2)).await;
        }
    });
    workload.clients(2, async |client, _| change(client).await);
    add_clients(workload, 2, take_part);
    let loss = [
        Step::AwaitCommit,
        Step::LoseReply(vivarium_sim::Group::Clients),
        Step::Wait(700),
    ];
    workload.run(&[steps, loss.repeat(4)].concat());
    workload.seen.mirrors.is_over.set(true);
    workload.simulation.run_for(SESSION_TIMEOUT * 6);
    workload.once(async |client, seen| check(client, &seen.mirrors).await);
}

async fn change(client: &Client) -> Result<(), Error> {
    let path = ["/node/a", "/node/b", "/node/a/b", "/node/a/b/c", KEPT][random(5)];
    let changed = match random(3) {
        // No later change makes up for a read of this znode that is lost with its connection.
        _ if random(6) == 0 => {
            let path = format!("{TREE}/{}", unique());
            client
                .create(&path, b"", CreateMode::Persistent, &Acl::open())
                .await
                .map(drop)
        }
        _ if path == KEPT => client.delete(path, None).await,
        0 => client.delete(path, None).await,
        1 => client
            .set_data(path, unique().as_bytes(), None)
            .await
            .map(drop),
        _ => client
            .create(path, b"", CreateMode::Persistent, &Acl::open())
            .await
            .map(drop),
    };
    changed.or_else(|error| error.code().map(drop).ok_or(error))
}

async fn mirror(
    cache: Result<CachedTree, Error>,
    copy: &RefCell<BTreeMap<String, CachedNode>>,
) -> Result<(), Error> {
    let mut cache = cache?;
    let mut newest = BTreeMap::new();
    loop {
        let nodes = cache.nodes();
        require!(
            CacheContents,
            nodes.is_ok(),
            "a cache has ended with {nodes:?}"
        );
        for (path, node) in nodes.iter().flatten() {
            let earlier = newest.insert(path.clone(), node.stat.mzxid);
            require!(
                MonotonicCache,
                earlier <= Some(node.stat.mzxid),
                "{path} is {node:?} after {earlier:?}"
            );
        }
        copy.replace(nodes?.into_iter().collect());
        let cause = cache.changed().await.err().map(|it| it.cause);
        require!(
            CacheContents,
            matches!(cause, None | Some(ClientError::SessionExpired)),
            "a cache has ended with {cause:?}"
        );
    }
}

async fn keep(client: &Client, mirrors: &Mirrors) -> Result<(), Error> {
    let instance = || Instance::new("service", "host", mirrors.version.get());
    let data = || mirrors.version.get().to_be_bytes();
    let node = KeptNode::create(client, KEPT, &data(), &Acl::open()).await?;
    let registration = Discovery::new(client, "/other/services")
        .register(&instance())
        .await;
    let registration = registration.expect("a registration outlasts sessions");
    loop {
        sleep(SESSION_TIMEOUT / 3 * u32::try_from(random(4) + 1).expect("it is small")).await;
        if mirrors.is_over.get() {
            std::future::pending::<()>().await;
        }
        mirrors.version.update(|it| it + 1);
        node.set_data(&data());
        let updated = registration.update(&instance());
        require!(
            KeptZnode,
            updated.is_ok(),
            "a registration has ended with {updated:?}"
        );
    }
}

/// A session sees itself join and leave.
async fn take_part(client: &Client, _: &Seen) -> Result<(), Error> {
    let (group, name) = (Group::new(client, "/other/group"), unique());
    let membership = justified(client, group.join(&name, name.as_bytes()).await)?;
    let mut members = justified(client, group.members().await)?;
    client.sync("/").await?;
    let is_listed = members
        .iter()
        .any(|it| it.name == name && it.data == name.as_bytes());
    require!(
        RecipeProgress,
        is_listed,
        "{name} is missing from {members:?}"
    );
    match random(2) {
        0 => membership.leave().await,
        _ => drop(membership),
    }
    while members.iter().any(|it| it.name == name) {
        members = justified(client, group.members_but(&members).await)?;
    }
    Ok(())
}

async fn check(client: &Client, mirrors: &Mirrors) -> Result<(), Error> {
    client.sync("/").await?;
    let mut tree = BTreeMap::new();
    for path in client.subtree(TREE).await? {
        let node = client.get_data(&path).await?;
        tree.insert(path, (node.data, node.stat.mzxid));
    }
    let version = mirrors.version.get();
    let kept = tree.get(KEPT).map(|it| &it.0[..]);
    require!(
        KeptZnode,
        kept == Some(&version.to_be_bytes()),
        "{KEPT} holds {kept:?}, not {version}"
    );
    let instances = Discovery::new(client, "/other/services")
        .instances::<()>("service")
        .await;
    let is_current = instances
        .as_ref()
        .is_ok_and(|it| it.iter().map(|it| it.port).eq([Some(version)]));
    require!(
        KeptZnode,
        is_current,
        "the service has {instances:?}, and not one instance with the port {version}"
    );
    for (copy, depth) in mirrors.copies.iter().zip([usize::MAX, 2]) {
        let copy = Vec::from_iter(
            copy.take()
                .into_iter()
                .map(|(path, it)| (path, (it.data, it.stat.mzxid))),
        );
        tree.retain(|path, _| path.matches('/').count() <= depth);
        require!(
            CacheContents,
            copy == Vec::from_iter(tree.clone()),
            "a cache has {copy:?}, and the tree {tree:?}"
        );
    }
    Ok(())
}
