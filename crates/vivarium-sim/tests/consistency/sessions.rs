//! What one session can rely on, from its first request to its end.

use super::jobs::{SESSION_TIMEOUT, jitter, moving, next_burst, random, unique};
use futures::StreamExt;
use futures::future::{join, join_all, join3};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;
use vivarium_client::{
    Acl, AddWatchMode, Client, CreateMode, Error, ErrorCode, EventKind, runtime,
};
use vivarium_sim::{Step, Workload};

/// A session's pipelined requests take effect in the order in which it sent them, even across
/// reconnects.
pub(crate) fn each_session_is_fifo(seed: u64, steps: &[Step]) {
    // The values that each session's znode may hold after the session's requests so far.
    let possible = RefCell::new(BTreeMap::<String, Vec<String>>::new());
    let mut workload = Workload::new(seed, possible);
    workload.clients(3, async |client, possible| {
        let path = &own_path(client).await?;
        if !possible.borrow().contains_key(path) {
            client.ensure_path(path, &Acl::open()).await?;
        }
        let values = [(); 2].map(|()| unique());
        let writes = values
            .iter()
            .map(|it| client.set_data(path, it.as_bytes(), None));
        let reader = client.repeating_reads();
        let burst = join3(
            client.get_data(path),
            join_all(writes),
            reader.get_data(path),
        );
        let (before, written, after) = moving(client, burst).await;

        let mut possible = possible.borrow_mut();
        let possible = possible.entry(path.clone()).or_insert(vec![String::new()]);
        let read = |data, possible: &mut Vec<String>| {
            let value = String::from_utf8(data).unwrap();
            assert!(
                possible.contains(&value),
                "read {value:?}, not one of {possible:?}"
            );
            *possible = vec![value];
        };
        if let Ok(node) = before {
            read(node.data, possible);
        }
        for (value, written) in values.into_iter().zip(written) {
            // A write without a reply takes effect before the next request, or never.
            if written.is_ok() {
                possible.clear();
            }
            possible.push(value);
        }
        read(after?.data, possible);
        Ok(())
    });
    workload.run(steps);
}

/// At any server, a session reads nothing older than what it has read or written.
pub(crate) fn a_session_never_reads_back_in_time(seed: u64, steps: &[Step]) {
    let mut workload = Workload::new(seed, RefCell::new(BTreeMap::new()));
    for writes in [0, 0, 1, 2] {
        workload.clients(1, async move |client, newest| {
            let reader = client.repeating_reads();
            let writes = join_all((0..writes).map(|_| client.set_data("/node", b"", None)));
            let (written, read) = moving(client, join(writes, reader.get_data("/node"))).await;
            for stat in written.into_iter().flatten().chain([read?.stat]) {
                let (session, version) = (client.session().id, stat.version);
                let seen = newest.borrow_mut().insert(session, version).unwrap_or(0);
                assert!(
                    version >= seen,
                    "went back from version {seen} to {version}"
                );
            }
            Ok(())
        });
    }
    workload.run(steps);
}

/// No two ephemeral sequential znodes ever get the same name, and none outlives its session.
pub(crate) fn ephemeral_names_are_unique(seed: u64, steps: &[Step]) {
    let mut workload = Workload::new(seed, RefCell::new(BTreeSet::new()));
    workload.clients(3, async |client, names| {
        moving(client, take_two_names(client, names)).await
    });
    workload.run(steps);
    workload.simulation.run_for(SESSION_TIMEOUT * 4);
    workload.once(async |client, _| {
        let left = client.get_children("/node").await?.names;
        assert!(left.is_empty(), "{left:?} outlived their sessions");
        Ok(())
    });
}

/// Creates two znodes, and deletes the first.
pub(crate) async fn take_two_names(
    client: &Client,
    names: &RefCell<BTreeSet<String>>,
) -> Result<(), Error> {
    let create = async || {
        let mode = CreateMode::EphemeralSequential;
        let result = client.create("/node/n-", b"", mode, &Acl::open()).await;
        let is_repeated = match &result {
            Ok(created) => !names.borrow_mut().insert(created.path.clone()),
            Err(error) => error.code() == Some(ErrorCode::NodeExists),
        };
        assert!(!is_repeated, "a name was chosen twice: {result:?}");
        result.inspect(|it| assert_eq!(it.stat.ephemeral_owner, client.session().id))
    };
    let (first, _) = join(create(), create()).await;
    client.delete(&first?.path, None).await
}

/// After each answer, a session lasts for as long as a client waits for the next: two thirds of its
/// timeout. Other clients see its end when its ephemeral znode is deleted.
pub(crate) fn a_session_does_not_end_early(seed: u64, steps: &[Step]) {
    #[derive(Default)]
    struct Seen {
        answered: BTreeMap<String, Instant>,
        ended: BTreeMap<String, Instant>,
    }
    let mut workload = Workload::new(seed, RefCell::new(Seen::default()));
    workload.at_each_server(async |client, seen| {
        let sent = runtime::now();
        let path = own_path(client).await?;
        if seen
            .borrow_mut()
            .answered
            .insert(path.clone(), sent)
            .is_none()
        {
            let mode = CreateMode::Ephemeral;
            client.create(&path, b"", mode, &Acl::open()).await?;
        }
        Ok(())
    });
    workload.clients(2, async |client, seen| {
        let mode = AddWatchMode::PersistentRecursive;
        let mut watch = client.add_watch("/node", mode).await?;
        client.set_data("/other", b"", None).await?;
        while let Some(Some(event)) = runtime::timeout(SESSION_TIMEOUT / 2, watch.next()).await {
            if event.kind == EventKind::NodeDeleted {
                let now = runtime::now();
                seen.borrow_mut().ended.entry(event.path).or_insert(now);
            }
        }
        Ok(())
    });
    workload.run(&prolonged(steps));
    let Seen { answered, ended } = workload.seen.take();
    for (path, end) in ended {
        let lasted = end - answered[&path];
        assert!(
            lasted >= SESSION_TIMEOUT * 2 / 3,
            "{path} ended {lasted:?} after an answer"
        );
    }
}

/// Once a session is closed or has expired, it has no ephemeral znode, and none of its writes is
/// applied.
pub(crate) fn nothing_outlives_its_session(seed: u64, steps: &[Step]) {
    let mut workload = Workload::new(seed, RefCell::new(Vec::new()));
    workload.clients(2, async |client, paths| {
        let burst = next_burst();
        let (path, acl) = (format!("/node/{}", unique()), Acl::open());
        let child = format!("{path}/n-");
        let create = || client.create(&child, b"", CreateMode::EphemeralSequential, &acl);
        let parent = client.create(&path, b"", CreateMode::Persistent, &acl);
        join(parent, create()).await.1?;
        paths.borrow_mut().push(path.clone());
        burst.await;
        let close = async {
            if random(2) == 0 {
                jitter().await;
                client.close().await;
            }
        };
        let burst = join3(create(), client.set_data(&path, b"", None), close);
        moving(client, burst).await.0.map(drop)
    });
    workload.run(&prolonged(steps));
    workload.simulation.run_for(SESSION_TIMEOUT * 4);
    workload.once(async |client, paths| {
        for path in paths.take() {
            let stat = client.get_data(&path).await?.stat;
            assert_eq!(
                stat.num_children, 0,
                "a child of {path} outlived its session"
            );
            // The end of the session was the last change of the children.
            assert!(stat.mzxid < stat.pzxid, "{path} was set after its session");
        }
        Ok(())
    });
}

/// The same incidents, but slow enough for many sessions to expire.
fn prolonged(steps: &[Step]) -> Vec<Step> {
    let mut steps = steps.to_vec();
    for step in &mut steps {
        if let Step::Wait(ms @ ..3_000) = step {
            *ms *= 4;
        }
    }
    steps
}

/// Waits for an answer from a server, and returns a path with the session's ID.
async fn own_path(client: &Client) -> Result<String, Error> {
    client.exists("/").await?;
    Ok(format!("/node/{}", client.session().id))
}
