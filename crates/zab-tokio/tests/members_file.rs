//! The file in which a node keeps its member list.

use crate::cluster::{Cluster, Command, List, Node, Notices, id, run, values};
use std::assert_matches;
use std::fs;
use std::path::PathBuf;
use zab_tokio::{Builder, Members, Need, Notice, StartError};

fn path(cluster: &Cluster, node: usize) -> PathBuf {
    cluster.home.path().join(format!("lists/{node}"))
}

fn builder(cluster: &Cluster, node: usize) -> Builder {
    cluster.builder(node).members_file(path(cluster, node))
}

fn stored(cluster: &Cluster, node: usize) -> Members {
    let text = fs::read_to_string(path(cluster, node)).unwrap();
    text.trim().parse().unwrap()
}

fn first(cluster: &Cluster, count: usize) -> Members {
    (0..count).map(|it| (id(it), cluster.address(it))).collect()
}

async fn start(cluster: &Cluster, count: usize) -> Vec<Node> {
    let mut nodes = Vec::new();
    for node in 0..count {
        nodes.push(builder(cluster, node).start().await.unwrap());
    }
    nodes
}

async fn stop(nodes: Vec<Node>) {
    for node in nodes {
        node.shutdown().await.unwrap();
    }
}

/// A stopped cluster that has applied 7, and has grown by its spare node.
async fn grown(voters: usize) -> Cluster {
    let cluster = Cluster::new(voters);
    let mut nodes = start(&cluster, voters).await;
    nodes[0].submit(Command::Push(7)).await.unwrap();
    assert_eq!(stored(&cluster, 0), cluster.members);
    let (address, mut notices) = (cluster.address(voters), Notices::new());
    let new = notices.watch(builder(&cluster, voters).listen(address.clone()));
    let new: Node = new.start().await.unwrap();
    values(&new).await;
    new.add_member(id(voters), address).await.unwrap();
    assert_eq!(stored(&cluster, voters), first(&cluster, voters + 1));
    nodes.push(new);
    for (number, node) in nodes.iter().enumerate() {
        values(node).await;
        assert_eq!(stored(&cluster, number), first(&cluster, voters + 1));
    }
    stop(nodes).await;
    loop {
        let notice = notices.wait_for(|_| true).await;
        assert!(!matches!(notice, Notice::MembersChanged(_)), "{notice}");
        if matches!(notice, Notice::Stopped(_)) {
            return cluster;
        }
    }
}

#[test]
fn a_founder_without_its_disk_takes_the_voters_from_its_file() {
    run(async {
        let cluster = grown(1).await;
        fs::remove_dir_all(cluster.home.path().join("0")).unwrap();
        let found = builder(&cluster, 0).found();
        assert_matches!(found, Err(StartError::MembersFileUsed(_)));
        // The list that both are given names only the founder, and neither has a listen address.
        for node in start(&cluster, 2).await {
            assert_eq!(node.status().borrow().members, first(&cluster, 2));
        }
    });
}

#[test]
fn nodes_without_their_volumes_wait_for_data_or_for_their_files_to_go() {
    run(async {
        let cluster = Cluster::new(3);
        let (home, backup) = (cluster.home.path(), cluster.home.path().join("backup"));
        let empty = |node: usize| fs::remove_dir_all(home.join(node.to_string())).unwrap();
        let mut nodes = start(&cluster, 3).await;
        nodes[0].submit(Command::Push(7)).await.unwrap();
        for node in &nodes {
            node.backup(&backup).await.unwrap();
        }
        stop(nodes).await;

        (0..3).for_each(empty);
        nodes = start(&cluster, 3).await;
        for node in &nodes {
            let mut status = node.status();
            let waits = status.wait_for(|it| it.need == Some(Need::Volume) || it.leader.is_some());
            assert_eq!(waits.await.unwrap().leader, None);
        }
        nodes[0].shutdown().await.unwrap();
        empty(0);
        builder(&cluster, 0).restore::<List>(&backup).unwrap();
        nodes[0] = builder(&cluster, 0).start().await.unwrap();
        for node in &nodes {
            assert_eq!(values(node).await, [7]);
        }
        stop(nodes).await;

        (0..3).for_each(empty);
        fs::remove_dir_all(home.join("lists")).unwrap();
        assert_eq!(values(&start(&cluster, 3).await[0]).await, []);
    });
}

#[test]
fn a_cluster_restarts_from_its_files_and_given_addresses_win() {
    run(async {
        let old = grown(2).await;
        let nodes = start(&old, 3).await;
        assert_eq!(values(&nodes[2]).await, [7]);
        stop(nodes).await;

        let mut moved = Cluster::new(3);
        moved.home = old.home;
        let nodes = start(&moved, 3).await;
        for (number, node) in nodes.iter().enumerate() {
            assert_eq!(values(node).await, [7]);
            assert_eq!(stored(&moved, number), moved.members);
        }
    });
}

#[test]
fn a_node_says_that_its_file_replaces_the_given_list() {
    run(async {
        let (cluster, mut notices) = (grown(1).await, Notices::new());
        let short = |it: &mut zab_tokio::Settings| it.peer_timeout /= 20;
        let node = notices.watch(builder(&cluster, 0).settings(short));
        stop(vec![node.start().await.unwrap()]).await;
        let is_wanted = |it: &_| matches!(it, Notice::MembersLoaded { .. } | Notice::Stopped(_));
        let notice = notices.wait_for(is_wanted).await.to_string();
        assert!(notice.contains("instead of the given list"), "{notice}");
        let members = first(&cluster, 2).to_string();
        assert!(notice.contains(&members), "{notice}");
    });
}

#[test]
fn refound_rewrites_the_file_unless_it_is_refused() {
    run(async {
        let cluster = grown(2).await;
        fs::remove_file(cluster.home.path().join("1/vivarium-1/manifest")).unwrap();
        builder(&cluster, 1).refound().unwrap_err();
        assert_eq!(stored(&cluster, 1), first(&cluster, 3));
        fs::write(path(&cluster, 0), "damaged").unwrap();
        builder(&cluster, 0).refound().unwrap();
        assert_eq!(stored(&cluster, 0), cluster.members);
    });
}

#[test]
fn a_list_that_has_never_served_is_not_stored() {
    run(async {
        let cluster = Cluster::new(3);
        let short = |it: &mut zab_tokio::Settings| it.peer_timeout /= 20;
        let node = builder(&cluster, 0).settings(short).start::<List>().await;
        node.unwrap().shutdown().await.unwrap();
        assert!(!path(&cluster, 0).exists());
    });
}

#[test]
fn a_file_that_is_misplaced_or_damaged_fails_the_start() {
    run(async {
        let cluster = Cluster::new(1);
        let error = async |builder: Builder| builder.start::<List>().await.unwrap_err();
        let home = cluster.home.path();
        std::os::unix::fs::symlink(home.join("0"), home.join("link")).unwrap();
        for inside in ["0/members", "link/new/members"] {
            let builder = cluster.builder(0).members_file(home.join(inside));
            let error = error(builder).await;
            assert_matches!(error, StartError::MembersFileInDirectory(_));
        }
        let unmounted = error(builder(&cluster, 0).create_directory(false)).await;
        assert_matches!(unmounted, StartError::MembersFile { .. });
        fs::create_dir(home.join("lists")).unwrap();
        let mistakes: [(&[u8], &str); _] = [
            (b"\n", "is empty"),
            (b"0=a:1", "invalid address"),
            (b"0=a:1:2\r\n1=b:1:2\r\n", "comma is missing"),
            (b"0=a:1:2 1=b:1:2", "comma is missing"),
            (b"0=a:1:2,\n", "remove that comma"),
            (b"server.0=a:1:2\nserver.1=b:1:2", "prefix `server.`"),
            (b"\"0=a:1:2\"", "quotes"),
            (b"\xff\xfe0\0=\0", "not UTF-8"),
        ];
        for (bytes, message) in mistakes {
            fs::write(path(&cluster, 0), bytes).unwrap();
            let error = error(builder(&cluster, 0)).await;
            assert_matches!(error, StartError::MembersFileInvalid { .. });
            assert!(error.to_string().contains(message), "{error}");
        }
    });
}

#[test]
fn a_node_warns_and_serves_if_it_cannot_write_its_file() {
    run(async {
        let (cluster, mut notices) = (Cluster::new(2), Notices::new());
        let node = notices.watch(builder(&cluster, 0)).start().await.unwrap();
        fs::remove_dir(cluster.home.path().join("lists")).unwrap();
        let _other = cluster.start(1).await;
        assert_eq!(values(&node).await, []);
        let is_failure = |it: &Notice| matches!(it, Notice::MembersNotStored { .. });
        let notice = notices.wait_for(is_failure).await;
        assert!(notice.is_warning());
        assert!(notice.to_string().ends_with(&cluster.members.to_string()));
    });
}
