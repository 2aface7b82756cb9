//! What all clients together can rely on when they write.

use super::jobs::{jitter, moving, random, unique};
use futures::future::join_all;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;
use tokio::sync::Notify;
use vivarium_client::{
    Acl, Client, CreateMode, Error, ErrorCode, MultiError, MultiOp, MultiReadOp, PartResponse,
    runtime,
};
use vivarium_sim::{Group, Step, Workload};

/// The values of `/node` that clients have seen. Versions name the order of the writes, so there is
/// no need to search for one.
#[derive(Default)]
struct Versions {
    values: RefCell<BTreeMap<i32, Vec<u8>>>,
    grown: Notify,
}

impl Versions {
    fn newest(&self) -> i32 {
        *self.values.borrow().keys().next_back().unwrap_or(&0)
    }

    fn see(&self, version: i32, value: &[u8]) {
        if version > self.newest() {
            self.grown.notify_waiters();
        }
        let mut values = self.values.borrow_mut();
        let known = values.entry(version).or_insert(value.to_vec());
        assert!(known == value, "version {version} has two values");
        let copies = values.values().filter(|it| *it == value).count();
        assert!(copies == 1, "version {version} repeats another write");
    }
}

/// Writes, and reads after a `sync`, take effect in one order, which agrees with real time.
pub(crate) fn writes_are_linearizable(seed: u64, steps: &[Step]) {
    let mut workload = Workload::new(seed, Versions::default());
    workload.clients(2, async |client, versions| {
        let (newest, value) = (versions.newest(), unique().into_bytes());
        let version = client.set_data("/node", &value, None).await?.version;
        assert!(version > newest, "wrote version {version} after {newest}");
        versions.see(version, &value);
        Ok(())
    });
    // These never write: at a deposed leader, a write would hold up the reads behind it.
    workload.at_each_server(async |client, versions| {
        versions.grown.notified().await;
        let newest = versions.newest();
        client.sync("/node").await?;
        let node = client.get_data("/node").await?;
        let version = node.stat.version;
        assert!(version >= newest, "read version {version} after {newest}");
        versions.see(version, &node.data);
        Ok(())
    });
    workload.run(steps);
}

/// An acknowledged write survives, even a power cut of all servers. No write is applied twice.
pub(crate) fn an_acknowledged_write_survives(seed: u64, steps: &[Step]) {
    let mut workload = Workload::new(seed, RefCell::new(Vec::new()));
    workload.at_each_server(async |client, acknowledged| {
        let (name, mode) = (unique(), CreateMode::PersistentSequential);
        let path = format!("/node/{name}-");
        client.create(&path, b"", mode, &Acl::open()).await?;
        acknowledged.borrow_mut().push(name);
        Ok(())
    });
    let power_cut = [Step::AwaitReply, Step::PowerLoss(Group::Servers)];
    workload.simulation.run_incidents(steps);
    workload.run(&power_cut);
    workload.once(async |client, acknowledged| {
        let (acknowledged, mut found) = (acknowledged.take(), BTreeSet::new());
        for child in client.get_children("/node").await?.names {
            let (name, _) = child.split_once('-').unwrap();
            assert!(found.insert(name.to_owned()), "{name} was created twice");
        }
        for name in acknowledged {
            assert!(found.contains(&name), "the acknowledged {name} is lost");
        }
        Ok(())
    });
}

/// Of the writes that expect one version, one wins. Another is refused only once that has happened.
pub(crate) fn one_conditional_write_wins(seed: u64, steps: &[Step]) {
    let mut workload = Workload::new(seed, (Versions::default(), Refusals::default()));
    workload.clients(2, async |client, (versions, refusals)| {
        compare_and_set(client, versions, refusals).await
    });
    // These act on news that their own server may not have.
    workload.at_each_server(async |client, (versions, refusals)| {
        versions.grown.notified().await;
        compare_and_set(client, versions, refusals).await
    });
    workload.run(steps);
}

/// For each version, when a write that expected it was first refused.
type Refusals = RefCell<BTreeMap<i32, Instant>>;

async fn compare_and_set(
    client: &Client,
    versions: &Versions,
    refusals: &Refusals,
) -> Result<(), Error> {
    let (expected, value, sent) = (versions.newest(), unique().into_bytes(), runtime::now());
    match client.set_data("/node", &value, Some(expected)).await {
        Ok(stat) => {
            assert_eq!(stat.version, expected + 1, "a second write won");
            let is_first = refusals
                .borrow()
                .get(&expected)
                .is_none_or(|at| sent <= *at);
            assert!(
                is_first,
                "version {expected} was refused, and later accepted"
            );
            versions.see(stat.version, &value);
        }
        Err(error) if error.code() == Some(ErrorCode::BadVersion) => {
            let now = runtime::now();
            refusals.borrow_mut().entry(expected).or_insert(now);
            let node = client.repeating_reads().get_data("/node").await?;
            assert!(node.stat.version > expected, "refused without a winner");
            assert!(node.data != value, "a refused write was applied");
            versions.see(node.stat.version, &node.data);
        }
        Err(error) => return Err(error),
    }
    Ok(())
}

/// A multi changes both of its znodes, or neither.
pub(crate) fn a_multi_is_all_or_nothing(seed: u64, steps: &[Step]) {
    let mut workload = Workload::new(seed, ());
    workload.clients(2, async |client, ()| {
        let multi = async |checked: &str| {
            let value = format!("{checked} {}", unique());
            let set = |path: &str| MultiOp::SetData {
                path: path.into(),
                data: Some(value.clone().into()),
                version: None,
            };
            let (path, version) = (checked.into(), None);
            let mut ops = vec![set("/node"), set("/other")];
            ops.insert(random(3), MultiOp::Check { path, version });
            match client.multi(ops).await {
                Err(MultiError::Whole(error)) => return Err(error),
                result => assert_eq!(result.is_ok(), checked == "/", "a multi ignored its check"),
            }
            Ok(())
        };
        let burst = join_all([(); 2].map(|()| multi(["/", "/absent"][random(2)])));
        moving(client, burst).await.into_iter().collect()
    });
    workload.clients(2, async |client, ()| {
        jitter().await;
        let reads = ["/node", "/other"].map(|it| MultiReadOp::GetData { path: it.into() });
        let parts = client.multi_read(reads.into()).await?;
        let [node, other] = [0, 1].map(|index| match parts[index].clone() {
            Ok(PartResponse::Data { data, stat }) => (data.unwrap_or_default(), stat.version),
            part => panic!("cannot read: {part:?}"),
        });
        assert_eq!(node, other, "a part of a multi was applied");
        assert!(
            !node.0.starts_with(b"/absent"),
            "a failed multi was applied"
        );
        Ok(())
    });
    workload.run(steps);
}
