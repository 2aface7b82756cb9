//! A node that lacks file descriptors, memory or disk space, or whose peer does not read.

use crate::cluster::{Cluster, Command, Node, Notices, leader, run, values};
use rustix::process::{Resource, getrlimit, setrlimit};
use std::assert_matches;
use std::fs::File;
use std::net::TcpStream;
use std::time::Duration;
use std::{iter, process};
use zab_tokio::{Builder, Notice};

const IS_ALONE: &str = "ZAB_TOKIO_TEST_IS_ALONE";

/// Whether this test has a process of its own, to which it can apply limits. If not, this runs it
/// in one, as the last arguments of `wrapper`.
fn is_alone(wrapper: &[&str]) -> bool {
    if std::env::var_os(IS_ALONE).is_some() {
        return true;
    }
    let mut command = process::Command::new("env");
    command.args(wrapper).arg(std::env::current_exe().unwrap());
    command.args(["--exact", std::thread::current().name().unwrap()]);
    let output = command.env(IS_ALONE, "1").output().unwrap();
    let [text, errors] = [&output.stdout, &output.stderr].map(|it| String::from_utf8_lossy(it));
    assert!(text.contains(" 1 passed"), "{text}{errors}");
    false
}

#[test]
fn a_crowd_leaves_descriptors_for_the_log() {
    if !is_alone(&[]) {
        return;
    }
    let mut limit = getrlimit(Resource::Nofile);
    limit.current = Some(100);
    setrlimit(Resource::Nofile, limit).unwrap();
    run(async {
        let cluster = Cluster::within_the_limit(1);
        let nodes = cluster.start_all(|it| it).await;
        assert_eq!(getrlimit(Resource::Nofile), limit);
        let address = ("127.0.0.1", cluster.address(0).quorum_port);

        // The crowd's own ends get numbers above the limit, as if they were in another process.
        let mut higher = limit;
        higher.current = Some(256);
        setrlimit(Resource::Nofile, higher).unwrap();
        let connect =
            |_| rustix::io::fcntl_dupfd_cloexec(TcpStream::connect(address).unwrap(), 100);
        let _crowd: Vec<_> = (0..100).map(connect).map(Result::unwrap).collect();
        setrlimit(Resource::Nofile, limit).unwrap();

        // A busy node closes no connection.
        let (resume, resumed) = std::sync::mpsc::channel();
        let busy = nodes[0].read(move |_| resumed.recv().unwrap());
        let open_files = async move {
            for _ in 0..1_000 {
                tokio::task::yield_now().await;
                tempfile::tempfile().unwrap();
            }
            resume.send(()).unwrap();
        };
        tokio::join!(biased; busy, open_files).0.unwrap();
        assert_eq!(getrlimit(Resource::Nofile), limit);
    });
}

#[test]
fn a_node_without_descriptors_warns_and_accepts_again_later() {
    if !is_alone(&[]) {
        return;
    }
    run(async {
        let (cluster, mut notices) = (Cluster::new(1), Notices::new());
        let _nodes = cluster.start_all(|it| notices.watch(it)).await;
        // The node's task cannot accept before this one waits.
        let _peer = TcpStream::connect(("127.0.0.1", cluster.address(0).quorum_port)).unwrap();
        let limit = getrlimit(Resource::Nofile);
        let mut none = limit;
        none.current = Some(0);
        setrlimit(Resource::Nofile, none).unwrap();
        let notice = notices
            .wait_for(|it| matches!(it, Notice::AcceptFailed(_)))
            .await;
        let notice = notice.to_string();
        assert_eq!(getrlimit(Resource::Nofile), none);
        setrlimit(Resource::Nofile, limit).unwrap();
        assert!(notice.starts_with("cannot accept a connection: Too many open files"));
        assert!(
            notice.contains("only 0 files") && notice.contains("`ulimit -n`"),
            "{notice}"
        );

        let new = cluster.builder(1).listen(cluster.address(1));
        assert_eq!(values(&new.start().await.unwrap()).await, []);
    });
}

#[test]
fn a_start_without_descriptors_names_the_limit() {
    if !is_alone(&[]) {
        return;
    }
    let mut limit = getrlimit(Resource::Nofile);
    limit.current = Some(100);
    setrlimit(Resource::Nofile, limit).unwrap();
    run(async {
        let cluster = Cluster::within_the_limit(1);
        let mut taken: Vec<_> = iter::from_fn(|| File::open("/dev/null").ok()).collect();
        // Its ports, then its directory.
        for _ in 0..3 {
            let result: Result<Node, _> = cluster.builder(0).start().await;
            let error = result.unwrap_err();
            for text in [error.to_string(), format!("{error:?}")] {
                assert!(
                    text.contains("only 100 files") && text.contains("`ulimit -n`"),
                    "{text}"
                );
            }
            taken.pop();
        }
        assert_eq!(getrlimit(Resource::Nofile), limit);
    });
}

// It reads the size of its address space from `/proc`.
#[test]
#[cfg(target_os = "linux")]
fn a_start_fails_without_memory_for_its_thread() {
    if !is_alone(&[]) {
        return;
    }
    run(async {
        let cluster = Cluster::new(1);
        let status = std::fs::read_to_string("/proc/self/status").unwrap();
        let mut words = status.split_whitespace().skip_while(|it| *it != "VmSize:");
        let used_kib: u64 = words.nth(1).unwrap().parse().unwrap();
        let limit = getrlimit(Resource::As);
        let mut low = limit;
        low.current = Some((used_kib << 10) + (32 << 20));
        setrlimit(Resource::As, low).unwrap();
        let result: Result<Node, _> = cluster.builder(0).start().await;
        setrlimit(Resource::As, limit).unwrap();
        assert_matches!(result, Err(zab_tokio::StartError::Thread(_)));
        assert_eq!(values(&cluster.start(0).await).await, []);
    });
}

// It mounts a tmpfs in a user namespace.
#[test]
#[cfg(target_os = "linux")]
fn on_a_full_disk_a_sole_voter_waits_and_others_stop() {
    use zab_tokio::StopReason;

    // Only the test's own process sees this file system.
    let mount_point = tempfile::tempdir().unwrap();
    let variable = format!("TMPDIR={}", mount_point.path().display());
    let script = r#"mount -t tmpfs -o size=4m tmpfs "$TMPDIR" && exec "$@""#;
    let wrapper = [&variable, "unshare", "-Urm", "sh", "-c", script, "sh"];
    let probe = process::Command::new("env")
        .args(wrapper)
        .arg("true")
        .output();
    if !probe.unwrap().status.success() {
        return println!("skipped: this system does not let a user mount a file system");
    }
    if !is_alone(&wrapper) {
        return;
    }
    for voters in [1, 2] {
        run(async {
            let (cluster, mut notices) = (Cluster::new(voters), Notices::new());
            let nodes = cluster.start_all(|it| notices.watch(it)).await;
            let ballast = cluster.home.path().join("ballast");
            std::fs::write(&ballast, vec![1; 4 << 20]).unwrap_err();
            let write = async {
                for value in 0..8 {
                    nodes[0]
                        .submit(Command::Padded(value, "x".repeat(100_000)))
                        .await?;
                }
                Ok::<_, zab_tokio::Error>(())
            };
            if voters == 1 {
                let free = async {
                    let notice = notices
                        .wait_for(|it| matches!(it, Notice::DiskFull(it) if it.is_lack_of_space()))
                        .await;
                    assert!(
                        notice.to_string().ends_with("; free up disk space"),
                        "{notice}"
                    );
                    std::fs::remove_file(ballast).unwrap();
                };
                tokio::join!(write, free).0.unwrap();
                return assert_eq!(values(&nodes[0]).await, Vec::from_iter(0..8));
            }
            let (node, reason) = tokio::select! {
                reason = nodes[0].stopped() => ("0", reason),
                reason = nodes[1].stopped() => ("1", reason),
                Ok(()) = write => panic!("the commands fit"),
            };
            let directory = cluster.home.path().join(node);
            assert_matches!(&reason, StopReason::OutOfSpace(it) if *it == directory,
                "{reason}");
        });
    }
}

/// The protocol keeps a link below the limit, unless a node accepts far larger commands than its
/// leader.
#[test]
fn a_peer_with_too_much_data_waiting_is_dropped() {
    run(async {
        let (cluster, mut notices) = (Cluster::new(3), Notices::new());
        let patient = |builder: Builder, command_bytes_max| {
            builder.settings(|it| {
                (it.peer_timeout, it.failover_timeout) = (Duration::from_secs(20), None);
                (it.request_bytes_max, it.window_bytes) = (1, 256);
                it.command_bytes_max = command_bytes_max;
            })
        };
        let nodes = cluster
            .start_all(|it| patient(notices.watch(it), 100))
            .await;
        let spare = patient(cluster.builder(3), 32 << 20).listen(cluster.address(3));
        let spare: Node = spare.start().await.unwrap();
        let slow = &nodes[(leader(&spare).await + 1) % 3];
        let (_resume, resumed) = std::sync::mpsc::channel::<()>();
        let busy = slow.read_stale(move |_| resumed.recv());
        let submit = spare.submit(Command::Padded(1, "x".repeat(17 << 20)));
        tokio::select! {
            _ = async { tokio::join!(biased; busy, submit) } => panic!("the node is not held up"),
            notice = notices.wait_for(|it| matches!(it, Notice::PeerTooSlow)) => {
                assert!(notice.is_warning() && notice.to_string().contains("does not keep up"));
            }
        }
    });
}
