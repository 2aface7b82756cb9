//! Starting and stopping.

use crate::cluster::{Cluster, Command, List, Notices, id, leader, run, values};
use std::assert_matches;
use std::io;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::time::Duration;
use zab_driver::{Background, Sockets};
use zab_tokio::{Error, Notice, StartError, StopReason, zab_node};

#[test]
fn a_leader_hands_over_without_a_timeout_and_frees_its_directory_and_ports() {
    run(async {
        let cluster = Cluster::new(3);
        // Longer than the test may take.
        let timeout = Duration::from_secs(600);
        let patient = |builder: zab_tokio::Builder| {
            builder.settings(|it| {
                (it.peer_timeout, it.catch_up_timeout) = (timeout, timeout);
                it.failover_timeout = None;
            })
        };
        let nodes = cluster.start_all(patient).await;
        let old = leader(&nodes[0]).await;
        let (last, stopped) =
            tokio::join!(biased; nodes[old].submit(Command::Push(1)), nodes[old].shutdown());
        assert_eq!((last.unwrap(), stopped.unwrap()), (1, ()));
        let late = nodes[old].submit(Command::Push(9)).await;
        assert_matches!(late, Err(Error::Stopped(StopReason::ShutDown)));
        assert_eq!(nodes[old].status().borrow().leader, None);

        let survivor = &nodes[(old + 1) % 3];
        assert_eq!(survivor.submit(Command::Push(2)).await.unwrap(), 2);
        assert_ne!(leader(survivor).await, old);
        let restarted = patient(cluster.builder(old)).start().await.unwrap();
        assert_eq!(values(&restarted).await, [1, 2]);
    });
}

#[test]
fn a_panic_in_apply_fails_waiting_and_later_calls() {
    run(async {
        let cluster = Cluster::new(1);
        let nodes = cluster
            .start_all(|it| it.settings(|it| it.requests_max = 2))
            .await;
        let commands = [
            Command::Panic,
            Command::Push(1),
            Command::Push(2),
            Command::Push(3),
        ];
        let mut results = futures::future::join_all(commands.map(|it| nodes[0].submit(it))).await;
        results.push(nodes[0].read(|_| 0).await);
        for result in results {
            let error = result.unwrap_err();
            assert_matches!(error, Error::Stopped(StopReason::Panicked(_)));
            assert!(error.to_string().contains("a bad command"), "{error}");
        }
        assert_matches!(nodes[0].shutdown().await, Err(StopReason::Panicked(_)));

        let reason = match cluster.builder(0).start::<List>().await {
            Ok(node) => node.stopped().await.to_string(),
            Err(error) => error.to_string(),
        };
        assert!(reason.contains("a bad command"), "{reason}");
    });
}

#[test]
fn a_command_that_panics_stops_every_node() {
    run(async {
        for offset in 0..2 {
            let cluster = Cluster::new(3);
            let nodes = cluster.start_all(|it| it).await;
            let submitter = &nodes[(leader(&nodes[0]).await + offset) % 3];
            let reply = submitter.submit(Command::Panic).await;
            assert_matches!(reply, Err(Error::Stopped(StopReason::Panicked(_))));
            for node in &nodes {
                assert_matches!(node.stopped().await, StopReason::Panicked(_));
            }
        }
    });
}

#[test]
fn a_failed_disk_stops_the_node() {
    run(async {
        let cluster = Cluster::new(1);
        let nodes = cluster.start_all(|it| it).await;
        let home = cluster.home.path();
        // A node puts a deleted directory back, unless a file has taken its place.
        let mut attempts = 0..10_000;
        while std::fs::write(home.join("0"), "").is_err() {
            attempts.next().expect("the directory keeps coming back");
            let _ = std::fs::remove_dir_all(home.join("0"));
        }
        let error = loop {
            if let Err(error) = nodes[0]
                .submit(Command::Padded(0, "x".repeat(100_000)))
                .await
            {
                break error;
            }
        };
        assert_matches!(error, Error::Stopped(StopReason::Disk(_)), "{error}");
    });
}

#[test]
fn a_shutdown_without_a_leader_ends_waiting_calls() {
    run(async {
        let cluster = Cluster::new(3);
        let builder = cluster
            .builder(0)
            .settings(|it| it.peer_timeout = Duration::from_millis(100));
        let mut notices = Notices::new();
        let node = notices.watch(builder).start::<List>().await.unwrap();
        let (submit, read, stopped) =
            tokio::join!(biased; node.submit(Command::Push(1)), node.read(|_| 0), node.shutdown());
        stopped.unwrap();
        let last = notices
            .wait_for(|it| matches!(it, Notice::Stopped(_)))
            .await;
        assert_eq!(
            (&*last.to_string(), last.is_warning()),
            ("shut down", false)
        );
        for result in [submit, read] {
            assert_matches!(result, Err(Error::Stopped(StopReason::ShutDown)));
        }
    });
}

#[test]
fn a_node_stops_with_its_last_handle_or_its_runtime() {
    let cluster = Cluster::new(1);
    let node = run(cluster.start(0));
    assert_matches!(run(node.shutdown()), Err(StopReason::RuntimeGone));
    run(async {
        let mut changes = cluster.start(0).await.changes();
        assert_matches!(changes.recv().await, Err(StopReason::ShutDown));
    });
}

#[test]
fn the_directory_and_the_ports_are_free_once_the_owner_knows_of_the_end() {
    let assert_free = |cluster: &Cluster| {
        let data = cluster.home.path().join("0");
        drop(wal_fs::DataDirectories::open_read_only(&data, &data).unwrap());
        std::net::TcpListener::bind(("127.0.0.1", cluster.address(0).quorum_port)).unwrap();
    };
    for watches_status in [false, true] {
        let cluster = Cluster::new(1);
        let _without_its_runtime = run(cluster.start(0));
        assert_free(&cluster);
        run(async {
            let node = cluster.start(0).await;
            node.submit(Command::Panic).await.unwrap_err();
            let mut status = node.status();
            match watches_status {
                true => while status.changed().await.is_ok() {},
                false => drop(node.stopped().await),
            }
            assert_free(&cluster);
            assert_eq!(status.borrow().leader, None);
        });
    }
}

#[test]
fn clusters_with_one_seed_share_a_history_id_only_on_request() {
    let history = |change: fn(zab_tokio::Builder) -> zab_tokio::Builder| {
        let cluster = Cluster::new(1);
        let seeded = |it: zab_tokio::Builder| change(it.settings(|it| it.seed = [1; 32]));
        // Founding draws from the seed too.
        std::fs::remove_dir_all(cluster.home.path().join("0")).unwrap();
        seeded(cluster.builder(0)).found().unwrap();
        run(cluster.start_all(seeded));
        std::fs::read(cluster.home.path().join("0/vivarium-1/history")).unwrap()
    };
    assert_ne!(history(|it| it), history(|it| it));
    assert_eq!(history(|it| it.keep_seed()), history(|it| it.keep_seed()));
}

#[test]
fn a_start_says_what_is_wrong() {
    run(async {
        let cluster = Cluster::new(1);
        let _running = cluster.start(0).await;
        let error = async |builder: zab_tokio::Builder| builder.start::<List>().await.unwrap_err();
        assert_matches!(error(cluster.builder(0)).await, StartError::Listen { .. });
        assert_matches!(error(cluster.builder(1)).await, StartError::NoAddress(_));
        let elsewhere = |node| cluster.builder(node).listen(cluster.address(1));
        assert_matches!(error(elsewhere(0)).await, StartError::DirectoryInUse(_));
        let invalid = elsewhere(1).settings(|it| it.requests_max = 0);
        assert_matches!(
            error(invalid).await,
            StartError::Node(zab_node::StartError::Settings(
                "requests_max must be at least 1"
            ))
        );
    });
}

#[test]
fn a_node_needs_no_timer_of_its_runtime() {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_io()
        .build();
    let cluster = Cluster::new(2);
    runtime.unwrap().block_on(cluster.start_all(|it| it));
}

#[test]
fn a_panic_in_a_link_is_the_reason_for_the_stop() {
    run(async {
        let cluster = Cluster::new(2);
        let builder =
            zab_driver::Builder::<Faulty>::new(id(1), cluster.home.path(), &cluster.members);
        let reason = builder.start::<List>().await.unwrap().stopped().await;
        assert_matches!(reason, StopReason::Panicked(_), "{reason}");
        assert!(reason.to_string().contains("on purpose"), "{reason}");
    });
}

/// Sockets that can only listen.
#[derive(Default)]
struct Faulty;

impl Sockets for Faulty {
    type Listener = TcpListener;
    type Socket = TcpStream;
    type Reader = ();
    type Writer = ();

    fn spawn(task: Background<Self>) {
        tokio::spawn(task.run());
    }

    async fn sleep(&self, _: Duration) {}

    async fn listen(&self, host: &str, _: u16) -> io::Result<TcpListener> {
        TcpListener::bind((host, 0))
    }

    async fn accept(_: &TcpListener) -> io::Result<(TcpStream, SocketAddr)> {
        panic!("on purpose")
    }

    async fn connect(&self, _: SocketAddr) -> io::Result<TcpStream> {
        panic!("on purpose")
    }

    fn split(_: TcpStream) -> ((), ()) {
        unreachable!("nothing connects")
    }

    async fn read((): &mut (), _: Vec<u8>) -> io::Result<Vec<u8>> {
        unreachable!("nothing connects")
    }

    async fn write((): &mut (), _: Vec<u8>) -> io::Result<()> {
        unreachable!("nothing connects")
    }

    async fn shut_down((): &mut ()) -> io::Result<()> {
        unreachable!("nothing connects")
    }
}
