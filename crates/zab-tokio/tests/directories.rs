//! Data directories of an earlier release, of another cluster, and of a cluster that has lost its
//! quorum.

use crate::cluster::{Cluster, Command, List, Node, run, values};
use serde::{Deserialize, Serialize};
use std::assert_matches;
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use tokio::sync::mpsc;
use zab_tokio::{Notice, StartError, StateMachine, StopReason, zab_node};

fn copy_files(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for file in fs::read_dir(from).unwrap().map(Result::unwrap) {
        fs::copy(file.path(), to.join(file.file_name())).unwrap();
    }
}

/// A stopped cluster of three that has applied `value`.
async fn stopped_with(value: u64) -> Cluster {
    let cluster = Cluster::new(3);
    let nodes = cluster.start_all(|it| it).await;
    nodes[0].submit(Command::Push(value)).await.unwrap();
    for node in &nodes {
        assert_eq!(values(node).await, [value]);
    }
    for node in nodes {
        node.shutdown().await.unwrap();
    }
    cluster
}

#[derive(Default, Serialize, Deserialize)]
struct Map(BTreeMap<String, String>);

#[derive(Clone, Serialize, Deserialize)]
enum MapCommand {
    Put(String, String),
}

impl StateMachine for Map {
    type Command = MapCommand;
    type Reply = ();

    fn apply(&mut self, MapCommand::Put(key, value): MapCommand) {
        self.0.insert(key, value);
    }
}

#[test]
fn data_of_release_9446534_opens_whole() {
    opens_whole("tests/data-9446534");
}

#[test]
fn data_in_format_2_opens_whole() {
    opens_whole("tests/data-1cdb202");
}

/// Release 0.1.3 stored a value in postcard if it had a `Some(None)`, and otherwise in CBOR.
#[test]
fn data_of_release_0_1_3_opens_whole_in_both_encodings() {
    #[derive(Default, Serialize, Deserialize)]
    struct Mixed(BTreeMap<String, String>, Vec<Option<Option<u8>>>);

    #[derive(Clone, Serialize, Deserialize)]
    enum MixedCommand {
        Put(String, String),
        Push(Option<Option<u8>>),
    }

    impl StateMachine for Mixed {
        type Command = MixedCommand;
        type Reply = ();

        fn apply(&mut self, command: MixedCommand) {
            match command {
                MixedCommand::Put(key, value) => drop(self.0.insert(key, value)),
                MixedCommand::Push(value) => self.1.push(value),
            }
        }
    }

    // Each log has commands in both. The name is that of the snapshot's encoding.
    for directory in ["tests/data-a51200a-cbor", "tests/data-a51200a-postcard"] {
        run(async {
            let cluster = with_copy_of(directory);
            for pushed in [2, 3] {
                let node = cluster.builder(1).start::<Mixed>().await.unwrap();
                let state = node.read(|it| (it.0.clone(), it.1.clone())).await.unwrap();
                assert_eq!(
                    state,
                    ((0..40).map(entry).collect(), vec![Some(None); pushed])
                );
                node.submit(MixedCommand::Push(Some(None))).await.unwrap();
                node.shutdown().await.unwrap();
            }
        });
    }
}

fn entry(number: usize) -> (String, String) {
    (format!("key{number}"), format!("value{number}"))
}

/// Node 1 wrote the directory: of its 40 entries, about half are in a snapshot, and the others in
/// the log.
fn with_copy_of(directory: &str) -> Cluster {
    let mut cluster = Cluster::new(2);
    cluster.members = [(crate::cluster::id(1), cluster.address(1))]
        .into_iter()
        .collect();
    let old = Path::new(env!("CARGO_MANIFEST_DIR")).join(directory);
    copy_files(&old, &cluster.home.path().join("1/vivarium-1"));
    cluster
}

fn opens_whole(directory: &str) {
    run(async {
        let cluster = with_copy_of(directory);
        for count in [40, 41] {
            let node = cluster.builder(1).start::<Map>().await.unwrap();
            let map = node.read(|map| map.0.clone()).await.unwrap();
            assert_eq!(map, (0..count).map(entry).collect());
            let (key, value) = entry(count);
            node.submit(MapCommand::Put(key, value)).await.unwrap();
            node.shutdown().await.unwrap();
        }
    });
}

#[test]
fn a_node_with_another_clusters_directory_is_rejected() {
    run(async {
        let (ours, theirs) = (stopped_with(1).await, stopped_with(2).await);
        fs::remove_dir_all(ours.home.path().join("2")).unwrap();
        fs::rename(theirs.home.path().join("2"), ours.home.path().join("2")).unwrap();
        let (rejected, mut rejections) = mpsc::unbounded_channel();
        let foreign = ours.builder(2).on_notice(move |notice| {
            if let Notice::Node(zab_node::Notice::PeerRejected(reason)) = notice {
                let _ = rejected.send(reason.to_string());
            }
        });
        let foreign: Node = foreign.start().await.unwrap();
        let nodes = [ours.start(0).await, ours.start(1).await];
        let reason = rejections.recv().await.unwrap();
        assert!(reason.contains("histor"), "{reason}");
        for node in &nodes {
            assert_eq!(values(node).await, [1]);
        }
        assert_eq!(foreign.status().borrow().leader, None);
    });
}

#[test]
fn a_cluster_moves_to_new_addresses() {
    run(async {
        let (old, mut new) = (stopped_with(1).await, Cluster::new(3));
        new.home = old.home;
        let nodes = new.start_all(|it| it).await;
        assert_eq!(nodes[2].submit(Command::Push(2)).await.unwrap(), 2);
    });
}

#[test]
fn one_survivor_refounds_a_cluster_that_lost_its_quorum() {
    run(async {
        let cluster = stopped_with(1).await;
        for lost in ["1", "2"] {
            fs::remove_dir_all(cluster.home.path().join(lost)).unwrap();
        }
        assert_matches!(cluster.builder(1).refound(), Err(StartError::Directory(_)));
        cluster.builder(0).refound().unwrap();
        for node in &cluster.start_all(|it| it).await {
            assert_eq!(values(node).await, [1]);
        }
    });
}

#[test]
fn a_sole_node_without_its_history_goes_on_if_the_loss_is_accepted() {
    run(async {
        let cluster = Cluster::new(1);
        let node = cluster.start(0).await;
        node.submit(Command::Push(7)).await.unwrap();
        node.shutdown().await.unwrap();
        fs::remove_file(cluster.home.path().join("0/vivarium-1/history")).unwrap();
        assert_matches!(
            cluster.builder(0).start::<List>().await,
            Err(StartError::Node(zab_node::StartError::Recovery(_)))
        );
        assert_matches!(cluster.builder(0).refound(), Err(StartError::Refound(_)));
        cluster.builder(0).refound_with_losses().unwrap();
        assert_eq!(values(&cluster.start(0).await).await, [7]);
    });
}

#[test]
fn a_node_can_refuse_a_missing_directory() {
    run(async {
        let cluster = Cluster::new(1);
        let strict = |node| cluster.builder(node).create_directory(false);
        let spare = strict(1).listen(cluster.address(1)).start::<List>().await;
        assert_matches!(spare, Err(StartError::Directory(_)));
        assert!(!cluster.home.path().join("1").exists());

        let node = cluster.start(0).await;
        node.submit(Command::Push(7)).await.unwrap();
        node.shutdown().await.unwrap();
        assert_eq!(values(&strict(0).start().await.unwrap()).await, [7]);
    });
}

#[test]
fn nodes_without_a_file_wait_and_start_from_their_files_when_it_returns() {
    run(async {
        let cluster = stopped_with(7).await;
        let path = |node: usize, name| {
            cluster
                .home
                .path()
                .join(format!("{node}/vivarium-1/{name}"))
        };
        let rename =
            |from, to| (0..3).for_each(|it| fs::rename(path(it, from), path(it, to)).unwrap());
        rename("manifest", "hidden");
        let mut nodes = Vec::new();
        for node in 0..3 {
            nodes.push(cluster.start(node).await);
        }
        let (submitted, ()) = tokio::join!(nodes[0].submit(Command::Push(8)), async {
            rename("hidden", "manifest");
        });
        submitted.unwrap();
        for node in &nodes {
            assert_eq!(values(node).await, [7, 8]);
        }
    });
}

#[test]
fn a_waiting_node_stops_if_another_nodes_files_appear() {
    run(async {
        let cluster = stopped_with(7).await;
        let [own, other] = ["0", "1"].map(|it| cluster.home.path().join(it).join("vivarium-1"));
        fs::remove_file(own.join("manifest")).unwrap();
        let node = cluster.start(0).await;
        for name in ["identity", "log-identity", "manifest"] {
            fs::rename(other.join(name), own.join(name)).unwrap();
        }
        let reason = node.stopped().await;
        assert_matches!(reason, StopReason::Recovery(_), "{reason}");
    });
}
