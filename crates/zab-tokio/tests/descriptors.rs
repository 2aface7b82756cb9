//! A node in a process with few file descriptors.

use crate::cluster::{Cluster, run};
use rustix::process::{Resource, getrlimit, setrlimit};
use std::net::TcpStream;
use std::process::Command;

const IS_ALONE: &str = "ZAB_TOKIO_TEST_IS_ALONE";

#[test]
fn a_crowd_leaves_descriptors_for_the_log() {
    // The limit applies to the whole process.
    if std::env::var_os(IS_ALONE).is_none() {
        let mut command = Command::new(std::env::current_exe().unwrap());
        command.arg("a_crowd_leaves_descriptors_for_the_log");
        let output = command.env(IS_ALONE, "1").output().unwrap();
        let text = String::from_utf8_lossy(&output.stdout);
        assert!(text.contains(" 1 passed"), "{text}");
        return;
    }
    let mut limit = getrlimit(Resource::Nofile);
    limit.current = Some(100);
    setrlimit(Resource::Nofile, limit).unwrap();
    run(async {
        let cluster = Cluster::new(1);
        let nodes = cluster.start_all(|it| it).await;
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
    });
}
